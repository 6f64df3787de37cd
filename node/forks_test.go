package node_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/node"
)

// machine runs processes on drives in memory. Only the first path is a drive at first.
type machine struct {
	*testing.T
	fs      *vfs.MemFS
	through vfs.FS // if set, the processes use it in place of fs
	stopped error  // the argument of StopOnFork
}

var allPaths = []string{"d1", "d2", "d3"}

func newMachine(t *testing.T) *machine {
	m := &machine{T: t, fs: vfs.NewCrashableMem()}
	memPaths(t, m.fs, len(allPaths))
	m.run([]string{"d1"}, func(s *node.Set) { m.check(s.MarkFormed(bg)) })
	return m
}

// newGrownMachine returns a machine with three drives. The snapshot d1.first is from before the growth.
func newGrownMachine(t *testing.T) *machine {
	m := newMachine(t)
	m.copy("d1", "d1.first")
	m.run(allPaths, func(s *node.Set) { m.check(grow(s)) })
	return m
}

func grow(s *node.Set) error {
	return errors.Join(s.Adopt(bg, "d2", disk.Identity{Drive: disk.ID{2}, Num: 2}), s.Adopt(bg, "d3", disk.Identity{Drive: disk.ID{3}, Num: 3}))
}

func (m *machine) check(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *machine) copy(from, to string) {
	m.Helper()
	m.check(m.fs.RemoveAll(to))
	_, err := vfs.Clone(m.fs, m.fs, from, to)
	m.check(err)
}

func (m *machine) options() node.Options {
	o := node.Options{FS: m.fs, Disk: diskOptions(), WatchEvery: -1, StopOnFork: func(err error) { m.stopped = err }}
	o.Disk.HoldSweep = true
	if m.through != nil {
		o.FS = m.through
	}
	return o
}

// run starts a process, which writes to its drives before and after steps. steps may be nil.
func (m *machine) run(paths []string, steps func(*node.Set)) {
	m.Helper()
	m.runWith(m.options(), paths, steps)
}

// runOldRelease is like run for a release that does not have the tokens.
func (m *machine) runOldRelease(paths []string, steps func(*node.Set)) {
	m.Helper()
	o := m.options()
	o.StopOnFork = nil
	m.runWith(o, paths, steps)
}

func (m *machine) runWith(o node.Options, paths []string, steps func(*node.Set)) {
	m.Helper()
	s, err := node.OpenSet(bg, paths, o)
	m.check(err)
	defer func() { _ = s.Close(bg) }() // A test may have failed the drives.
	s.RaiseCeilings(bg, true)
	if steps != nil {
		steps(s)
	}
	s.RaiseCeilings(bg, true)
}

// overtake raises the ceilings above any that the tests record.
func overtake(s *node.Set) {
	for range 20 {
		s.RaiseCeilings(bg, true)
	}
}

// want starts a process, and checks which of its drives are open, rolled back and forked.
func (m *machine) want(paths []string, want string) {
	m.Helper()
	m.run(paths, func(s *node.Set) { m.wantVerdicts(s, want) })
}

func (m *machine) wantVerdicts(s *node.Set, want string) {
	m.Helper()
	var got []string
	for _, p := range s.Status() {
		switch {
		case p.Forked:
			got = append(got, "forked")
		case p.RolledBack:
			got = append(got, "older")
		case p.Open:
			got = append(got, "open")
		default:
			got = append(got, "offline")
		}
	}
	if strings.Join(got, " ") != want {
		m.Fatalf("the drives are %v, want %s: %+v", got, want, s.Status())
	}
}

// rows returns all rows of a drive's database.
func (m *machine) rows(path string) string {
	m.Helper()
	r, err := disk.OpenReadOnly(m.fs, path, disk.Options{})
	m.check(err)
	defer r.Close()
	it, err := r.Database().NewIter(nil, []byte{0xff})
	m.check(err)
	defer it.Close()
	var rows strings.Builder
	for ok := it.First(); ok; ok = it.Next() {
		fmt.Fprintf(&rows, "%q %q\n", it.Key(), it.Value())
	}
	return rows.String()
}

func (m *machine) wantUndecided(paths []string, groups string) {
	m.Helper()
	s, err := node.OpenSet(bg, paths, m.options())
	if err == nil {
		m.check(s.Close(bg))
	}
	if err == nil || !strings.Contains(err.Error(), groups) {
		m.Fatalf("got the error %v, want a choice between %s", err, groups)
	}
}

