package reconfig

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// A drive that joins a partition must have no old rows of that partition. A key may have been
// deleted since the drive was last a member, and all members may have dropped its tombstone. An old
// row could then resurrect the key.
//
// A drive therefore deletes its rows when it leaves a partition. In addition, a joining drive is
// emptied before the membership change wedges it, that is, prepares it for the new epoch. The drive
// keeps its promises, its lower bounds for ballots (floors) and its shards.

// clearJoiningDrives deletes the old rows of each joining drive. It leaves out partitions in which
// this transition has already prepared (wedged) that drive for the new epoch. If a drive cannot be
// emptied, the partitions that need the drive are skipped and left unchanged.
func (r *swapRun) clearJoiningDrives(ctx context.Context) error {
	for _, drive := range r.drives {
		var partitions []uint32
		for _, membership := range drive.memberships {
			if membership.partition.Joins(membership.index) && !membership.partition.hasNoOldRows[membership.index] &&
				membership.partition.reachable[membership.index] {
				partitions = append(partitions, membership.partition.group.Partition)
			}
		}
		if len(partitions) == 0 {
			continue
		}
		_, err := r.mover.leave(ctx, r.swap.Layout, drive.driveNum, partitions)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		drive.err = err
		for _, membership := range drive.memberships {
			membership.partition.reachable[membership.index] = false
		}
		r.markFailed(drive)
		// In partitions where the change has already started, continue and treat the joining drive
		// as offline. It was emptied when the change started. That does not hold if the move has
		// been given another destination since; see the open faults in docs/trust.md.
		r.retainPartitions((*Change).CanStart)
	}
	return nil
}

// Leave deletes a drive's rows in partitions that the drive has left, and returns the number of
// rows deleted. The rows are no longer needed, because their states were copied into the epoch that
// started without the drive. The error is of kind Stale if the drive is a member or is joining.
func (m *Mover) Leave(ctx context.Context, layout *placement.Layout, drive uint16, partitions []uint32) (removed int, err error) {
	const op = "metadata.Leave"
	removed, err = m.leave(ctx, layout, drive, partitions)
	return removed, errs.Wrap(op, err)
}

func (m *Mover) leave(ctx context.Context, layout *placement.Layout, drive uint16, partitions []uint32) (removed int, err error) {
	replica, err := m.Drive(drive)
	if err != nil {
		return 0, err
	}
	withTimeout := func(call func(context.Context) error) error {
		ctx, cancel := stall.WithTimeout(ctx, m.PersistTimeout)
		defer cancel()
		return call(ctx)
	}
	var digests []record.Digest
	if err := withTimeout(func(ctx context.Context) (err error) { digests, err = replica.Digests(ctx); return err }); err != nil {
		return 0, err
	}
	if len(digests) != placement.Slices {
		return 0, errs.E("metadata.leave", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
	}
	partitionsToLeave := make(map[uint32]bool, len(partitions))
	// the nonempty key hash slices of the partitions; a slice may also contain other partitions
	var keySlices []uint16
	for _, partition := range partitions {
		partitionsToLeave[partition] = true
		firstSlice, sliceCount := sliceRange(layout, partition)
		for slice := firstSlice; slice < firstSlice+uint16(sliceCount); slice++ {
			if digests[slice] != (record.Digest{}) {
				keySlices = append(keySlices, slice)
			}
		}
	}
	slices.Sort(keySlices)
	keySlices = slices.Compact(keySlices)
	var after *record.Address
	for len(keySlices) > 0 {
		var page *record.RowsReply
		if err := withTimeout(func(ctx context.Context) (err error) {
			page, err = replica.Rows(ctx, &record.RowsRequest{After: after, Slices: keySlices, Limit: record.MaxRows})
			return err
		}); err != nil {
			return removed, err
		}
		request := &record.TransferRequest{Drive: drive}
		for i := range page.Rows {
			addr := page.Rows[i].Address
			if partition := layout.PartitionOf(addr.Bucket, addr.Key); partitionsToLeave[partition] {
				request.Rows = append(request.Rows, record.TransferRow{Address: addr, Partition: partition})
			}
		}
		if len(request.Rows) > 0 {
			if err := withTimeout(func(ctx context.Context) error { _, err := replica.Transfer(ctx, request); return err }); err != nil {
				return removed, err
			}
			removed += len(request.Rows)
		}
		if !page.More || page.Next == nil {
			break
		}
		after = page.Next
	}
	return removed, nil
}
