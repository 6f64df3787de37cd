package node_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// countedFS reports a given number of free inodes.
type countedFS struct {
	vfs.FS
	free *atomic.Uint64
}

func (f countedFS) CountInodes(string) (total, free uint64) { return 100_000, f.free.Load() }

// The file system reports no size, which must not keep the drive offline.
func TestFullDriveReturnsWhenInodesAreFreed(t *testing.T) {
	mem := vfs.NewMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{UsedBytes: 1})
	var failing atomic.Bool
	var free atomic.Uint64
	free.Store(50_000)
	var ev events
	s := spare(t, mem, func(fs vfs.FS) vfs.FS {
		return countedFS{wrapFaults(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if failing.Load() && strings.HasPrefix(op.Path, "d2/meta") && (op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileWriteAt) {
				return syscall.ENOSPC
			}
			return nil
		})), &free}
	}, ev.options)
	d, _ := s.Local(2)
	failing.Store(true)
	if err := d.SetJob(bg, "test", []byte("x")); !errs.Is(err, errs.Drive) {
		t.Fatalf("got %v, want a drive fault", err)
	}
	failing.Store(false)
	for _, c := range []struct {
		free uint64
		want string
	}{{1, "lost 2"}, {100, "lost 2, back 2"}} {
		free.Store(c.free)
		for range 3 {
			s.Check()
		}
		if ev.String() != c.want {
			t.Fatalf("with %d free inodes: events %q, want %q", c.free, &ev, c.want)
		}
	}
}

func TestFailedInspectionLeavesNoDriveHalfOpen(t *testing.T) {
	mem := vfs.NewMem()
	paths := memPaths(t, mem, 2)
	s := openSet(t, mem, paths, nil)
	if err := errors.Join(s.MarkFormed(bg), s.Close(bg)); err != nil {
		t.Fatal(err)
	}

	var failsOnce atomic.Bool
	fs := wrapFaults(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpStat && op.Path == "d2" && failsOnce.Swap(false) {
			return syscall.EIO
		}
		return nil
	}))
	failsOnce.Store(true)
	if alone, err := node.OpenSet(bg, paths[1:], node.Options{FS: fs, Disk: diskOptions()}); err == nil {
		defer alone.Close(bg)
		t.Fatalf("the only drive has opened, although its cluster is unknown (%v)", alone.Cluster())
	}

	renameDir(t, mem, "d2", "d2.off")
	s = openSet(t, fs, paths, nil)
	renameDir(t, mem, "d2.off", "d2")
	failsOnce.Store(true)
	s.Check()

	if err := s.Reopen(bg, "d2"); err != nil {
		t.Fatal(err)
	}
	if _, ok := s.Local(2); !ok {
		t.Errorf("drive 2 is not in service; states: %s", states(s))
	}
}
