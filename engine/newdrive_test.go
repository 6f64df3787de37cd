package engine

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

const newPath = "/new"

// replacingNode is a standalone server with three drives, and an empty directory at newPath.
type replacingNode struct {
	*clustertest.Table
	t        *testing.T
	fs       vfs.FS
	set      *node.Set
	replacer *Replacer
	// If not nil, outdated is the local state until the next Refresh.
	outdated   Members
	refreshErr error
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newReplacingNode(t *testing.T) *replacingNode {
	n := &replacingNode{t: t, fs: vfs.NewMem()}
	paths := []string{"/d1", "/d2", "/d3"}
	for _, path := range append(paths, newPath) {
		n.check(n.fs.MkdirAll(path, 0o700))
	}
	n.open(paths...)
	n.check(n.set.MarkFormed(t.Context()))
	var drives []placement.Drive
	for _, d := range n.set.Open() {
		drives = append(drives, placement.Drive{Num: d.Num(), ID: d.Identity().Drive})
	}
	n.Table = clustertest.New(must(placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 1}, 2)))
	t.Cleanup(func() { n.check(n.set.Close(context.Background())) })
	n.restart(func() {})
	return n
}

func (n *replacingNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *replacingNode) open(paths ...string) {
	n.set = must(node.OpenSet(n.t.Context(), paths, node.Options{FS: n.fs, WatchEvery: -1, Disk: disk.Options{MemTableSize: 512 << 10}}))
}

// restart stops the process, calls whileStopped, and starts a new process.
func (n *replacingNode) restart(whileStopped func()) {
	n.check(n.set.Close(n.t.Context()))
	whileStopped()
	n.open("/d1", "/d2", "/d3", newPath)
	n.set.SetRetired(n.Retired)
	n.replacer = NewReplacer(ReplacerConfig{Drives: n.set, Now: n.state, Control: n, Lost: func(uint16) {}, Prepared: func() {},
		Explain: errs.Public, Logger: slog.New(slog.DiscardHandler)})
}

func (n *replacingNode) state() Members {
	if n.outdated != nil {
		return n.outdated
	}
	return n.Table
}

func (n *replacingNode) Refresh(context.Context) error {
	if n.refreshErr == nil {
		n.outdated = nil
	}
	return n.refreshErr
}

func (n *replacingNode) begin(old uint16) cluster.Replacement {
	return must(n.BeginReplace(n.t.Context(), old, placement.Drive{ID: disk.NewID()}, newPath))
}

// join makes the new drive of r a member of one partition.
func (n *replacingNode) join(r cluster.Replacement) {
	n.check(n.PublishSwap(n.t.Context(), r.ID, must(n.TakeOver(n.t.Context(), r.ID)), []uint32{0}))
}

func (n *replacingNode) unmount() {
	n.check(n.fs.Rename(newPath, "/unmounted"))
	n.check(n.fs.MkdirAll(newPath, 0o700))
}

func (n *replacingNode) isFormatted() bool { return disk.Inspect(n.fs, newPath).Status != disk.Empty }

