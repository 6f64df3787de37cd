package cluster

import (
	"bytes"
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// fsm is the state machine of one voter.
type fsm struct {
	k *Control
	v *voter
	// Used by raft's FSM goroutine only:
	s    *State
	stop error // set when an entry cannot be applied; no later entry is applied
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	if f.stop != nil {
		return f.stop
	}
	if l.Index <= f.s.Applied {
		return nil // The state that was loaded from a drive already includes this entry.
	}
	c, err := decodeSupported(l.Data, f.k.c.unknown)
	if err != nil {
		f.stop = err
		f.k.withdraw(f.v, l.Index, err)
		return err
	}

	prev := f.s.Applied
	next, result := f.s.applyOnce(l.Index, c)
	f.s = next
	f.k.publish(prev, l.Data, next)
	return result
}

// decodeSupported decodes a command. unknown is Config.unknown.
func decodeSupported(raw []byte, unknown opCode) (*command, error) {
	c, err := decodeCommand(raw)
	if err == nil && unknown != 0 && c.op == unknown {
		err = errs.E("cluster.decode", errs.Unsupported, "the control plane command requires a newer version of Ostraka")
	}
	return c, err
}

// Snapshot returns the state, which is immutable. It fails once an entry could not be applied,
// because raft would otherwise truncate the log past that entry.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.stop != nil {
		return nil, f.stop
	}
	return fsmSnapshot{f.s}, nil
}

// Restore implements raft.FSM. It replaces the state with a snapshot, if that is newer.
func (f *fsm) Restore(r io.ReadCloser) error {
	b, err := io.ReadAll(r)
	err = errors.Join(err, r.Close())
	if err != nil {
		return err
	}
	s, err := decodeState(b)
	if err != nil {
		f.stop = err
		f.k.withdraw(f.v, 0, err)
		return err
	}
	if s.newerThan(f.s) {
		f.s = s
		f.k.publish(0, nil, s)
	}
	return nil
}

// withdraw withdraws this process from the control plane, because the process cannot apply a
// committed log entry. The local state stays at the previous entry. This is as safe as a node that
// is partitioned from the leader. The node resumes from that entry when it restarts with a build
// that supports the new one.
//
// withdraw is called from within raft, so it shuts down the Raft server in another goroutine.
func (k *Control) withdraw(v *voter, index uint64, err error) {
	subject := "a control plane log entry is damaged; this node"
	if errs.Is(err, errs.Unsupported) {
		subject = "a control plane log entry requires a newer version, so upgrade this node; the node"
	}
	message := subject + " has stopped participating in the control plane and cannot apply further changes"

	// Always use kind Unsupported, so that the rows of other local voters are not treated as
	// damaged.
	err = &errs.Error{Op: "cluster.apply", Kind: errs.Unsupported, Msg: message, Err: err}
	earlier := k.applyErr.Swap(&err)
	if earlier == nil {
		k.log.Error(message, "entry", index, "err", errs.Public(err))
	}

	v.trans.cut()
	k.tasks.Go(func() { k.stopVoter(v.num, v) })
}

// Behind normally returns nil. If this process has withdrawn from the control plane because it
// cannot apply a change, Behind returns the reason, of kind Unsupported. The local state then no
// longer changes.
func (k *Control) Behind() error {
	if err := k.applyErr.Load(); err != nil {
		return *err
	}
	return nil
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct{ s *State }

// Persist writes the state to sink.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	body := s.s.encode
	if own, ok := sink.(*snapshotSink); ok {
		// A drive stores the documents as separate rows, so that unchanged ones are not rewritten.
		body = s.s.encodeBase
		own.docs = &s.s.documents
	}
	if _, err := io.Copy(sink, bytes.NewReader(body())); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release does nothing, because the state is immutable.
func (fsmSnapshot) Release() {}
