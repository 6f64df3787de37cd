package metadata

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// Prepare handles the first phase of a consensus round. It makes the shard specified in m durable,
// if there is one, and then promises m's ballot unless the drive has seen an equal or higher
// ballot.
func (a *Acceptor) Prepare(ctx context.Context, m *PrepareRequest) (*PrepareReply, error) {
	const op = "metadata.Prepare"
	if err := m.Address.Check(); err != nil {
		return nil, err
	}
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: a metadata request has an invalid sequence number")
	}

	st := a.stripeOf(&m.Address)
	reply := new(PrepareReply)
	// Persisting can be slow, so it runs outside the locks. To detect whether the shard is deleted
	// before the promise is made, remember the stripe's deletion count and compare it later.
	var deletions uint64
	if m.Persist != nil {
		if err := a.admit(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, err
		}
		deletions = st.deletionCount()
		if err := a.shards.Persist(ctx, m.Address, m.Persist); err != nil {
			reply.PersistKind = uint8(cmp.Or(errs.KindOf(err), errs.Drive))
		} else {
			reply.Have = true
		}
	}
	if m.Room { // The data follows with the Accept, so only check for free space.
		if err := a.shards.Room(); err != nil {
			reply.PersistKind = uint8(errs.KindOf(err))
		} else {
			reply.Have = true
		}
	}

	// Check membership before raising the promise ceiling (the durable upper bound on promised
	// ballots). The rollback check recognizes a drive that was restored from an older copy by its
	// lower ceiling. The ceiling must therefore not change before the drive starts serving, for
	// example while that check runs.
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}
	if m.Grows { // The change frees no space, so a nearly full drive rejects it.
		if err := a.shards.RowRoom(); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	if err := a.ensureCeiling(m.Ballot.Counter); err != nil {
		return nil, errs.Wrap(op, err)
	}
	return a.promiseBallot(ctx, st, m, reply, deletions)
}

// promiseBallot is the part of Prepare that runs under the locks. It completes and returns the
// reply. The argument deletions is the stripe's deletion count from before the shard was persisted.
func (a *Acceptor) promiseBallot(
	ctx context.Context, st *stripe, m *PrepareRequest, reply *PrepareReply, deletions uint64,
) (*PrepareReply, error) {
	const op = "metadata.Prepare"
	head := headKey(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}
	if err := a.checkFence(op, &m.Header, m.Address.Bucket); err != nil {
		return nil, err
	}

	row, err := a.rowOf(st, head)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.cacheRow(head, row)
	state := a.localStateOf(st, head, row, m.Partition)
	if threshold := state.threshold(); !threshold.Less(m.Ballot) {
		reply.Hint = threshold
		return reply, nil
	}

	mayBeDeleted := reply.Have && m.Persist != nil && st.deletions != deletions
	if mayBeDeleted {
		if reply.Have, err = a.shards.Have(ctx, m.Persist.Data.ID, 0); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if !reply.Have {
			reply.PersistKind = uint8(errs.NotFound)
		}
	}
	if reply.Versions, err = a.queryVersions(&m.Address, row, &m.Query); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if m.Orphan != (erasure.DataID{}) {
		if reply.Names, err = a.references(&m.Address, row, m.Orphan); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}

	st.promises.raise(string(head), m.Ballot)
	st.highest = record.MaxBallot(st.highest, m.Ballot)
	reply.Promised = true
	reply.Row = record.Bare(row)
	reply.Floor = record.MaxBallot(state.floor, state.epochFloor)
	return reply, nil
}

// admit runs the membership and fence checks of Prepare early, before data is persisted.
func (a *Acceptor) admit(op string, h *Header, bucket uint64) error {
	if err := a.checkMembership(op, h); err != nil {
		return err
	}
	a.fence.RLock()
	defer a.fence.RUnlock()
	return a.checkFence(op, h, bucket)
}
