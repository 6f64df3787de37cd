package reconfig

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata/record"
)

// The source drive of an unfinished move keeps its records of the partition. They are outdated, but
// they can become the last copy. This file has the two cases in which a change does not discard them
// first:
//
//   - A forced change without survivors restarts the partition from them. The operator has accepted
//     the loss of the later changes.
//   - If a partition with a single member returns to its source, that member may fail during the
//     change. The source therefore deletes a record only once the member has reported that the key no
//     longer exists. The transfer overwrites the other records.

// useSourceIfNoSurvivor makes a forced change without survivors take its records from a source
// drive, if the partition has one that is not retired. The change then needs that drive.
func (s *Swap) useSourceIfNoSurvivor(partition *swapPartition) {
	if s.Retired == nil || len(partition.retiredIndexes) < partition.quorum.N {
		return
	}
	source, ok := partition.group.SurvivingSource(s.Retired)
	partition.restartsFromSource = ok
	if !ok || slices.Contains(partition.group.Former, s.New) { // A joining source already has the records.
		return
	}
	// The source takes the place of the replaced member, so it is wedged and read, and then leaves.
	partition.drives[partition.oldIndex] = source
	partition.oldDriveLost = false
	partition.retiredIndexes = slices.DeleteFunc(partition.retiredIndexes, func(index int) bool { return index == partition.oldIndex })
}

// keepsOldRows reports whether the drive with the given index is wedged with its old rows.
func (r *swapRun) keepsOldRows(partition *swapPartition, index int) bool {
	if partition.Joins(index) {
		isSource := slices.Contains(partition.group.Former, partition.drives[index])
		return isSource && partition.restartsFromSource || r.returnsToSource(partition)
	}
	// Only in a forced change can all remaining members have missed the epoch in which they joined.
	isForced := partition.retiredIndexes != nil
	return isForced && !slices.Contains(partition.hasNoOldRows[:partition.FirstJoining()], true)
}

// returnsToSource reports whether the only member of a partition passes it back to its source drive.
// The member must have a join epoch, which shows that every node supports pruneReturningDrive.
func (r *swapRun) returnsToSource(partition *swapPartition) bool {
	group := partition.group
	source, isMoving := group.SourceAt(0)
	isReturn := len(group.Drives) == 1 && isMoving && source == r.swap.New
	return isReturn && partition.retiredIndexes == nil && r.swap.Layout.JoinEpoch(group.Partition, r.swap.Old) > 0
}

// pruneReturningDrive deletes the old rows of a returning drive whose keys have been deleted. The
// partitions must be wedged. If either drive fails, the returning one is marked as failed, so that
// no epoch is installed on it. It returns only ctx's error.
func (r *swapRun) pruneReturningDrive(ctx context.Context) error {
	if !slices.ContainsFunc(r.partitions, r.returnsToSource) {
		return nil
	}
	if err := r.readDigests(ctx); err != nil {
		return err
	}
	returning := r.driveByNumber(r.swap.New)
	member := r.driveByNumber(r.swap.Old)
	keySlices := r.digestSlicesOf(returning, r.returnsToSource)
	err := member.err
	if err == nil {
		keySlices = slices.DeleteFunc(keySlices, func(slice uint16) bool {
			return returning.digests[slice] == record.Digest{} || returning.digests[slice] == member.digests[slice]
		})
	}

	request := &record.RowsRequest{Slices: keySlices, Limit: record.MaxRows}
	for more := len(keySlices) > 0; more && err == nil; {
		more, err = r.prunePage(ctx, returning, member, request)
	}
	if err != nil {
		returning.err = err
		r.markFailed(returning)
	}
	return ctx.Err()
}

// prunePage prunes one page of the returning drive's rows, and advances request.
func (r *swapRun) prunePage(ctx context.Context, returning, member *swapDrive, request *record.RowsRequest) (more bool, err error) {
	ctx, cancel := stall.WithTimeout(ctx, r.mover.PersistTimeout)
	defer cancel()
	page, err := returning.replica.Rows(ctx, new(*request))
	if err != nil {
		return false, err
	}
	request.After = page.Next
	more = page.More && page.Next != nil
	if len(page.Rows) == 0 {
		return more, nil
	}

	lookup := new(record.LookupRequest)
	for i := range page.Rows {
		lookup.Addresses = append(lookup.Addresses, page.Rows[i].Address)
	}
	current, err := member.replica.Lookup(ctx, lookup)
	if err != nil {
		return false, err
	}
	if len(current.Rows) != len(page.Rows) {
		return false, errs.E("metadata.prunePage", errs.Internal, "internal error: a drive returned the wrong number of metadata records")
	}

	removal := &record.TransferRequest{Drive: returning.driveNum, Transition: r.swap.Transition, Term: r.swap.Term}
	for i, old := range page.Rows {
		partition := r.activePartitions[r.swap.Layout.PartitionOf(old.Address.Bucket, old.Address.Key)]
		if partition != nil && r.returnsToSource(partition) && wouldSurviveTransfer(old.Row, current.Rows[i].Row) {
			removal.Rows = append(removal.Rows, record.TransferRow{Address: old.Address, Partition: partition.group.Partition})
		}
	}
	if len(removal.Rows) > 0 {
		_, err = returning.replica.Transfer(ctx, removal)
	}
	return more, err
}

// wouldSurviveTransfer reports whether an old row would be taken for the newest one although it
// differs from the member's current row, which may be nil.
func wouldSurviveTransfer(old, current *record.Row) bool {
	if old == nil || current == nil {
		return old != nil
	}
	return old.State.ID != current.State.ID && !old.Ballot.Less(current.Ballot)
}
