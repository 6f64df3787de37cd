//go:build unix

package vfsx

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyOwnDirectoriesAreRestricted(t *testing.T) {
	base := t.TempDir()
	makeDir := func(name string) string {
		dir := filepath.Join(base, name)
		if err := errors.Join(os.Mkdir(dir, 0o700), os.Chmod(dir, 0o755)); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	link := filepath.Join(base, "link")
	if err := os.Symlink(makeDir("target"), link); err != nil {
		t.Fatal(err)
	}
	modes := map[string]fs.FileMode{makeDir("own"): 0o700, link: 0o755}
	if foreign := makeDir("foreign"); os.Chown(foreign, os.Geteuid()+1, -1) == nil { // Only root can do that.
		modes[foreign] = 0o755
	}

	for path, want := range modes {
		before, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		restricted := RestrictOwnDir(path, before)
		after, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := after.Mode().Perm(); got != want || restricted != (want == 0o700) {
			t.Errorf("%s: RestrictOwnDir returned %t and left the mode %#o, want %#o", path, restricted, got, want)
		}
	}
}

func TestMountPointsAreRecognized(t *testing.T) {
	info, err := os.Stat("/dev")
	if err != nil || !isMountPoint("/dev", info) {
		t.Errorf("/dev is not recognized as a mount point: %v", err)
	}
}