func TestForkedDriveStaysOutOfService(t *testing.T) {
	for name, scenario := range map[string]func(*machine){
		"from before the growth": func(m *machine) {
			m.copy("d1", "d1.current")
			m.copy("d1.first", "d1")
			m.run(allPaths[:1], overtake)
			before := m.rows("d1")
			m.want(allPaths, "forked open open")
			m.want(allPaths[:2], "forked open")
			if m.rows("d1") != before {
				m.Error("the database of the forked drive has changed")
			}
			m.want(allPaths[:1], "open")
			m.copy("d1.current", "d1")
			m.want(allPaths, "open open open")
		},
		"under the previous release": func(m *machine) {
			m.copy("d1.first", "d1")
			m.runOldRelease(allPaths[:1], overtake)
			m.want(allPaths, "forked open open")
		},
		"from a running process": func(m *machine) {
			m.run(allPaths, func(*node.Set) { m.copy("d1", "d1.old") })
			m.copy("d1.old", "d1")
			m.run(allPaths[:1], overtake)
			m.want(allPaths, "forked open open")
		},
		"two of three": func(m *machine) {
			m.copy("d1", "d1.old")
			m.copy("d2", "d2.old")
			m.run(allPaths, nil)
			m.copy("d1.old", "d1")
			m.copy("d2.old", "d2")
			m.run(allPaths[:2], overtake)
			m.want(allPaths, "forked forked open")
			m.want(allPaths[:2], "open open")
		},
		"only rolled back": func(m *machine) {
			m.copy("d1", "d1.old")
			m.run(allPaths, nil)
			m.copy("d1.old", "d1")
			m.want(allPaths, "older open open")
		},
		"attached after the start": func(m *machine) {
			m.run([]string{"d1.first"}, overtake)
			m.check(m.fs.RemoveAll("d1"))
			m.run(allPaths, func(s *node.Set) {
				m.copy("d1.first", "d1")
				s.Check()
				m.wantVerdicts(s, "forked open open")
				m.check(m.stopped)
			})
		},
		"revealed after the start": func(m *machine) {
			m.copy("d1.first", "d1")
			before := m.rows("d2")
			m.check(m.fs.Rename("d2", "d2.away"))
			m.run(allPaths[:2], func(s *node.Set) {
				overtake(s)
				m.check(m.fs.Rename("d2.away", "d2"))
				s.Check()
				s.Check()
				_ = s.Reopen(bg, "d1") // The result is checked below.
				if len(s.Open()) > 0 {
					m.Errorf("drives are still in service: %+v", s.Status())
				}
			})
			if m.stopped == nil || m.rows("d2") != before {
				m.Errorf("the process has stopped with %v, want it to stop, and to leave the late drive unchanged", m.stopped)
			}
			m.want(allPaths, "forked open open")
		},
		"revealed by a drive that it has never met": func(m *machine) {
			m.check(m.fs.MkdirAll("d4", 0o700))
			m.run([]string{"d2", "d4"}, func(s *node.Set) { m.check(s.Adopt(bg, "d4", disk.Identity{Drive: disk.ID{4}, Num: 4})) })
			m.want([]string{"d1.first", "d4"}, "forked open")
		},
		"with a new drive of its own": func(m *machine) {
			m.check(m.fs.MkdirAll("d4", 0o700))
			m.run([]string{"d1.first", "d4"}, func(s *node.Set) { m.check(s.Adopt(bg, "d4", disk.Identity{Drive: disk.ID{4}, Num: 4})) })
			m.wantUndecided([]string{"d1.first", "d2", "d3", "d4"}, "[d1.first d4] and [d2 d3]")
			m.wantUndecided([]string{"d1", "d2", "d3", "d4"}, "[d1 d2 d3] and [d4]")
			m.want(allPaths, "open open open")
		},
		"from a copy of the store": func(m *machine) {
			copies := []string{"e1", "e2", "e3"}
			for i, path := range allPaths {
				m.copy(path, copies[i])
			}
			m.want(copies, "open open open")
			m.want(allPaths, "open open open")
			m.wantUndecided([]string{"d1", "d2", "e3"}, "[d1 d2] and [e3]")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { scenario(newGrownMachine(t)) })
		})
	}
}

