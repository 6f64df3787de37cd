package node_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// faultyDisks makes selected file system calls fail or block.
type faultyDisks struct {
	mu      sync.Mutex // guards the fields below
	selects func(errorfs.Op) bool
	blocked chan struct{} // If nil, the selected calls fail.
}

func (f *faultyDisks) wrap(fs vfs.FS) vfs.FS {
	return wrapFaults(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		f.mu.Lock()
		selected := f.selects != nil && f.selects(op)
		blocked := f.blocked
		f.mu.Unlock()
		if selected && blocked == nil {
			return syscall.EIO
		}
		if selected {
			<-blocked
		}
		return nil
	}))
}

// fail ends the current fault, and makes the selected calls fail. selects may be nil.
func (f *faultyDisks) fail(selects func(errorfs.Op) bool) { f.set(selects, nil) }

func (f *faultyDisks) block(selects func(errorfs.Op) bool) { f.set(selects, make(chan struct{})) }
func (f *faultyDisks) repair()                             { f.set(nil, nil) }

func (f *faultyDisks) set(selects func(errorfs.Op) bool, blocked chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.blocked != nil {
		close(f.blocked)
	}
	f.selects = selects
	f.blocked = blocked
}

func everythingOn(dir string) func(errorfs.Op) bool {
	return func(op errorfs.Op) bool { return strings.HasPrefix(op.Path, dir) }
}

func syncsOn(dir string) func(errorfs.Op) bool {
	return func(op errorfs.Op) bool {
		return strings.HasPrefix(op.Path, dir) && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData)
	}
}

// watchedSet is a Set with watchers, of three drives and an empty directory.
type watchedSet struct {
	*node.Set
	faultyDisks
	events events
	t      *testing.T
}

func withWatchedSet(t *testing.T, test func(s *watchedSet)) {
	synctest.Test(t, func(t *testing.T) {
		s := &watchedSet{t: t}
		s.Set = spare(t, vfs.NewMem(), s.wrap, func(o *node.Options) {
			s.events.options(o)
			o.WatchEvery = time.Second
		})
		s.SetEpoch(member)
		defer time.Sleep(time.Minute) // The abandoned calls return.
		defer s.repair()
		time.Sleep(10 * time.Second) // The startup sweep ends.
		test(s)
	})
}

// expect waits, and then checks the state of drive 2 and the events.
func (s *watchedSet) expect(after time.Duration, state node.PathState, events string) node.PathStatus {
	s.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	p := s.Status()[1]
	if p.State != state || s.events.String() != events {
		s.t.Fatalf("got the events %q and the status %+v, want %q and the state %s", &s.events, p, events, state)
	}
	return p
}

// write makes drive 2 sync its log.
func (s *watchedSet) write() error {
	d, ok := s.Local(2)
	if !ok {
		return errors.New("drive 2 is offline")
	}
	ctx, cancel := context.WithTimeout(bg, time.Second)
	defer cancel()
	return d.SetJob(ctx, "test", []byte("x"))
}

func TestFailedDriveIsReopenedAfterAGrowingDelay(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		failAndReturn := func(delay time.Duration) node.PathStatus {
			s.events.mu.Lock()
			s.events.list = nil
			s.events.mu.Unlock()
			s.fail(syncsOn("d2/meta"))
			if err := s.write(); !errs.Is(err, errs.Drive) {
				s.t.Fatalf("got %v, want a drive fault", err)
			}
			s.repair()
			if p := s.expect(delay-time.Second, node.PathQuarantined, "lost 2"); p.By != node.ByDrive || p.ReopenAt.IsZero() {
				s.t.Errorf("got %+v, want an automatic quarantine with the time of the next attempt", p)
			}
			return s.expect(3*time.Second, node.PathOpen, "lost 2, back 2")
		}
		failAndReturn(5 * time.Second)
		if p := failAndReturn(10 * time.Second); p.Problem != "" {
			s.t.Errorf("after two failures, the problem is %q", p.Problem)
		}
		if p := failAndReturn(20 * time.Second); !strings.Contains(p.Problem, "3 times") {
			s.t.Errorf("after three failures, the problem is %q", p.Problem)
		}
		time.Sleep(node.BriefReturn)
		failAndReturn(5 * time.Second)
		if err := s.Reopen(bg, "d2"); err != nil || s.Status()[1].Problem != "" {
			s.t.Errorf("Reopen returned %v, and left the problem %q", err, s.Status()[1].Problem)
		}
	})
}

func TestDriveReturnsAfterALongFailureButNotFromAQuarantine(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		s.fail(syncsOn("d2"))
		_ = s.write() // It fails.
		s.expect(time.Hour, node.PathQuarantined, "lost 2")
		s.repair()
		s.expect(5*time.Minute+2*time.Second, node.PathOpen, "lost 2, back 2")
		if err := s.Quarantine(bg, 2, "noisy"); err != nil {
			s.t.Fatal(err)
		}
		s.expect(20*time.Minute, node.PathQuarantined, "lost 2, back 2, lost 2")
	})
}

