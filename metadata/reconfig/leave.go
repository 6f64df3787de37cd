package reconfig

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// A drive must not serve a partition with old rows from an earlier membership. A key may have been
// deleted since, and all members may have dropped its tombstone. An old row would then resurrect it.
//
// A joining drive is therefore emptied before the membership change wedges it. If it is unreachable,
// a started change can publish the epoch without it. The drive is then emptied before it first
// installs or wedges an epoch as a member. The layout's join epochs distinguish such a drive from a
// member that has merely been offline. The drive keeps its promises, its floors and its shards.
//
// The exceptions, in which the old rows may be the last copy, are in sourcerecords.go.

// markCurrentMembers records which of a drive's memberships have no old rows, given its reply to the
// probe.
func (r *swapRun) markCurrentMembers(drive *swapDrive, reply *record.WedgeReply) {
	for i, membership := range drive.memberships {
		partition := membership.partition
		joinEpoch := r.swap.Layout.JoinEpoch(partition.group.Partition, drive.driveNum)
		hasServed := joinEpoch == 0 || i < len(reply.Installed) && reply.Installed[i] >= joinEpoch
		partition.hasNoOldRows[membership.index] = !partition.Joins(membership.index) && hasServed
	}
}

// clearOldRows deletes the old rows of the joining drives, and of the members that have never served
// their partition. It leaves out partitions in which this transition has already wedged the drive.
// A drive that cannot be emptied is treated as offline.
func (r *swapRun) clearOldRows(ctx context.Context) error {
	for _, drive := range r.drives {
		var partitions []uint32
		for _, membership := range drive.memberships {
			partition := membership.partition
			index := membership.index
			if partition.reachable[index] && !partition.hasNoOldRows[index] && !r.keepsOldRows(partition, index) {
				partitions = append(partitions, partition.group.Partition)
			}
		}
		if len(partitions) == 0 {
			continue
		}
		err := r.mover.discardOldRows(ctx, r.swap.Layout, drive.driveNum, partitions)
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
		r.retainPartitions((*Change).CanStart)
	}
	return nil
}

// discardOldRows is like Leave, but also accepts partitions that the drive has joined. It deletes
// nothing in those if the drive has installed or wedged an epoch since.
func (m *Mover) discardOldRows(ctx context.Context, layout *placement.Layout, drive uint16, partitions []uint32) error {
	removal := rowRemoval{layout: layout, drive: drive, partitions: partitions, includesMemberships: true}
	_, err := m.removeRows(ctx, &removal)
	return err
}

// Leave deletes a drive's rows in partitions that the drive has left, and returns the number of
// rows deleted. The error is of kind Stale if the drive is a member or is joining.
func (m *Mover) Leave(ctx context.Context, layout *placement.Layout, drive uint16, partitions []uint32) (removed int, err error) {
	removed, err = m.removeRows(ctx, &rowRemoval{layout: layout, drive: drive, partitions: partitions})
	return removed, errs.Wrap("metadata.Leave", err)
}

// rowRemoval describes the deletion of all of a drive's rows in some partitions.
type rowRemoval struct {
	layout              *placement.Layout
	drive               uint16
	partitions          []uint32
	includesMemberships bool // The requests carry the drive's join epochs.
}

func (m *Mover) removeRows(ctx context.Context, removal *rowRemoval) (removed int, err error) {
	layout := removal.layout
	replica, err := m.Drive(removal.drive)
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
		return 0, errs.E("metadata.removeRows", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
	}
	partitionsToLeave := make(map[uint32]bool, len(removal.partitions))
	// the nonempty key hash slices of the partitions; a slice may also contain other partitions
	var keySlices []uint16
	for _, partition := range removal.partitions {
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
		request := &record.TransferRequest{Drive: removal.drive}
		for i := range page.Rows {
			addr := page.Rows[i].Address
			row := record.TransferRow{Address: addr, Partition: layout.PartitionOf(addr.Bucket, addr.Key)}
			if removal.includesMemberships {
				row.JoinEpoch = layout.JoinEpoch(row.Partition, removal.drive)
			}
			if partitionsToLeave[row.Partition] {
				request.Rows = append(request.Rows, row)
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