func TestNewDriveIsFormattedAfterARestartOnlyIfItNeverServed(t *testing.T) {
	cases := []struct {
		name      string
		before    func(n *replacingNode)
		formatted bool
	}{
		{"the replacement has only started", func(n *replacingNode) { n.begin(1) }, true},
		{"the drive was formatted", func(n *replacingNode) {
			n.begin(1)
			n.replacer.Prepare(n.t.Context())
		}, false},
		{"the drive is a member", func(n *replacingNode) { n.join(n.begin(1)) }, false},
		{"a chained replacement has only started", func(n *replacingNode) {
			first := n.begin(1)
			n.join(first)
			n.begin(first.New)
		}, true},
		{"only the inherited replacement has used the drive", func(n *replacingNode) {
			first := n.begin(1)
			n.begin(first.New)
			n.join(first)
		}, false},
		{"the local state is outdated", func(n *replacingNode) {
			r := n.begin(1)
			n.outdated = &members{l: n.Layout(), list: []cluster.Replacement{r}}
			n.join(r)
		}, false},
		{"the control plane has no leader", func(n *replacingNode) {
			n.begin(1)
			n.refreshErr = errs.E("test", errs.Unavailable, "no leader")
		}, false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			n := newReplacingNode(t)
			c.before(n)
			n.restart(n.unmount)
			n.replacer.Prepare(t.Context())
			if got := n.isFormatted(); got != c.formatted {
				t.Errorf("formatted: %v, want %v", got, c.formatted)
			}
			for _, r := range n.Replacements() {
				if problem := n.replacer.Problem(r.ID); (problem == "") != c.formatted {
					t.Errorf("replacement %d has the problem %q", r.ID, problem)
				}
			}
		})
	}
}

func TestReplacementContinuesWhenItsDiskIsMountedAgain(t *testing.T) {
	for _, path := range []string{newPath, "/d1"} {
		t.Run(fmt.Sprint("at ", path[1:]), func(t *testing.T) {
			n := newReplacingNode(t)
			r := n.begin(1)
			n.replacer.Prepare(t.Context())
			n.restart(n.unmount)
			n.replacer.Prepare(t.Context())
			if problem := n.replacer.Problem(r.ID); !strings.Contains(problem, "mount its disk") || len(n.replacer.Ready()) > 0 {
				t.Fatalf("without the disk: problem %q, ready %v", problem, n.replacer.Ready())
			}
			if status := n.set.Status()[3]; status.Num != r.New {
				t.Errorf("the empty directory is attributed to drive %d, want %d", status.Num, r.New)
			}
			n.restart(func() {
				n.check(n.fs.RemoveAll(path))
				n.check(n.fs.Rename("/unmounted", path))
			})
			n.replacer.Prepare(t.Context())
			if _, open := n.set.Local(r.New); !open || len(n.replacer.Ready()) != 1 || n.isFormatted() != (path == newPath) {
				t.Errorf("with the disk: open %v, problem %q, formatted %v", open, n.replacer.Problem(r.ID), n.isFormatted())
			}
		})
	}
}

func TestFormattingAfterARestartSupersedesEarlierMovers(t *testing.T) {
	n := newReplacingNode(t)
	first := n.begin(1)
	n.begin(first.New)
	term := must(n.TakeOver(t.Context(), first.ID))
	n.replacer.Prepare(t.Context())
	if err := n.PublishSwap(t.Context(), first.ID, term, []uint32{0}); !n.isFormatted() || !errs.Is(err, errs.Stale) {
		t.Errorf("formatted: %v; a delayed publication returned %v, want Stale", n.isFormatted(), err)
	}
}

// A mover can finish a blocked partition before the drive has been formatted for the first time.
func TestProcessThatGeneratedAnIDFormatsItExactlyOnce(t *testing.T) {
	n := newReplacingNode(t)
	r := n.begin(1)
	n.replacer.Expect(r.NewID)
	n.join(r)
	n.replacer.Prepare(t.Context())
	if !n.isFormatted() {
		t.Fatalf("the drive was not formatted: %s", n.replacer.Problem(r.ID))
	}
	n.unmount()
	n.set.Check()
	if err := n.replacer.openNewDrive(t.Context(), r); err == nil || n.isFormatted() {
		t.Errorf("the drive was formatted again; the error is %v", err)
	}
}

func TestDriveThatReportedACeilingIsNotFormatted(t *testing.T) {
	n := newReplacingNode(t)
	r := n.begin(1)
	n.set.SetCeilings(func(num uint16) uint64 {
		if num == r.New {
			return 1
		}
		return 0
	})
	n.replacer.Prepare(t.Context())
	if n.isFormatted() {
		t.Error("the drive was formatted")
	}
}
