package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
)

// remove deletes old rows of partitions that this drive does not serve; see TransferRequest. It does
// not delete the shards that the rows reference. Those shards are either garbage or still needed, and
// the caller handles them.
func (a *Acceptor) remove(ctx context.Context, m *TransferRequest) (*TransferReply, error) {
	const op = "metadata.remove"
	if len(m.Rows) > MaxRows {
		return nil, errs.E(op, errs.Invalid, "internal error: a request to remove metadata lists too many records")
	}
	for i := range m.Rows {
		if err := m.Rows[i].Address.Check(); err != nil {
			return nil, err
		}
		if !m.Rows[i].State.ID.IsZero() {
			return nil, errs.E(op, errs.Invalid, "internal error: a request to remove metadata includes the records' contents")
		}
	}
	a.fence.RLock() // excludes Wedge and InstallEpoch
	defer a.fence.RUnlock()
	for i := range m.Rows {
		if err := ctx.Err(); err != nil {
			return nil, errs.Wrap(op, err)
		}
		t := &m.Rows[i]
		r := a.epochRow(t.Partition)
		var permitted bool
		switch {
		case t.JoinEpoch != 0 && max(r.installed, r.wedged) >= t.JoinEpoch:
			continue // The drive has discarded its old rows since it joined, so this one is current.
		case t.JoinEpoch != 0:
			permitted = true
		case m.Transition != 0:
			permitted = r.ended() && r.transition == m.Transition && r.term == m.Term
		default:
			permitted = a.isOutside(t.Partition)
		}
		if !permitted {
			return nil, errs.E(op, errs.Stale, "cannot remove the partition's metadata from this drive: the partition still uses the drive, or is about to")
		}
		if err := a.removeRow(&t.Address); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	if len(m.Rows) == 0 {
		return new(TransferReply), nil
	}
	// Sync once for all removed rows.
	var b Batch
	r := a.epochRow(m.Rows[0].Partition)
	r.put(&b, m.Rows[0].Partition)
	return new(TransferReply), errs.Wrap(op, a.kv.Apply(&b, true))
}

// isOutside reports whether the drive is neither a member of a partition nor joining it. A joining
// drive has been wedged, and may hold rows that the next epoch begins with. The caller holds a.fence.
//
// A drive with an installed epoch does not count as joining in two cases:
//
//   - The installed epoch is older than the published one. The drive was offline when it stopped
//     being a member, so it was never wedged.
//   - The installed epoch is the published one, but the drive is not a member. Another drive was
//     chosen instead.
func (a *Acceptor) isOutside(partition uint32) bool {
	epoch, member := a.epoch(partition)
	r := a.epochRow(partition)
	installedNextEpoch := r.installed > r.wedged && r.installed > epoch
	stoppedCurrentEpoch := r.wedged > 0 && epoch <= r.wedged
	return !member && !installedNextEpoch && !stoppedCurrentEpoch
}

// hasLeft is like isOutside, but is false until the drive has a layout in which the partition's
// members have changed. The caller holds a.fence.
func (a *Acceptor) hasLeft(partition uint32) bool {
	epoch, _ := a.epoch(partition)
	return epoch > 1 && a.isOutside(partition)
}

// removeRow deletes one register, without a sync.
func (a *Acceptor) removeRow(addr *Address) error {
	head := headKey(addr)
	st := a.stripeOf(addr)
	st.mu.Lock()
	defer st.mu.Unlock()
	row, err := a.rowOf(st, head)
	if err != nil || row == nil {
		return err
	}
	held, err := a.usageOf(addr, row)
	if err != nil {
		return err
	}
	var b Batch
	b.Delete(head)
	b.Delete(addressKey(nsUnsettled, addr))
	if row.State.Older > 0 { // Each range deletion slows down all reads until its memtable is flushed.
		b.DeleteRange(versionSpan(addr, ^uint64(0)))
	}
	return a.writeRow(st, addr, head, row, nil, Usage{}.Plus(held, -1), &b, false)
}

// WhileOutside calls f, and keeps the drive from joining the partition until f returns. The error
// is of kind Stale if the drive is a member, or has taken part in a change of the given epoch or a
// later one.
func (a *Acceptor) WhileOutside(partition uint32, epoch uint64, f func() error) error {
	a.fence.RLock() // excludes Wedge and InstallEpoch
	defer a.fence.RUnlock()
	_, member := a.epoch(partition)
	if r := a.epochRow(partition); member || r.wedged >= epoch || r.installed > epoch {
		return errs.E("metadata.WhileOutside", errs.Stale, "the partition uses the drive again, or is about to")
	}
	return f()
}
