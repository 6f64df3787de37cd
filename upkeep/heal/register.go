package heal

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// repairOutcome is the result of an attempt to repair a register.
type repairOutcome uint8

const (
	repairFailed        repairOutcome = iota // an error occurred, or damage remains; retry
	changedConcurrently                      // no damage remains, but a concurrent write created a state that is not verified; retry
	repairBlocked                            // repaired as far as possible while drives are offline
	Verified                                 // verified on every drive; released data is waiting for its grace period to pass
	fullyRepaired                            // verified on every drive, and nothing is left to do
)

// Repairs brings individual registers up to date with their chosen state.
type Repairs struct {
	*work.Env
	Lists   *Lists
	Shards  *Shards
	tombs   *Tombs
	garbage *Garbage
	lost    *Lost
}

// NewRepairs returns a Repairs that uses the given components.
func NewRepairs(lists *Lists, shards *Shards, tombs *Tombs, garbage *Garbage) *Repairs {
	return &Repairs{Env: lists.Env, Lists: lists, Shards: shards, tombs: tombs, garbage: garbage, lost: NewLost(lists.Logger)}
}

// repairRegister brings the shards and rows of one register up to date with its chosen state. It
// then removes the members that it verified from the repair rows.
func (r *Repairs) repairRegister(ctx context.Context, task *repairTask) (repairOutcome, error) {
	const op = "heal.register"
	layout := r.Layout()
	group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
	_, ok, err := r.Buckets.BucketEpoch(ctx, task.Addr.Bucket)
	if err != nil {
		return repairFailed, errs.Wrap(op, err)
	}
	// Use the highest bucket epoch to bypass the fence of a bucket deletion. That is safe, because
	// a repair proposes nothing new.
	readOptions := metadata.ReadOptions{BucketEpoch: ^uint64(0)}
	if !ok {
		// The bucket was deleted after it had been fenced against writes and verified to be empty.
		// The released data of its last objects may still be on the drives.
		view, err := r.Meta.Read(ctx, group, task.Addr, readOptions)
		if err == nil && view.State != nil && view.State.Current != nil {
			// The register still has a version. It comes from a write that only a few drives had
			// accepted when the bucket was checked for emptiness, and none of those drives took
			// part in the check. The write was never acknowledged, and nothing else would remove
			// it.
			if err = r.garbage.writeTombstone(ctx, group, ^uint64(0), task.Addr); err == nil {
				view, err = r.Meta.Read(ctx, group, task.Addr, readOptions)
			}
		}
		if err != nil {
			return repairFailed, errs.Wrap(op, err)
		}
		// A member that missed the tombstone still references the data in its row. Update the
		// members now. Otherwise such a member would never delete the data: not as garbage, not as
		// an orphan, and not through State.Dead.
		var online []int
		for pos, num := range group.Drives {
			if _, ok := r.Drive(num); ok {
				online = append(online, pos)
			}
		}
		if err := r.Meta.Resync(ctx, group, task.Addr, online); err != nil {
			return repairFailed, errs.Wrap(op, err)
		}
		// the bucket is deleted, so none of the register's data needs to be verified
		task.verified = &verification{state: work.StateOf(view), epoch: group.Epoch, layoutNumber: layout.Number()}
		switch finished, err := r.garbage.collectDeadList(ctx, task.Addr, view.State); {
		case err != nil || len(online) < len(group.Drives):
			return repairBlocked, err
		case !finished:
			return Verified, nil
		}
		return fullyRepaired, r.Lists.clearEntries(ctx, task, group, nil, task.positions)
	}
	view, err := r.Meta.Read(ctx, group, task.Addr, readOptions)
	if err != nil {
		return repairFailed, errs.Wrap(op, err)
	}
	var problems shardProblems
	var failures []error
	singlePartition := true // all shards are in the register's own partition
	err = r.Bodies(ctx, group, task.Addr, view, func(data *metadata.Data) error {
		singlePartition = singlePartition && data.Chunks() <= 1
		for chunkIndex := range data.Chunks() {
			chunkProblems, err := r.Shards.Chunk(ctx, layout, group, task.Addr, data, chunkIndex)
			problems.offline, problems.damaged = append(problems.offline, chunkProblems.offline...),
				problems.damaged+chunkProblems.damaged
			failures = append(failures, err)
		}
		return ctx.Err()
	})
	if err = errors.Join(append(failures, err)...); err != nil {
		if errors.Is(err, ErrLost) {
			err = r.confirmLoss(ctx, task, layout, group, view, err)
		}
		return repairFailed, errs.Wrap(op, err)
	}
	var online []int // indexes of the online members
	var finished []uint8
	offline := slices.Clone(problems.offline)
	// The variable hasUnlistedMember is true if a member could not be checked and no repair row
	// lists that member. The unsettled mark that a write left may then be the only record that the
	// member is missing something.
	hasUnlistedMember := false
	for pos, num := range group.Drives {
		// the drive was offline during the shard check, but may be online again
		unchecked := slices.Contains(problems.offline, num)
		hasUnlistedMember = hasUnlistedMember || unchecked && !slices.Contains(task.positions, uint8(pos))
		if _, ok := r.Drive(num); !ok {
			offline = append(offline, num)
			continue
		}
		online = append(online, pos)
		if !unchecked {
			finished = append(finished, uint8(pos))
		}
	}
	// Update the rows only after the shards. Updating the rows also removes the register's
	// unsettled mark, which until then is the record that shards may be missing. If some shards are
	// still missing, first add a repair row to take over that role.
	settled := work.StateOf(view)
	if hasUnlistedMember && len(task.unsettledOn) == 0 {
		settled = metadata.Ballot{} // the zero ballot keeps the unsettled marks on other drives
	}
	if len(problems.offline)+problems.damaged > 0 && len(task.repairRows) == 0 || hasUnlistedMember && len(task.unsettledOn) > 0 {
		if err := r.Lists.queueForAllMembers(ctx, task, group); err != nil {
			return repairFailed, errs.Wrap(op, err)
		}
	}
	if err := r.Meta.ResyncVerified(ctx, group, task.Addr, online, settled); err != nil {
		return repairFailed, errs.Wrap(op, err)
	}
	// Only this state was verified, so check that the register has not changed.
	reread, err := r.Meta.Read(ctx, group, task.Addr, readOptions)
	if err != nil {
		return repairFailed, errs.Wrap(op, err)
	}
	if problems.damaged > 0 {
		return repairFailed, nil
	}
	if !work.SameState(view, reread) {
		return changedConcurrently, nil
	}
	task.verified = &verification{state: work.StateOf(reread), offline: offline, spansPartitions: !singlePartition,
		epoch: group.Epoch, layoutNumber: layout.Number()}
	if len(offline) == 0 && len(task.positions) > 1 && awaitsCollection(reread.State) {
		// The repair rows stay until the released data is deleted. Remove the verified members now,
		// so that they do not count as incomplete if another drive fails in the meantime. This must
		// precede the deletion, which changes the verified state.
		if err := r.Lists.clearRepairRows(ctx, task, group, reread, finished, true); err != nil {
			return repairFailed, errs.Wrap(op, err)
		}
	}
	collected, err := r.garbage.collectDeadList(ctx, task.Addr, reread.State)
	switch {
	case !singlePartition && len(problems.offline) > 0:
		// Keep all repair rows. They can list only members of the register's own partition. They
		// therefore cannot say which drive is missing a shard of a chunk in another partition.
		return repairBlocked, err
	case len(offline) > 0 || err != nil:
		// Remove the verified members from the repair rows. Otherwise every drive that ever missed
		// a write would appear incomplete until the last offline drive returns. Offline members
		// stay in the repair rows, and the drives keep their unsettled marks. A repair row is also
		// kept if released data is still waiting to be deleted.
		return repairBlocked, errors.Join(err, r.Lists.clearRepairRows(ctx, task, group, reread, finished, !collected))
	case !collected:
		return Verified, nil
	}
	if reread.State != nil && reread.State.Current == nil {
		r.tombs.Hint(&task.Addr)
	}
	return fullyRepaired, r.Lists.clearEntries(ctx, task, group, reread, finished)
}