func TestHealthyDrivesAreNoForks(t *testing.T) {
	for name, scenario := range map[string]func(*machine){
		"each runs without the others": func(m *machine) {
			for _, paths := range [][]string{{"d1"}, {"d2", "d3"}, {"d3", "d1"}, {"d2"}} {
				m.run(paths, overtake)
			}
		},
		"all are restored": func(m *machine) {
			for _, path := range allPaths {
				m.copy(path, path+".old")
			}
			m.run(allPaths, overtake)
			for _, path := range allPaths {
				m.copy(path+".old", path)
			}
		},
		"the previous release runs in between": func(m *machine) {
			m.runOldRelease(allPaths, overtake)
			m.run(allPaths[1:], nil)
			m.runOldRelease(allPaths[:2], overtake)
		},
		"a lineage is damaged": func(m *machine) {
			m.run(allPaths, func(s *node.Set) { m.check(s.Open()[0].SetJob(bg, "lineage", []byte("?"))) })
		},
		"the server becomes a cluster, which accepts a rollback": func(m *machine) {
			m.run(allPaths, func(s *node.Set) { m.check(s.SetNode(disk.NewID())) })
			m.copy("d1", "d1.old")
			m.run(allPaths, nil)
			m.copy("d1.old", "d1")
			m.want(allPaths[:2], "open open")
		},
		"a drive is readmitted without the others": func(m *machine) {
			m.copy("d1.first", "d1")
			m.run([]string{"d1", "missing"}, func(s *node.Set) {
				m.check(s.AssumeRollback(bg))
				s.StartSweeps(node.NoRetention)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newGrownMachine(t)
				scenario(m)
				m.want(allPaths, "open open open")
				m.want(allPaths, "open open open")
			})
		})
	}
}

// A process adds a drive while another is offline, and that drive then returns. At each sync of a
// database log, the power fails, or else that sync fails.
func TestNoFaultLooksLikeAFork(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(seed, 0))
		start := newMachine(t)
		start.copy("d1", "d1.first")
		start.run(allPaths, func(s *node.Set) { start.check(s.Adopt(bg, "d2", disk.Identity{Drive: disk.ID{2}, Num: 2})) })
		start.run([]string{"d1.first"}, overtake)
		everything := vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng}

		verify := func(fs *vfs.MemFS) {
			m := &machine{T: t, fs: fs}
			paths := slices.Clone(allPaths)
			m.run(paths, func(s *node.Set) {
				if len(s.Open()) < 2 || slices.ContainsFunc(s.Status(), func(p node.PathStatus) bool { return p.RolledBack }) {
					t.Fatalf("a healthy drive was rejected: %+v", s.Status())
				}
			})
			paths[0] = "d1.first"
			m.run(paths, func(s *node.Set) {
				if !s.Status()[0].Forked {
					t.Fatalf("a forked drive is in service: %+v", s.Status())
				}
			})
		}

		for failAt, steps := 0, 0; failAt <= steps; failAt++ {
			m := &machine{T: t, fs: start.fs.CrashClone(everything)}
			var mu sync.Mutex
			var crashes []*vfs.MemFS
			var isAttached atomic.Bool
			step := 0
			m.through = faultfs.Wrap(m.fs, func(c *faultfs.Call) error {
				if strings.HasPrefix(c.Path, "d2") && !isAttached.Load() {
					return syscall.ENOENT
				}
				if c.Op != faultfs.Sync || !strings.HasSuffix(c.Path, ".log") {
					return c.Do()
				}
				mu.Lock()
				defer mu.Unlock()
				step++
				if failAt == 0 {
					crashes = append(crashes, m.fs.CrashClone(vfs.CrashCloneCfg{}))
				} else if step == failAt {
					return syscall.EIO
				}
				return c.Do()
			})
			s, err := node.OpenSet(bg, allPaths, m.options())
			if err == nil {
				s.RaiseCeilings(bg, true)
				_ = s.Adopt(bg, "d3", disk.Identity{Drive: disk.ID{3}, Num: 3}) // The fault can fail it.
				isAttached.Store(true)
				s.Check()
				s.RaiseCeilings(bg, true)
				_ = s.Close(bg)
			}
			m.check(m.stopped)
			if failAt == 0 {
				steps = step
			}
			for _, fs := range append(crashes, m.fs) {
				verify(fs)
			}
		}
	})
}
