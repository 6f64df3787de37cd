package metadata

import (
	"bytes"
	"context"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// Pin makes this drive's shard of a chunk durable and protects the shard from deletion. Prepare
// does the same for the shard that it persists. Pin is for all other data that a record will
// reference: later chunks, and additional data.
func (a *Acceptor) Pin(ctx context.Context, m *PinRequest) (*PinReply, error) {
	const op = "metadata.Pin"
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: a request to protect a shard from deletion has an invalid sequence number")
	}
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}

	name := pinName(m.Data, m.Chunk)
	st := a.pinStripe(name)
	deletions := st.deletionCount()
	if err := a.shards.PersistChunk(ctx, m.Data, m.Chunk); err != nil {
		if errs.Is(err, errs.NotFound) {
			return &PinReply{}, nil
		}
		return nil, errs.Wrap(op, err)
	}
	if err := a.ensureCeiling(m.Ballot.Counter); err != nil {
		return nil, errs.Wrap(op, err)
	}

	st.mu.Lock()
	defer st.mu.Unlock()
	if st.deletions != deletions { // The shard may have been deleted since it was persisted.
		have, err := a.shards.Have(ctx, m.Data, m.Chunk)
		if err != nil || !have {
			return &PinReply{}, errs.Wrap(op, err)
		}
	}
	if st.promises.of(name).Less(m.Ballot) {
		st.promises.raise(name, m.Ballot)
	}
	return &PinReply{Have: true}, nil
}

// MayDelete deletes this drive's shard of one chunk of the data id, if that is safe. It performs
// the deletion by calling the remove function. Deletion is safe if both conditions hold:
//
//   - No local row references the data.
//   - No promise or pin has a ballot above the argument guard. Such a promise or pin could belong
//     to a write that is about to reference the data.
//
// As guard, pass the ballot of the round that found no reference to the data, or the Guard of a
// GarbageRow.
//
// MayDelete reports whether it called the remove function, and returns that function's error. The
// register is locked during the call.
func (a *Acceptor) MayDelete(addr Address, id erasure.DataID, chunk uint32, guard Ballot, remove func() error) (bool, error) {
	const op = "metadata.MayDelete"
	if err := addr.Check(); err != nil {
		return false, err
	}

	head := headKey(&addr)
	st := a.stripeOf(&addr)
	st.mu.Lock()
	defer st.mu.Unlock()
	row, err := a.rowOf(st, head)
	if err != nil {
		return false, errs.Wrap(op, err)
	}
	referenced, err := a.references(&addr, row, id)
	if err != nil || referenced {
		return false, errs.Wrap(op, err)
	}

	// Chunk 0 is persisted by Prepare, so the register's own ballots protect it.
	if chunk == 0 && !a.mut.noGuard {
		hasNewerPromise := guard.Less(st.promises.of(string(head)))
		hasNewerRow := row != nil && (guard.Less(row.Ballot) || isVoid(row.Ballot))
		if hasNewerPromise || hasNewerRow {
			return false, nil
		}
	}

	// Chunk 0 can have a pin too, if the consensus round does not persist that chunk.
	name := pinName(id, chunk)
	pin := a.pinStripe(name)
	pin.mu.Lock()
	defer pin.mu.Unlock()
	if guard.Less(pin.promises.of(name)) {
		return false, nil
	}

	pin.deletions++
	st.deletions++
	return true, remove()
}

// Names reports whether a local row of the register, decided or not, references id.
func (a *Acceptor) Names(addr Address, id erasure.DataID) (bool, error) {
	if err := addr.Check(); err != nil {
		return false, err
	}
	head := headKey(&addr)
	st := a.stripeOf(&addr)
	st.mu.RLock()
	defer st.mu.RUnlock()
	row, err := a.rowOf(st, head)
	if err != nil {
		return false, err
	}
	return a.references(&addr, row, id)
}

// references reports whether row, its undo record or a version row references id.
func (a *Acceptor) references(addr *Address, row *Row, id erasure.DataID) (found bool, err error) {
	if row == nil {
		return false, nil
	}
	check := func(d DeadData) { found = found || d.Data.ID == id }
	found = stateReferences(addr.Kind, &row.State, id)
	if u := row.Undo; u != nil {
		if u.Row != nil && stateReferences(addr.Kind, &u.Row.State, id) {
			found = true
		}
		for i := range u.Put {
			eachReference(&u.Put[i], check)
		}
	}
	if found || row.State.Older == 0 {
		return found, nil
	}

	lower, upper := versionSpan(addr, ^uint64(0))
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return false, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		// IDs are random, so a byte search suffices. A false match only retains the shard.
		if bytes.Contains(it.Value(), id[:]) {
			return true, nil
		}
	}
	return false, it.Err()
}
