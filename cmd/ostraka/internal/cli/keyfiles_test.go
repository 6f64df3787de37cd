package cli

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

func TestRootKeysComeFromTheDrivesInService(t *testing.T) {
	cluster := disk.NewID()
	current := rootkeys.Generate()
	outdated := rootkeys.Generate()
	newDrive := func(keys rootkeys.Keys, hold *disk.Hold) string {
		dir := t.TempDir()
		err := disk.Format(vfs.Default, dir, disk.Identity{Cluster: cluster, Drive: disk.NewID(), Num: 1, Hold: hold})
		if err := errors.Join(err, rootkeys.Write([]string{dir}, keys)); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	held := newDrive(outdated, &disk.Hold{Why: "test"})
	failed := newDrive(outdated, nil)
	good := newDrive(current, nil)
	all := []string{held, failed, good}
	original := t.TempDir() // The drive good is a copy of it.
	if err := errors.Join(os.CopyFS(original, os.DirFS(good)), rootkeys.Write([]string{original}, outdated)); err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct {
		name, path       string
		configured, open []string
		wantError        bool
	}{
		{name: "no drive is given", configured: all, open: []string{good}},
		{name: "a quarantined drive", path: held, configured: all, open: []string{good}},
		{name: "a failed drive", path: failed, configured: all, open: []string{good}},
		{name: "a stopped server", path: held, configured: []string{held, good}},
		{name: "another server is configured", path: good, configured: []string{original}, open: []string{original}},
		{name: "a drive that was removed from the configuration", path: failed, configured: []string{good}, open: []string{good}, wantError: true},
		{name: "the other drives are unknown", path: held, wantError: true},
		{name: "the drives of a stopped server differ", path: failed, configured: all, wantError: true},
		{name: "the drives in service differ", path: failed, configured: all, open: all, wantError: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			finder := KeyFinder{configured: test.configured, isOpen: func(dir string) bool { return slices.Contains(test.open, dir) }}
			drives := finder.Find(test.path)
			keys, err := drives.Keys()
			err = errors.Join(err, drives.RequireUsable())
			if (err != nil) != test.wantError || err == nil && keys != current {
				t.Errorf("%s: got %v and the error %v; the current keys are %v", test.name, keys, err, current)
			}
		})
	}
}

func TestRootKeysStayStagedOnlyForAStoppedServer(t *testing.T) {
	for _, use := range []DriveUse{outOfService, notOpen, InService} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			keys := rootkeys.Generate()
			err := KeyDrives{{Dir: dir, Use: use}}.ReplaceKeys(t.Context(), keys)
			staged, _, _ := rootkeys.Staged([]string{dir})
			if want := use == notOpen; (err == nil) != want || (staged == keys) != want {
				t.Errorf("use %d: the error is %q, and the staged keys are %v", use, errs.Public(err), staged)
			}
		})
	}
}

func TestReplacingRootKeysWaitsUntilTheServerHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dirs := []string{t.TempDir()}
		keys := rootkeys.Generate()
		if err := rootkeys.Write(dirs, keys); err != nil {
			t.Fatal(err)
		}
		finish := time.AfterFunc(time.Second, func() {
			if err := rootkeys.Taken(dirs); err != nil {
				t.Error(err)
			}
		})

		err := KeyDrives{{Dir: dirs[0], Use: InService}}.ReplaceKeys(t.Context(), keys)
		if isEarly := finish.Stop(); err != nil || isEarly {
			t.Errorf("got the error %v; returned before the server had finished: %v", err, isEarly)
		}
	})
}

func TestFailedDriveThatIsInNoListYieldsNoRootKeys(t *testing.T) {
	parent := t.TempDir()
	cluster := disk.NewID()
	newDrive := func(name string, id disk.ID) string {
		dir := filepath.Join(parent, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := disk.Format(vfs.Default, dir, disk.Identity{Cluster: cluster, Drive: id, Num: 1}); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	id := disk.NewID()
	good := newDrive("good", id)
	copied := newDrive("copied", id)
	failed := newDrive("failed", disk.NewID())
	running := KeyFinder{isOpen: func(dir string) bool { return dir == good }}
	stopped := KeyFinder{isOpen: func(string) bool { return false }}

	err := running.Find(failed).ReplaceKeys(t.Context(), rootkeys.Generate())
	staged, _, _ := rootkeys.Staged([]string{failed})
	if !strings.Contains(errs.Public(err), good) || !staged.IsZero() || running.Find(failed).RequireUsable() == nil {
		t.Errorf("a failed drive: got the error %v and the staged keys %v; want a rejection that names %s", err, staged, good)
	}
	if err := stopped.Find(failed).RequireUsable(); err != nil {
		t.Errorf("a drive of a stopped server: %v", err)
	}
	if err := running.Find(copied).RequireUsable(); err != nil {
		t.Errorf("the copy of a drive: %v", err)
	}

	mustMove := func(dir string) string {
		moved := filepath.Join(t.TempDir(), "drive")
		if err := os.Rename(dir, moved); err != nil {
			t.Fatal(err)
		}
		return moved
	}
	good = mustMove(good)
	running.listLocked = func() []string { return []string{good} }
	if err := os.CopyFS(failed+".copy", os.DirFS(failed)); err != nil {
		t.Fatal(err)
	}
	if err := running.Find(failed).RequireUsable(); !strings.Contains(errs.Public(err), good) {
		t.Errorf("a failed drive with a copy, far from the drives in service: got %v, want a rejection that names %s", err, good)
	}
}
