package cluster

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
)

const (
	imageDir = "../integration/testdata/images"
	// digestFile has one line for each image: its name, its cluster version and its digest. With
	// -update, the test adds the lines of new images. It never changes a line.
	digestFile = "testdata/image-digests.txt"
)

// TestImagesReplayToRecordedStates fails if a change applies a stored command differently than the
// release that committed it.
func TestImagesReplayToRecordedStates(t *testing.T) {
	raw, err := os.ReadFile(digestFile)
	if err != nil {
		t.Fatal(err)
	}
	recorded := map[string]string{}
	for line := range strings.Lines(string(raw)) {
		name, digest, _ := strings.Cut(strings.TrimSpace(line), " ")
		recorded[name] = digest
	}

	top, _ := filepath.Glob(imageDir + "/*.tar.gz")
	nested, _ := filepath.Glob(imageDir + "/*/*.tar.gz")
	missing := maps.Clone(recorded)
	for _, archive := range append(top, nested...) {
		name := strings.TrimPrefix(filepath.ToSlash(archive), imageDir+"/")
		delete(missing, name)
		t.Run(name, func(t *testing.T) {
			got := digestImage(t, archive)
			want, isRecorded := recorded[name]
			switch {
			case !isRecorded && *update:
				raw = fmt.Appendf(raw, "%s %s\n", name, got)
				if err := os.WriteFile(digestFile, raw, 0o644); err != nil {
					t.Fatal(err)
				}
			case !isRecorded:
				t.Error("the image has no digest; run this test with -update")
			case got != want:
				t.Errorf("the image replays to %s, want %s", got, want)
			}
		})
	}
	for name := range missing {
		t.Errorf("the image %s is missing", name)
	}
}

// digestImage returns the cluster version of an image, and a digest of the states that its drives
// replay to. It replays each drive as a start does, and as salvage does, which also uses the Raft
// log.
func digestImage(t *testing.T, archive string) string {
	dir := t.TempDir()
	unpack := exec.Command("tar", "-xzf", archive, "-C", dir, "--exclude=shards")
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("unpacking the image: %v: %s", err, out)
	}

	// A drive is a directory at the top, or is inside a converted volume. Metadata directories are
	// named ssdN.
	identities, _ := filepath.Glob(dir + "/*/ostraka.json")
	converted, _ := filepath.Glob(dir + "/.ostraka/drive/ostraka.json")
	metadataDirs, _ := filepath.Glob(dir + "/ssd*")
	hash := sha256.New()
	var version uint64
	states := 0
	for _, identity := range append(identities, converted...) {
		drive, err := disk.OpenSalvaged(vfs.Default, filepath.Dir(identity), disk.Options{MetadataDirs: metadataDirs})
		if err != nil {
			t.Fatal(err)
		}
		defer drive.Close()
		kv := drive.Database()
		if kv == nil {
			fmt.Fprintln(hash, "no database") // The drive is being rebuilt.
			continue
		}

		started, _ := readCopy(kv) // It is nil for a damaged copy, which the digest then records.
		salvaged, _ := SalvageState([]metadata.KV{kv})
		for _, s := range []*State{started, salvaged} {
			if s == nil {
				fmt.Fprintln(hash, "none")
				continue
			}
			states++
			version = max(version, s.Version)
			fmt.Fprintf(hash, "%x\n", replayedContent(s))
		}
	}

	if states == 0 {
		t.Fatal("no drive of the image has a control plane state")
	}
	return fmt.Sprintf("%d %x", version, hash.Sum(nil)[:16])
}

// replayedContent returns the stored form of s, which omits fields that have their zero value. It
// leaves out the results that are retained for retries, because they contain error messages.
func replayedContent(s *State) []byte {
	content := *s
	content.results = newRetainedResults()
	return content.encode()
}
