package machine

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/config"
)

func TestMetadataDirectoryMustBeOnItsOwnStorage(t *testing.T) {
	dir := t.TempDir()
	n := NewMarkers(&config.Server{}, slog.New(slog.DiscardHandler))
	expect := func(inLayer, contained bool, says string) {
		t.Helper()
		err := n.checkMetadataDir(dir, func(paths []string) ([]string, bool) {
			if !inLayer {
				paths = nil
			}
			return paths, contained
		})
		if (err == nil) != (says == "") || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("in a layer: %v, main command: %v: got %v, want %q", inLayer, contained, err, says)
		}
	}
	expect(true, true, "mount a volume")
	expect(true, false, "")
	expect(false, true, "")

	n.write(marker{Path: dir, Mounted: true}, true)
	expect(false, false, n.files(dir)[0])
	if err := os.Remove(n.files(dir)[0]); err != nil {
		t.Fatal(err)
	}
	expect(false, false, "")
}

func TestUnmountedMetadataDirectoriesAreDetected(t *testing.T) {
	all := []string{"/mnt/ssd1", "/mnt/ssd2", "/mnt/ssd3"}
	for mounted := range len(all) + 1 {
		devices := map[string]uint64{}
		for i, dir := range all[:mounted] {
			devices[dir] = uint64(i + 1)
		}
		for i, dir := range all {
			got := looksUnmounted(dir, all, func(path string) (uint64, bool) { return devices[path], true })
			if want := mounted > 0 && i >= mounted; got != want {
				t.Errorf("%s with %d mounted disks: got %v, want %v", dir, mounted, got, want)
			}
		}
	}
}
