package node_test

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// Resource exhaustion in the process or machine is not a drive fault. The drive stays online or
// returns automatically.
func TestResourceExhaustionIsNotADriveFault(t *testing.T) {
	for _, c := range []struct {
		name  string
		cause error
		kinds []errorfs.OpKind
		lost  bool // the database cannot continue
	}{
		{"no file descriptors", syscall.EMFILE, []errorfs.OpKind{errorfs.OpOpen, errorfs.OpCreate, errorfs.OpOpenDir, errorfs.OpList, errorfs.OpStat}, false},
		{"the machine has none", syscall.ENFILE, []errorfs.OpKind{errorfs.OpOpen, errorfs.OpCreate, errorfs.OpOpenDir, errorfs.OpList, errorfs.OpStat}, false},
		{"no memory for a write", syscall.ENOMEM, []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileWriteAt}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var lacks atomic.Bool
			var ev events
			s := spare(t, vfs.NewMem(), func(fs vfs.FS) vfs.FS {
				return wrapFaults(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
					if lacks.Load() && strings.HasPrefix(op.Path, "d2") {
						for _, k := range c.kinds {
							if op.Kind == k {
								return c.cause
							}
						}
					}
					return nil
				}))
			}, ev.options)
			d, _ := s.Local(2)
			lacks.Store(true)
			if c.lost {
				if err := d.SetJob(bg, "test", []byte("x")); !errs.Is(err, errs.Drive) {
					t.Fatalf("got %v, want kind Drive", err)
				}
				s.Check()
				if ev.String() != "lost 2" {
					t.Fatalf("events: %v, want \"lost 2\"", &ev)
				}
				lacks.Store(false)
			} else {
				again := time.AfterFunc(300*time.Millisecond, func() { lacks.Store(false) })
				defer again.Stop()
			}
			s.Check()
			want := ""
			if c.lost {
				want = "lost 2, back 2"
			}
			if p := s.Status()[1]; p.State != node.PathOpen || ev.String() != want {
				t.Fatalf("status: %+v, events: %v, want %q", p, &ev, want)
			}
			if d, ok := s.Local(2); !ok || d.SetJob(bg, "test", []byte("x")) != nil {
				t.Error("the drive is not in service, or cannot store a job")
			}
		})
	}
}
