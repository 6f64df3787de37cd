package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file decides and stores an Accept. Two kinds of locks order it: a.fence excludes the fencing
// of a bucket, and the register's lock stripe (see stripe) excludes its other requests.
//
// Here and in the other acceptor files, a.mut holds faults that tests inject. All of its fields are
// false in production.
// Accept handles the second phase of a consensus round. In one synced batch, it writes the head
// row, the version rows and an unsettled mark. The mark records that other members may still be
// missing this write.
func (a *Acceptor) Accept(_ context.Context, m *AcceptRequest) (*AcceptReply, error) {
	if err := checkAccept(m); err != nil {
		return nil, err
	}

	st := a.stripeOf(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	return a.accept(st, m, true)
}

// checkAccept validates the address and the ballots of an Accept request.
func checkAccept(m *AcceptRequest) error {
	if err := m.Address.Check(); err != nil {
		return err
	}
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter || m.State.ID.IsZero() || m.Ballot.Less(m.State.ID) {
		return errs.E("metadata.Accept", errs.Invalid, "internal error: a metadata write has an invalid sequence number")
	}
	return nil
}

// accept applies an Accept request that has already been validated. The caller holds a.fence and
// st's lock. If sync is false, the caller must sync the database before it releases these locks or
// sends the reply.
func (a *Acceptor) accept(st *stripe, m *AcceptRequest, sync bool) (*AcceptReply, error) {
	const op = "metadata.Accept"
	head := headKey(&m.Address)
	row, err := a.rowOf(st, head)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}

	if err := a.checkMembership(op, &m.Header); err != nil {
		// The request's epoch has ended if a membership change has stopped (wedged) it on this
		// drive, or has published a later one. Otherwise the drive may still enter that epoch.
		published, _ := a.epoch(m.Partition)
		hasEnded := a.epochRow(m.Partition).wedged >= m.Epoch || published > m.Epoch
		return nil, a.lateAcceptError(op, m, row, hasEnded, err)
	}
	if !a.mut.noFenceAccept {
		if err := a.checkFence(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, a.lateAcceptError(op, m, row, true, err)
		}
	}

	state := a.localStateOf(st, head, row, m.Partition)
	if a.mut.lastWriteWins {
		state.promise = Ballot{}
	}
	decision, method := evaluateAccept(&state, m.Ballot, &m.State, m.Whole)
	if a.mut.blindDelta && decision == verdictBehind {
		decision = verdictApply
		method = applyDelta
	}
	switch decision {
	case verdictReject:
		return &AcceptReply{Hint: state.threshold()}, nil
	case verdictDuplicate:
		return &AcceptReply{Accepted: true}, nil
	case verdictBehind: // The drive lacks the previous state, so the proposer must send all rows.
		return &AcceptReply{Behind: true}, nil
	}
	if a.needsBody(method, &m.State, m.Body, m.Whole) {
		return &AcceptReply{Behind: true}, nil
	}

	if err := a.writeAccepted(st, m, head, row, method, sync); err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.highest = record.MaxBallot(st.highest, m.Ballot)
	st.promises.forget(string(head), m.Ballot)
	return &AcceptReply{Accepted: true}, nil
}

// writeAccepted stores the state of m in one batch, together with its inline copy and its unsettled
// mark. The arguments head and row are the key and the old value of the head row.
func (a *Acceptor) writeAccepted(st *stripe, m *AcceptRequest, head []byte, row *Row, method applyMethod, sync bool) error {
	b := Batch{Ops: make([]Op, 0, 5)} // inline data, head row, unsettled mark, digest, usage
	next, usage, err := a.replaceState(&b, &m.Address, row, m.Ballot, &m.State, method, m.Full)
	if err != nil {
		return err
	}
	if err := a.putBody(&b, &m.Address, method, &m.State, m.Body); err != nil {
		return err
	}
	b.Set(head, encodeRow(head, next))

	mark := unsettledMark{ballot: m.Ballot, partition: m.Partition, since: a.now().UnixNano()}
	if keepsData(m.Address.Kind, row, &next.State) {
		// The new state still references data of the old row. That data may have missing shards
		// that have not been reported yet. The old row's unsettled mark is the reminder to check
		// those shards, so copy its entries into the new mark.
		if mark.inherited, err = a.inheritedMarks(&m.Address); err != nil {
			return err
		}
	}
	mark.put(&b, &m.Address)

	if err := a.writeRow(st, &m.Address, head, row, next, usage, &b, sync); err != nil {
		return err
	}
	// The mark covers only this Accept, unless it has inherited entries; see hasOwnMarkOnly.
	st.markIsOwn = len(mark.inherited) == 0
	return nil
}

// lateAcceptError returns the error for an Accept that arrived too late. The argument permanent is
// true if the drive will reject the message forever, and stale is the reason for the rejection.
//
// The error is errs.Stale only if the drive has not applied the Accept and never will. A writer
// that gets errs.Stale from all members can therefore report that nothing changed.
//
// Otherwise the error is errs.Unknown. The drive may have applied a duplicate of the message
// earlier. If the rejection is not permanent, the drive may also apply a duplicate later.
func (a *Acceptor) lateAcceptError(op string, m *AcceptRequest, row *Row, permanent bool, stale error) error {
	// A row or a dropped tombstone at m's ballot or later may have replaced the row that m wrote. A
	// void ballot (see asVoid) cannot be compared with m's, so it proves nothing.
	rowIsOlder := row == nil || !isVoid(row.Ballot) && row.Ballot.Less(m.Ballot)
	neverApplied := permanent && a.droppedBallot(m.Partition).Less(m.Ballot) && rowIsOlder
	if neverApplied || a.mut.hastyRefusal {
		return stale
	}
	return errs.As(op, errs.Unknown, stale)
}