// A database that fails to write while it opens is never released, so the attempts must end earlier.
func TestAttemptsToReopenADiskThatRejectsWritesLeakNothing(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		var tables atomic.Int32
		s.fail(func(op errorfs.Op) bool {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
				tables.Add(1)
			}
			return syncsOn("d2")(op) && strings.Contains(op.Path, ".") // Directories have nothing to write.
		})
		_ = s.write() // It fails.
		s.expect(time.Hour, node.PathQuarantined, "lost 2")
		if n := tables.Load(); n > 0 {
			s.t.Errorf("the database was opened, and has created %d tables", n)
		}
		s.repair()
		s.expect(5*time.Minute+2*time.Second, node.PathOpen, "lost 2, back 2")
	})
}

func TestRolledBackDriveIsNotReopenedAutomatically(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		s.SetCeilings(func(num uint16) uint64 { return map[uint16]uint64{2: 1 << 63}[num] })
		s.SetCeilings(func(uint16) uint64 { return 0 })
		s.expect(20*time.Minute, node.PathQuarantined, "lost 2")
	})
}

// The watcher of the path blocks too.
func TestHungDriveGoesOfflineAndReturns(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		s.block(everythingOn("d2"))
		s.expect(55*time.Second, node.PathOpen, "") // A disk that spins up is not hung.
		s.repair()
		s.expect(time.Minute, node.PathOpen, "")

		s.block(everythingOn("d2"))
		if p := s.expect(80*time.Second, node.PathHung, "lost 2"); p.Open || !p.Blocked {
			s.t.Errorf("got %+v, want a drive that is offline and blocked", p)
		}
		s.repair()
		s.expect(10*time.Second, node.PathOpen, "lost 2, back 2")
	})
}

func TestPathIsNotReusedWhileTheDatabaseHasABlockedCall(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		first := true
		s.block(func(op errorfs.Op) bool { // Later calls would work.
			selected := first && syncsOn("d2/meta")(op)
			first = first && !selected
			return selected
		})
		_ = s.write() // It times out.
		s.expect(20*time.Minute, node.PathHung, "lost 2")
		_ = s.Retire(bg, 2) // It reports the blocked call.
		for _, err := range []error{s.Reopen(bg, "d2"), s.Adopt(bg, "d2", replacement)} {
			if !strings.Contains(errs.Public(err), "still blocked") {
				s.t.Errorf("got %v, want an error about the blocked call", err)
			}
		}
	})
}

func TestHungDriveServesReadsWhileAQuorumNeedsIt(t *testing.T) {
	withWatchedSet(t, func(s *watchedSet) {
		drives := []placement.Drive{{Num: 1, ID: [16]byte{1}}, {Num: 2, ID: [16]byte{2}}, {Num: 3, ID: [16]byte{3}}}
		layout, err := placement.NewLayout(drives, erasure.Profile{Data: 3}, 4)
		if err != nil {
			s.t.Fatal(err)
		}
		s.SetLayout(func() *placement.Layout { return layout })
		s.block(syncsOn("d2"))
		_ = s.write() // It times out.
		s.expect(70*time.Second, node.PathHung, "")
		d, ok := s.Local(2)
		if !ok || read(d) != nil || !errs.Is(s.write(), errs.Drive) {
			s.t.Errorf("in service: %v; want a drive that serves reads, and rejects writes immediately", ok)
		}
		s.repair()
		s.expect(2*time.Second, node.PathOpen, "")
		if err := s.write(); err != nil {
			s.t.Error(err)
		}
	})
}

func TestStartContinuesWithoutALateDrive(t *testing.T) {
	for _, selects := range []func(errorfs.Op) bool{everythingOn("d2"), syncsOn("d2")} {
		synctest.Test(t, func(t *testing.T) {
			s := &watchedSet{t: t}
			s.block(selects)
			began := time.Now()
			s.Set = spare(t, vfs.NewMem(), s.wrap, func(o *node.Options) {
				s.events.options(o)
				o.WatchEvery = time.Second
			})
			if took := time.Since(began); took > 2*node.LateAfter || len(s.Open()) != 2 {
				t.Errorf("the start took %v and opened %d drives, want about %v and 2", took, len(s.Open()), node.LateAfter)
			}
			s.expect(0, node.PathHung, "")
			s.repair()
			s.expect(3*time.Second, node.PathOpen, "back 2")
		})
	}
}

func TestLateDriveIsNoEvidenceOfANewStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		paths := memPaths(t, mem, 2)
		var disks faultyDisks
		disks.block(everythingOn("d2"))
		defer disks.repair()
		for _, o := range []node.Options{{}, {Join: true}, {Spares: paths[1:]}} {
			ctx, cancel := context.WithTimeout(bg, 10*time.Minute)
			defer cancel()
			o.FS = disks.wrap(mem)
			_, err := node.OpenSet(ctx, paths[:len(paths)-len(o.Spares)], o)
			if names, _ := mem.List("d1"); !errs.Is(err, errs.Timeout) || len(names) > 0 {
				t.Errorf("got the error %v and the files %q, want a start that waits, and no file", err, names)
			}
		}
	})
}
