package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// rebuildingImage is a server with the profile 2+1 that was killed while it rebuilt its first drive in
// place. That drive has shards without rows, and the feature that protects them. The test creates the
// image if -make-image is set and the file does not exist.
const rebuildingImage = imageDir + "/rebuilding/v16.tar.gz"

// rebuildingSizes selects a full copy, inline shards, packed shards and shard files.
var rebuildingSizes = []int{100, 20_000, 200_000, 2_400_000}

func rebuildingObject(i int) (key, body string) {
	return fmt.Sprint("key-", i), strings.Repeat(fmt.Sprint(i), rebuildingSizes[i])
}

func TestImageOfAnInterruptedRebuildOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(rebuildingImage); err != nil && *makeImage != "" {
		makeRebuildingImage(t)
	}
	dir := t.TempDir()
	if err := unpack(rebuildingImage, dir); err != nil {
		t.Fatal(err)
	}
	s := serverOfThreeDrives(t, dir)
	if !adoptsShards(s.dirs[0]) {
		t.Fatal("the drive of the image lacks the feature adopt-shards")
	}
	kept := statShardFiles(t, s.dirs[0])

	s.start()
	poll(t, 2*time.Minute, 100*time.Millisecond, "the rebuild to finish", func() error {
		old, err := filepath.Glob(filepath.Join(s.dirs[0], "meta", "retired-*"))
		if len(old) > 0 || adoptsShards(s.dirs[0]) {
			return errors.New("the drive still has its old database or the feature")
		}
		return err
	})
	s.stop(time.Minute)
	now := statShardFiles(t, s.dirs[0])
	for path, before := range kept {
		if now[path] == nil || !now[path].ModTime().Equal(before.ModTime()) {
			t.Errorf("%s was removed or written again, want it to be adopted", path)
		}
	}

	if err := errors.Join(os.RemoveAll(s.dirs[1]), os.Mkdir(s.dirs[1], 0o755)); err != nil {
		t.Fatal(err)
	}
	s.start()
	for i := range rebuildingSizes {
		key, want := rebuildingObject(i)
		if status, body := s.sendAs(rootCredentials, "s3", "GET", "/data/"+key, ""); status != 200 || body != want {
			t.Errorf("%s: got %d and %d bytes without another drive, want its contents", key, status, len(body))
		}
	}
}

func serverOfThreeDrives(t *testing.T, dir string) *server {
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1", "d2", "d3"}}}}
	return im.processes(t, dir)[0].server
}

func adoptsShards(drive string) bool {
	identity, _ := os.ReadFile(filepath.Join(drive, "ostraka.json")) // A missing file has no feature.
	return strings.Contains(string(identity), `"adopt-shards"`)
}

// statShardFiles returns the shard files of a drive, which must have one.
func statShardFiles(t *testing.T, drive string) map[string]os.FileInfo {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(drive, "shards", "??", "*"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("the shard files are %v: %v", paths, err)
	}
	files := map[string]os.FileInfo{}
	for _, path := range paths {
		if files[path], err = os.Stat(path); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func makeRebuildingImage(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"d1", "d2", "d3"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s := serverOfThreeDrives(t, dir)
	s.start()
	site := ostrakaSite(t, s)
	site.bucket("data", false, false)
	for i := range rebuildingSizes {
		key, body := rebuildingObject(i)
		site.put("data", key, body)
	}
	s.stop(time.Minute)
	s.start() // The start moves the log to a table.
	s.stop(time.Minute)

	tables, err := filepath.Glob(filepath.Join(s.dirs[0], "meta", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v: %v", tables, err)
	}
	flipBytes(t, tables[0], 100)
	s.launch()
	poll(t, 2*time.Minute, time.Millisecond, "the rebuild to start", func() error {
		if !adoptsShards(s.dirs[0]) {
			return errors.New("the drive lacks the feature")
		}
		return nil
	})
	s.kill()
	if !adoptsShards(s.dirs[0]) {
		t.Fatal("the drive has finished its scan before the kill; run the test again")
	}
	packDrives(t, s, rebuildingImage)
}
