package ops

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// fakeSet is a drive set that only reports the status of its paths.
type fakeSet struct {
	engine.Slots // nil, because the tests never call these methods
	paths        []node.PathStatus
}

func (f *fakeSet) Status() []node.PathStatus                        { return f.paths }
func (f *fakeSet) Local(uint16) (*disk.Drive, bool)                 { return nil, false }
func (f *fakeSet) Quarantine(context.Context, uint16, string) error { return nil }
func (f *fakeSet) Release(context.Context, uint16) error            { return nil }

// formed formats n directories as the drives of a new store, and closes them.
func formed(t *testing.T, n int) (dirs []string) {
	t.Helper()
	for range n {
		dirs = append(dirs, t.TempDir())
	}
	set, err := node.OpenSet(t.Context(), dirs, node.Options{WatchEvery: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(set.MarkFormed(t.Context()), set.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	return dirs
}

// testControl opens the control plane of a new four-drive store, without starting a server.
func testControl(t *testing.T) *cluster.Control {
	t.Helper()
	set, err := node.OpenSet(t.Context(), formed(t, 4), node.Options{WatchEvery: -1})
	if err != nil {
		t.Fatal(err)
	}
	var stores []cluster.DriveStore
	for _, d := range set.Open() {
		stores = append(stores, cluster.DriveStore{Num: d.Num(), KV: d.Control()})
	}
	c, err := cluster.Open(t.Context(), cluster.Config{Drives: stores})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		if err := set.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return c
}

func TestVanishedDriveIsDetectedIfAnotherTakesItsPath(t *testing.T) {
	dirs := formed(t, 2)
	// Disable the detection of missing drives.
	set, err := node.OpenSet(t.Context(), dirs, node.Options{WatchEvery: -1})
	if err != nil {
		t.Fatal(err)
	}
	// Close fails because a drive is missing.
	defer func() { _ = set.Close(context.Background()) }()
	o := &Drives{set: set}
	if o.driveVanished(dirs[0]) {
		t.Error("a present drive is reported as missing")
	}
	if err := errors.Join(os.Rename(dirs[0], dirs[0]+".away"), os.Rename(dirs[1], dirs[0])); err != nil {
		t.Fatal(err)
	}
	if !o.driveVanished(dirs[0]) {
		t.Error("a drive is not reported as missing although another drive is in its directory")
	}
}

func TestNewDrivePathIsCheckedBeforeReplacing(t *testing.T) {
	c := testControl(t)
	root := t.TempDir()
	mk := func(name string, files ...string) string {
		dir := filepath.Join(root, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if err := os.WriteFile(filepath.Join(dir, f), []byte("x"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	empty, full, broken, open, missing := mk("empty"), mk("full", "photo.jpg"), mk("broken", "ostraka.json"), formed(t, 1)[0], filepath.Join(root, "missing")
	set := &fakeSet{paths: []node.PathStatus{{Path: empty}, {Path: full}, {Path: broken}, {Path: open, Num: 3, Known: true, Open: true}, {Path: missing}}}
	o := NewDrives(set, engine.Control{Control: c}, disk.ID{}, func() {}, slog.New(slog.DiscardHandler))
	for path, want := range map[string]string{empty: "", full: "contains other files",
		broken: "already contains a drive", open: "in service", missing: "does not exist",
		root: "not one of the server's drive paths"} {
		doubt, err := o.CheckNew(t.Context(), path)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(errs.Public(err), want) || doubt != "" {
			t.Errorf("%s: %v, want %q", filepath.Base(path), err, want)
		}
	}
}
