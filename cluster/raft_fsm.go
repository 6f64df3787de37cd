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
	control *Control
	voter   *voter

	// Only raft's FSM goroutine uses the following fields.
	state    *State
	applyErr error // set when an entry cannot be applied; no later entry is applied
}

// Apply implements raft.FSM.
func (f *fsm) Apply(entry *raft.Log) any {
	if f.applyErr != nil {
		return f.applyErr
	}
	if entry.Index <= f.state.Applied {
		return nil // The state that was loaded from a drive already includes this entry.
	}
	cmd, err := decodeSupported(entry.Data, f.control.config.unsupportedOp)
	if err != nil {
		f.applyErr = err
		f.control.stopParticipating(f.voter, entry.Index, err)
		return err
	}

	prev := f.state.Applied
	next, result := f.state.applyOnce(entry.Index, cmd)
	f.state = next
	f.control.publish(prev, entry.Data, next)
	return result
}

// decodeSupported decodes a command. For tests, it rejects unsupportedOp as an older build would.
func decodeSupported(raw []byte, unsupportedOp opCode) (*command, error) {
	cmd, err := decodeCommand(raw)
	if err == nil && unsupportedOp != 0 && cmd.op == unsupportedOp {
		err = errs.E("cluster.decode", errs.Unsupported, "the control plane command requires a newer version of Ostraka")
	}
	return cmd, err
}

// Snapshot returns the state, which is immutable. It fails once an entry could not be applied,
// because raft would otherwise truncate the log past that entry.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.applyErr != nil {
		return nil, f.applyErr
	}
	return fsmSnapshot{f.state}, nil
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
		f.applyErr = err
		f.control.stopParticipating(f.voter, 0, err)
		return err
	}
	if s.newerThan(f.state) {
		f.state = s
		f.control.publish(0, nil, s)
	}
	return nil
}

// stopParticipating removes this process from the control plane, because the process cannot apply a
// committed log entry. The local state stays at the previous entry. This is as safe as a node that
// is partitioned from the leader. The node resumes from that entry when it restarts with a build
// that supports the new one.
//
// raft calls this function, so it shuts down the Raft server in another goroutine.
func (c *Control) stopParticipating(v *voter, index uint64, err error) {
	subject := "a control plane log entry is damaged; this node"
	if errs.Is(err, errs.Unsupported) {
		subject = "a control plane log entry requires a newer version, so upgrade this node; the node"
	}
	message := subject + " has stopped participating in the control plane and cannot apply further changes"

	// Always use kind Unsupported, so that the rows of other local voters are not treated as
	// damaged.
	err = &errs.Error{Op: "cluster.apply", Kind: errs.Unsupported, Msg: message, Err: err}
	earlier := c.applyErr.Swap(&err)
	if earlier == nil {
		c.log.Error(message, "entry", index, "err", errs.Public(err))
	}

	v.transport.shutDown()
	c.tasks.Go(func() { c.stopVoter(v.num, v) })
}

// Behind normally returns nil. If this process has withdrawn from the control plane because it
// cannot apply a change, Behind returns the reason, of kind Unsupported. The local state then no
// longer changes. If a Conflict has stopped the process, the error is of kind Unavailable.
func (c *Control) Behind() error {
	if err := c.applyErr.Load(); err != nil {
		return *err
	}
	if c.isStoppedByConflict() {
		return errStoppedByConflict
	}
	return nil
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct{ state *State }

// Persist writes the state to sink.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	encode := s.state.encode
	if driveSink, ok := sink.(*snapshotSink); ok {
		// A drive stores the documents as separate rows, so that unchanged ones are not rewritten.
		encode = s.state.encodeBase
		driveSink.docs = &s.state.documents
	}
	if _, err := io.Copy(sink, bytes.NewReader(encode())); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release does nothing, because the state is immutable.
func (fsmSnapshot) Release() {}
