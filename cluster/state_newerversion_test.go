package cluster

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// runOld starts the process as an older build that does not support the given command.
func (p *process) runOld(t *testing.T, unknown opCode) {
	t.Helper()
	p.unknown = unknown
	p.run(t)
}

// A node that runs an older build receives a command that it does not support, either from its log
// after a restart or while it is running. It must stop instead of skipping the command. Otherwise
// its state would diverge permanently, and it would store that state and might serve it as leader.
func TestOlderBuildStopsBeforeAnUnsupportedCommand(t *testing.T) {
	for _, c := range []struct {
		name   string
		drives bool // if false, the node is a gateway, which keeps its state in memory
	}{{"a voter", true}, {"a gateway", false}} {
		synctest.Test(t, func(t *testing.T) {
			f, list := testCluster(t, "a", "b", "c")
			defer func() { stopAll(list) }()
			old := list[2]
			if !c.drives {
				old = join(t, f, 9, "", 0)
				list = append(list, old)
				settled(t)
			}
			old.stop()
			if !c.drives {
				// A gateway must be running already; if started later, it would fetch the resulting
				// state.
				old.runOld(t, opSetSettings)
				settled(t)
			}
			if err := list[0].SetSettings(t.Context(), Settings{HealPaused: true}); err != nil {
				t.Fatal(err)
			}
			if _, err := list[0].CreateBucket(t.Context(), bucket.Bucket{Name: "after"}); err != nil {
				t.Fatal(err)
			}
			at := list[0].State().Applied
			before := uint64(0)
			for _, kv := range old.kvs {
				s, err := readCopy(kv)
				if err != nil {
					t.Fatal(err)
				}
				before = s.Applied
			}
			if c.drives {
				old.runOld(t, opSetSettings)
			}
			settled(t)
			if err := old.Behind(); !errs.Is(err, errs.Unsupported) {
				t.Errorf("%s continues: %v", c.name, err)
			}
			if s := old.State(); s.Applied >= at || s.Applied < before {
				t.Errorf("%s has applied %d, the others %d, and it had %d", c.name, s.Applied, at, before)
			}
			if _, ok := old.State().Bucket("after"); ok {
				t.Errorf("%s has applied a later change", c.name)
			}
			if old.hasServer() {
				t.Errorf("%s still has a raft server", c.name)
			}
			old.stop()
			old.runOld(t, 0) // Restart the node with the new build.
			settled(t)
			settled(t)
			if a, b := old.State(), list[0].State(); !bytes.Equal(a.encode(), b.encode()) || a.Applied < at {
				t.Errorf("after the upgrade %s has the state of %d, the others of %d", c.name, a.Applied, b.Applied)
			}
		})
	}
}

// If a newer build wrote the state copy on a drive, an older build must neither use the part that
// it understands nor overwrite the copy.
func TestOlderBuildDoesNotStartFromANewerCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "a", "b")
		defer stopAll(list)
		old := list[1]
		old.stop()
		for num, kv := range old.kvs {
			s, err := readCopy(kv)
			if err != nil {
				t.Fatal(err)
			}
			next := *s
			next.Applied++
			w := copyWriter{kv: kv, writtenIndex: s.Applied}
			if err := w.write([]copyUpdate{{prevIndex: s.Applied, raw: fields.AppendUint(nil, 1, 200), state: &next}}); err != nil {
				t.Fatal(err)
			}
			if _, err := Open(t.Context(), Config{Drives: []DriveStore{{num, kv}}}); !errs.Is(err, errs.Unsupported) {
				t.Errorf("got %v, want Unsupported", err)
			}
		}
	})
}

func TestLeaderRejectsAnUnsupportedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "a", "b", "c")
		defer stopAll(list)
		for _, p := range list {
			c := command{op: 200, changeID: changeID{1}}
			var r reply
			if p.handleChange(t.Context(), c.encode(), &r); p.localLeader() != nil && !errs.Is(r.err, errs.Unsupported) {
				t.Errorf("got %v, want Unsupported", r.err)
			}
		}
		if _, err := list[0].CreateBucket(t.Context(), bucket.Bucket{Name: "after"}); err != nil {
			t.Fatal(err)
		}
	})
}