// confirmLoss confirms and records that a register's data has too few shards. It still updates the
// rows, and keeps a repair row on the lists.
func (r *Repairs) confirmLoss(
	ctx context.Context, task *repairTask, layout *placement.Layout, group placement.Group, view *metadata.View,
	lossErr error,
) error {
	// Shards that are being moved can be located only with the current layout. If the search used
	// an older layout, not finding them does not prove that they are lost.
	currentLayout := r.Layout()
	err := r.Bodies(ctx, group, task.Addr, view, func(data *metadata.Data) error {
		for chunkIndex := range data.Chunks() {
			if work.ChunkGroup(layout, group, data, chunkIndex).Epoch != work.ChunkGroup(currentLayout,
				currentLayout.Group(group.Partition), data, chunkIndex).Epoch {
				return errs.E("heal.foundLost", errs.Conflict, "the partition moved to other drives during the check")
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	reread, err := r.Meta.Read(ctx, group, task.Addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return err
	}
	if !work.SameState(view, reread) {
		return errs.E("heal.foundLost", errs.Conflict, "the record changed concurrently")
	}
	if len(task.repairRows) == 0 {
		if err := r.Lists.queueForAllMembers(ctx, task, group); err != nil {
			return err
		}
	}
	var online []int
	for pos, num := range group.Drives {
		if _, ok := r.Drive(num); ok {
			online = append(online, pos)
		}
	}
	if err := r.Meta.ResyncVerified(ctx, group, task.Addr, online, work.StateOf(reread)); err != nil {
		return err
	}
	r.lost.add(task.Addr)
	return lossErr
}

// ErrUnkept reports that a register could not be repaired and that no drive stored a repair row for
// it. The caller must not advance past the register.
var ErrUnkept = errs.E("heal.mend", errs.Unavailable, "failed to queue the unfinished repair: no drive could store it")

// RepairRecord repairs a register immediately. If the repair is incomplete, it adds a repair row.
// If that fails too, the error includes ErrUnkept.
func (r *Repairs) RepairRecord(ctx context.Context, addr metadata.Address) (repairOutcome, error) {
	result, err := r.repairRegister(ctx, &repairTask{Addr: addr, Key: string(addr.AppendTo(nil))})
	if result < Verified || err != nil {
		if queueErr := r.Lists.Ask(ctx, addr); queueErr != nil {
			return result, errors.Join(ErrUnkept, queueErr, err)
		}
		r.Lists.Nudge()
	}
	return result, err
}
