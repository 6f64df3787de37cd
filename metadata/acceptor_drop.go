package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// Drop removes a decided tombstone. In the same batch, it raises the partition's floor to the
// tombstone's ballot. The floor is a lower bound for ballots, so it rejects older writes in place
// of the tombstone. Drop may be called only if all n members hold the tombstone as decided.
//
// The batch is normally not synced. After a power failure, the tombstone and the old floor may
// reappear. That is harmless: the member then looks like one that the drop has not reached yet.
//
// A member that has no tombstone row is different. Only its floor rejects older writes, and an
// unsynced batch may have written that floor. Drop therefore syncs on such a member. The caller
// must call Drop on such members first.
func (a *Acceptor) Drop(_ context.Context, m *DropRequest) error {
	const op = "metadata.Drop"
	if err := m.Address.Check(); err != nil {
		return err
	}
	missed, err := a.drop(m)
	if err == nil && missed {
		err = a.kv.Apply(new(Batch), true)
	}
	return errs.Wrap(op, err)
}

// drop is Drop without the sync. The result missed is true if the row did not exist.
func (a *Acceptor) drop(m *DropRequest) (missed bool, err error) {
	head := headKey(&m.Address)
	st := a.stripeOf(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.checkMembership("metadata.Drop", &m.Header); err != nil {
		return false, err
	}
	row, err := a.rowOf(st, head)
	if err != nil {
		return false, err
	}
	switch {
	case row != nil && row.Ballot.Less(m.Ballot):
		// This member had no tombstone row and relied on its ballot floor to reject older writes. A
		// power failure then reverted the floor, and a delayed older write was accepted. Fail,
		// because the other members must keep their tombstones.
		return false, errs.E("metadata.Drop", errs.Conflict, "cannot remove a deleted key's tombstone: this drive still has older metadata for the key")
	case row != nil && !canDrop(row, m.Ballot):
		return false, nil
	}
	a.floorMu.Lock()
	defer a.floorMu.Unlock()
	raise := a.floors[m.Partition].Less(m.Ballot) && !a.mut.keepFloor
	if row == nil && !raise {
		return true, nil
	}
	var b Batch
	b.Delete(head)
	b.Delete(addressKey(nsUnsettled, &m.Address))
	if raise {
		key := floorKey(m.Partition)
		b.Set(key, withSum(key, record.AppendBallot([]byte{rowFormat}, m.Ballot)))
	}
	if err := a.writeRow(st, &m.Address, head, row, nil, nil, &b, false); err != nil {
		// a tombstone has no usage
		return false, err
	}
	if raise {
		a.floors[m.Partition] = m.Ballot
	}
	return row == nil, nil
}

// ReadMany implements ManyDropper.
func (a *Acceptor) ReadMany(_ context.Context, list []ReadRequest) ([]*ReadReply, error) {
	if len(list) > MaxMany {
		return nil, errTooMany
	}
	// Load the rows into the cache. The DropMany call that follows also uses the cached rows.
	a.ReadAhead(len(list), func(i int) *Address { return &list[i].Address })
	replies := make([]*ReadReply, len(list))
	for i := range list {
		if list[i].Address.Check() != nil {
			continue
		}
		if r, err := a.read("metadata.ReadMany", &list[i], nil); err == nil {
			replies[i] = r
		}
	}
	return replies, nil
}

// DropMany implements ManyDropper. It syncs at most once.
func (a *Acceptor) DropMany(_ context.Context, list []DropRequest) ([]bool, error) {
	if len(list) > MaxMany {
		return nil, errTooMany
	}
	done := make([]bool, len(list))
	sync := false
	for i := range list {
		if list[i].Address.Check() != nil {
			continue
		}
		missed, err := a.drop(&list[i])
		done[i], sync = err == nil, sync || missed
	}
	if sync {
		if err := a.kv.Apply(new(Batch), true); err != nil {
			return nil, errs.Wrap("metadata.DropMany", err)
		}
	}
	return done, nil
}
