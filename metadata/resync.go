package metadata

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/placement"
)

// Resync copies a register's chosen state and version rows to the given members. The argument
// positions holds indexes into g.Drives; nil selects all members. This is how a drive that replied
// Behind is repaired. The error is Unavailable if a requested drive could not be updated.
//
// Resync also removes the register's unsettled marks, which remind the drives to check a write. It
// does not check the data that the register references. The caller is therefore responsible for
// repairing missing shards.
func (c *Client) Resync(ctx context.Context, g placement.Group, a Address, positions []int) error {
	return c.resync(ctx, g, a, positions, nil)
}

// ResyncVerified is like Resync, for a caller that has verified the shards of one state. The
// argument state is the ID of that state.
//
// The unsettled marks, which remind the drives to check a write, are removed only if the register
// is still in that state. The mark of a concurrent write stays, because it may be the only record
// of a missing shard. If the ID is the zero ballot, no marks are removed.
func (c *Client) ResyncVerified(ctx context.Context, g placement.Group, a Address, positions []int, state Ballot) error {
	return c.resync(ctx, g, a, positions, &state)
}

// ErrResyncRaced means that concurrent writes kept Resync from updating the members.
var ErrResyncRaced = errs.E("metadata.Resync", errs.Unavailable,
	"failed to synchronize a metadata record between drives: the record changed during every attempt")

// resync implements Resync and ResyncVerified. If verified is nil, any state counts as verified.
func (c *Client) resync(ctx context.Context, g placement.Group, a Address, positions []int, verified *Ballot) error {
	const op = "metadata.Resync"
	if err := a.Check(); err != nil {
		return err
	}
	if err := c.enter(op); err != nil {
		return err
	}
	defer c.work.Done()

	lock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return err
	}
	defer lock.unlock()
	if positions == nil {
		for pos := range g.Drives {
			positions = append(positions, pos)
		}
	}

	needsNewBallot := false
	for range 3 {
		r := c.newQuorumRead(ctx, &g, &a, &ReadOptions{})
		r.queryAll = true
		err := r.collect(ctx)
		r.cancel()
		if err != nil {
			return err
		}

		// A doubtful row is harmless here. A member that has dropped its tombstone rejects it.
		if !r.top.chosen || needsNewBallot {
			// Use the highest bucket epoch to bypass the fence of a bucket deletion. That is safe,
			// because a repair proposes nothing new.
			if _, err := c.resolve(ctx, &g, &a, &ReadOptions{BucketEpoch: ^uint64(0)}, r.top.highest); err != nil {
				return err
			}
			needsNewBallot = false
			continue
		}
		if r.top.row == nil {
			return nil
		}

		settles := verified == nil || *verified == r.top.row.State.ID
		needsNewBallot, err = c.installChosen(ctx, &g, &a, r, positions, settles)
		if err != nil || !needsNewBallot {
			return errs.Wrap(op, err)
		}
	}
	return ErrResyncRaced
}

// installChosen writes the chosen state that the read r found to the members with the given
// indexes. If the argument settles is true and all members then have the state, it also notifies
// the members that the write needs no further check.
//
// The result needsNewBallot is true if a drive rejected the state because its ballot is too old.
// The state must then be accepted again under a newer ballot.
func (c *Client) installChosen(
	ctx context.Context, g *placement.Group, a *Address, r *quorumRead, positions []int, settles bool,
) (needsNewBallot bool, err error) {
	const op = "metadata.Resync"
	m := InstallRequest{Address: *a, Row: *r.top.row}
	m.Row.Decided = true
	m.Row.Undo = nil

	upToDate := make([]bool, len(g.Drives)) // by member index
	for pos, reply := range r.replies {
		upToDate[pos] = reply != nil && reply.Row != nil && reply.Row.Ballot == m.Row.Ballot
	}
	isBehind := func(pos int) bool { return !upToDate[pos] }

	// A member that is behind may need the version rows too.
	if m.Row.State.Older > 0 && slices.ContainsFunc(positions, isBehind) {
		hasState := make([]bool, len(g.Drives))
		for _, pos := range r.top.holders {
			hasState[pos] = true
		}
		m.Full, _, err = c.fullState(ctx, g, a, &m.Row.State, hasState, false)
		switch {
		case errs.Is(err, errs.Stale):
			return true, nil
		case err != nil:
			return false, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "failed to read the versions that a drive is missing", Err: err}
		}
		m.Whole = true
	}

	for pos, drive := range g.Drives {
		if upToDate[pos] || !slices.Contains(positions, pos) {
			continue
		}
		switch err := c.install(ctx, g, pos, m); {
		case err == nil:
			upToDate[pos] = true
		case errs.Is(err, errs.Conflict):
			needsNewBallot = true
		default:
			c.Logger.Debug("failed to update a drive's copy of a metadata record", "drive", drive, "err", err)
		}
	}
	if needsNewBallot {
		return true, nil
	}

	settled := settles && !slices.Contains(upToDate, false)
	for pos, drive := range g.Drives {
		if upToDate[pos] {
			h := Header{Drive: drive, Partition: g.Partition, Epoch: g.Epoch}
			c.decider(drive).add(Decision{Header: h, Address: *a, Ballot: m.Row.Ballot, Settled: settled})
		}
	}
	if slices.ContainsFunc(positions, isBehind) {
		return false, errs.E(op, errs.Unavailable, "failed to update a drive's copy of a metadata record")
	}
	return false, nil
}

// install sends m to the member with index pos.
func (c *Client) install(ctx context.Context, g *placement.Group, pos int, m InstallRequest) error {
	replica, ok := c.Replicas.Replica(g.Drives[pos])
	if !ok {
		return errOffline
	}
	m.Header = c.header(ctx, g, pos, 0)

	timeout := c.CallTimeout
	if len(m.Full) > maxPage {
		timeout = c.PersistTimeout
	}
	ctx, cancel := stall.WithTimeout(ctx, timeout)
	defer cancel()
	return replica.Install(ctx, &m)
}
