package miniovolume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

func itemsOf(t *testing.T, v *Volume, bucket string) map[string]*Item {
	items := map[string]*Item{}
	for item := range v.Walk(t.Context(), bucket, "") {
		must(t, item.Err)
		items[item.Key] = item
	}
	return items
}

func TestDeleteRemovesOnlyTheFilesOfItsKey(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	bucket := dirs[0] + "/plain/"
	v := open(t, dirs)
	dataDir := itemsOf(t, v, "plain")["blocks"].DataDirs[0]
	for _, key := range []string{"blocks/" + dataDir + "/part.2", "blocks/other"} {
		must(t, os.CopyFS(bucket+key, os.DirFS(bucket+"inline")))
	}
	must(t, os.WriteFile(bucket+"dir/file/notes.txt", nil, 0o600))

	// Each key is deleted during the walk, which must still find all others.
	remaining := itemsOf(t, v, "plain")
	for item := range v.Walk(t.Context(), "plain", "") {
		changed, err := v.Delete([]Files{item.Files()})
		if item.Err != nil || err != nil || changed != 0 || remaining[item.Key] == nil {
			t.Fatalf("%q: %v, %v, %d changed; it is expected: %t", item.Key, item.Err, err, changed, remaining[item.Key] != nil)
		}
		delete(remaining, item.Key)
	}
	var left []string
	must(t, fs.WalkDir(os.DirFS(bucket), ".", func(path string, _ fs.DirEntry, err error) error {
		left = append(left, path)
		return err
	}))
	if want := []string{".", "dir", "dir/file", "dir/file/notes.txt"}; len(remaining) > 0 || !slices.Equal(left, want) {
		t.Errorf("%d keys were not visited, and the bucket has %q, want %q", len(remaining), left, want)
	}
}

func TestDeleteKeepsAKeyThatHasChangedOnOneDrive(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2021-format")
	v := open(t, dirs)
	items := itemsOf(t, v, "plain")
	must(t, os.Rename(dirs[3]+"/plain/v1/headers/xl.meta", dirs[3]+"/plain/v2/blocks/xl.meta"))
	changed, err := v.Delete([]Files{items["v2/blocks"].Files(), items["v1/headers"].Files()})
	kept, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/d?/plain/v2/blocks/*/part.1")
	deleted, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/d?/plain/v1/headers")
	if err != nil || changed != 1 || len(kept) != 4 || len(deleted) != 0 {
		t.Errorf("%d keys have changed (%v); the changed key has %q, and the half-deleted one %q", changed, err, kept, deleted)
	}
}

func TestDeleteRejectsPathsOutsideOfBuckets(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	v := open(t, dirs)
	index := itemsOf(t, v, "public")["index.html"].Files()
	for _, path := range []string{"", "public", "/public/index.html", "plain/../public/index.html", Identities + "/users/bob/identity.json"} {
		if _, err := v.Delete([]Files{{Path: []byte(path), Fingerprints: index.Fingerprints}}); !errs.Is(err, errs.Corrupt) {
			t.Errorf("%q: got %v, want a rejection", path, err)
		}
	}
	if _, err := v.Delete([]Files{{Path: []byte("plain/a"), DataDirs: []string{"../blocks"}}}); !errs.Is(err, errs.Corrupt) {
		t.Errorf("an invalid data directory: got %v, want a rejection", err)
	}
	must(t, os.Symlink("../public", dirs[0]+"/plain/link"))
	changed, err := v.Delete([]Files{{Path: []byte("plain/link/index.html"), Fingerprints: index.Fingerprints}})
	if _, statErr := os.Stat(dirs[0] + "/public/index.html/xl.meta"); errors.Join(err, statErr) != nil || changed != 1 {
		t.Errorf("through a link: %d changed, %v, %v", changed, err, statErr)
	}
}

func TestHardLinkedFilesFreeNoSpace(t *testing.T) {
	dirs := volumetest.Extract(t, "2025-01-1")
	v := open(t, dirs)
	item := itemsOf(t, v, "plain")["blocks"]
	before := v.Freeable(item)[0]
	must(t, os.Link(dirs[0]+"/plain/blocks/"+item.DataDirs[0]+"/part.1", dirs[0]+".backup"))
	if after := v.Freeable(item)[0]; before.Inodes != 4 || after.Inodes != 3 || after.Bytes >= before.Bytes || after.Bytes > 1<<20 {
		t.Errorf("the key frees %+v, and %+v with a link to its part", before, after)
	}
}
