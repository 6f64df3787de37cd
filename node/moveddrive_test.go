package node_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestDrivesReturnAtEachOthersPaths(t *testing.T) {
	for name, c := range map[string]struct {
		mounts map[string]string // the disk at each path
		paths  [3]string         // of the open drives 1 to 3
	}{
		"swapped":     {map[string]string{"d1": "d2", "d2": "d1", "d3": "d3"}, [3]string{"d2", "d1", "d3"}},
		"rotated":     {map[string]string{"d1": "d2", "d2": "d3", "d3": "d1"}, [3]string{"d3", "d1", "d2"}},
		"one missing": {map[string]string{"d1": "d2", "d2": "d3"}, [3]string{"", "d1", "d2"}},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			paths := memPaths(t, fs, 3)
			s := openSet(t, fs, paths, nil)
			if err := s.MarkFormed(bg); err != nil {
				t.Fatal(err)
			}
			for _, path := range paths {
				renameDir(t, fs, path, path+".off")
			}
			s.Check()
			for path, original := range c.mounts {
				renameDir(t, fs, original+".off", path)
			}
			for range paths {
				s.Check()
			}

			var got [3]string
			for i := range got {
				if d, ok := s.Local(uint16(i + 1)); ok {
					got[i] = d.Path()
				}
			}
			if got != c.paths {
				t.Errorf("the drives are at %q, want %q; states: %s", got, c.paths, states(s))
			}
		})
	}
}

func TestCopyAtAnotherPathDoesNotDisplaceADrive(t *testing.T) {
	fs := vfs.NewMem()
	s := openSet(t, fs, memPaths(t, fs, 2), nil)
	if err := s.Quarantine(bg, 2, "a test"); err != nil {
		t.Fatal(err)
	}
	renameDir(t, fs, "d1", "d1.off")
	s.Check()
	if _, err := vfs.Clone(fs, fs, "d2", "d1"); err != nil {
		t.Fatal(err)
	}
	wantStates(t, s, "d1=foreign d2=quarantined")
	if err := s.Release(bg, 2); err != nil {
		t.Fatal(err)
	}
	wantStates(t, s, "d1=foreign d2=open")
}

func renameDir(t *testing.T, fs vfs.FS, from, to string) {
	t.Helper()
	if err := fs.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}
