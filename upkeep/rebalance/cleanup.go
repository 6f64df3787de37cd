package rebalance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// After a move has finished, the source drive deletes its records of the partition, and then its
// copies of the moved shards. Each shard is deleted only after its register has been read and the
// copy on the destination drive has been verified. If the data was deleted or re-encoded in the
// meantime, garbage collection has missed the source drive, which no longer serves the register. Such
// shards are collected as orphans.

// cleanupState is a drive's progress in deleting shards that have moved to other drives. It is
// stored on the drive.
type cleanupState struct {
	Layout uint64    // the layout for which all shards have been processed
	Seen   uint64    // the newest layout that this drive has seen
	Since  time.Time // when it first saw that layout, or finished the first scan
	// Again means that the first scan found unreferenced data that other drives still had.
	Again bool `json:",omitempty"`
	// HasOldRecords means that the drive could not yet delete all records of the partitions that it has
	// left.
	HasOldRecords bool `json:",omitempty"`
}

// Leaving deletes moved shards from the local source drives.
type Leaving struct {
	*work.Env
	// Orphans, if set, collects the moved shards of data that no longer exists. If nil, they remain
	// until the periodic orphan collection.
	Orphans *heal.Orphans
	// Shards, if set, restores a damaged shard from its old copy.
	Shards    *heal.Shards
	workLists *heal.Lists
	// Plan, if set, returns the layout plan in progress.
	Plan func() (MovePlan, bool)
}

// rescanGracePeriods is the number of grace periods between the two scans of a drive, during which
// the other drives delete their shards of released data.
const rescanGracePeriods = 3

// errStoredOnOtherDrives means that unreferenced data may still have shards on the drives of its
// partition.
var errStoredOnOtherDrives = errors.New("cannot delete an unreferenced shard yet: other drives may still have shards of the same data")

// NewLeaving returns a Leaving.
func NewLeaving(workLists *heal.Lists) *Leaving {
	return &Leaving{Env: workLists.Env, workLists: workLists}
}

// RemoveMoved deletes the local shards that have moved to other drives. It waits until the layout
// has been unchanged for the read grace period, so that gateways have it. It also runs while a plan
// is open, because the plan's remaining moves may need the space.
func (l *Leaving) RemoveMoved(ctx context.Context) error {
	layout := l.Layout()
	var failures []error
	for _, drive := range l.Local() {
		failures = append(failures, l.removeMovedFromDrive(ctx, layout, drive))
	}
	return errs.Wrap("rebalance.RemoveMoved", errors.Join(failures...))
}

func (l *Leaving) removeMovedFromDrive(ctx context.Context, layout *placement.Layout, drive node.Drive) error {
	var state cleanupState
	if err := l.Load(ctx, drive, work.JobLeft, &state); err != nil {
		return err
	}
	if state.Layout == layout.Number() {
		if !state.HasOldRecords || !l.removeOldRecords(ctx, layout, drive, l.incomingPartitions(drive.Num())) {
			return nil
		}
		// Scan the shards again, because the records have kept unreferenced ones from being deleted.
		state.Layout = 0
	}
	now := l.Now()
	if state.Seen != layout.Number() {
		state.Seen, state.Since, state.Again = layout.Number(), now, false
		return work.Save(ctx, drive, work.JobLeft, &state)
	}
	if !work.Passed(now, state.Since, l.Grace) || state.Again && !work.Passed(now, state.Since, rescanGracePeriods*l.Grace) {
		return nil
	}
	incoming := l.incomingPartitions(drive.Num())
	state.HasOldRecords = !l.removeOldRecords(ctx, layout, drive, incoming)
	removed, undeletableShards, storedOnOtherDrives, err := l.removeAllDisplaced(ctx, layout, drive, incoming)
	if removed > 0 {
		l.Logger.Info("removed shards that have moved to other drives", "drive", drive.Num(), "shards", removed)
	}
	if err != nil || undeletableShards > 0 {
		return err
	}
	if storedOnOtherDrives && !state.Again {
		state.Again, state.Since = true, l.Now()
	} else {
		state.Layout = layout.Number()
	}
	return work.Save(ctx, drive, work.JobLeft, &state)
}

// incomingPartitions returns the partitions that are switching to a drive now. The drive receives
// their records and inline shards before it is a member. The switch ends with a new layout, which
// causes another scan.
func (l *Leaving) incomingPartitions(driveNum uint16) map[uint32]bool {
	incoming := make(map[uint32]bool)
	if l.Plan == nil {
		return incoming
	}
	plan, _ := l.Plan()
	for _, move := range plan.Moves {
		if move.To == driveNum && move.State == placement.MoveBegun {
			incoming[move.Partition] = true
		}
	}
	return incoming
}

// removeOldRecords deletes a drive's records of the partitions of which it is neither a member nor a
// source drive. They remain from finished or canceled moves. It reports whether none are left.
//
// The records stay while their partition cannot be read, and while shards are retained, because salvage
// may need them. They do no harm, because a drive discards them before it serves the partition again.
func (l *Leaving) removeOldRecords(ctx context.Context, layout *placement.Layout, drive node.Drive, incoming map[uint32]bool) (complete bool) {
	if l.Replacing() || checkNothingRetained(ctx, l.Env) != nil {
		return false
	}
	complete = true
	var partitions []uint32
	for partition := range layout.Partitions() {
		group := layout.Group(partition)
		switch {
		case group.Epoch == 1 || incoming[partition] || mayHoldShards(group, drive.Num()):
		case l.hasReadQuorum(group):
			partitions = append(partitions, partition)
		default:
			complete = false
		}
	}
	if len(partitions) == 0 {
		return complete
	}

	// The drive rejects this for a partition that it has joined, or has started to join.
	if _, err := l.Meta.Leave(ctx, layout, drive.Num(), partitions); err != nil {
		l.Logger.Debug("failed to delete a drive's records of partitions that do not use it; will retry", "drive", drive.Num(), "err", err)
		return false
	}
	return complete
}

// hasReadQuorum reports whether enough members of a partition are online to read its records.
func (l *Leaving) hasReadQuorum(group placement.Group) bool {
	online := 0
	for _, driveNum := range group.Drives {
		if l.InService(driveNum) {
			online++
		}
	}
	return online >= group.Quorum.R
}

// removeAllDisplaced scans a drive and deletes the shards that no longer belong on it. The result
// undeletableShards counts the shards that cannot be deleted yet, and storedOnOtherDrives reports
// errStoredOnOtherDrives for others.
func (l *Leaving) removeAllDisplaced(
	ctx context.Context, layout *placement.Layout, drive node.Drive, incoming map[uint32]bool,
) (removed, undeletableShards int, storedOnOtherDrives bool, err error) {
	err = sweep.Pages(ctx, l.Env, drive, sweep.ShardRows, func(rows []disk.ShardRow) error {
		for i := range rows {
			if !isDisplaced(layout, drive.Num(), &rows[i]) || incoming[groupOfShard(layout, &rows[i]).Partition] {
				continue
			}
			switch deleted, err := l.removeDisplaced(ctx, layout, drive, &rows[i]); {
			case ctx.Err() != nil:
				return ctx.Err()
			case deleted:
				removed++
			case errors.Is(err, errStoredOnOtherDrives):
				storedOnOtherDrives = true
			case err != nil:
				undeletableShards++
				l.Logger.Debug("a shard has moved to another drive, but its old copy cannot be deleted yet", "drive",
					drive.Num(), "shard", rows[i].ID.String(), "err", err)
			}
		}
		return nil
	})
	return removed, undeletableShards, storedOnOtherDrives, err
}

// isDisplaced reports whether a drive is neither a member nor a source drive of the shard's
// partition.
func isDisplaced(layout *placement.Layout, driveNum uint16, row *disk.ShardRow) bool {
	return !mayHoldShards(groupOfShard(layout, row), driveNum)
}

func mayHoldShards(group placement.Group, driveNum uint16) bool {
	return group.Position(driveNum) >= 0 || slices.Contains(group.Former, driveNum)
}

// groupOfShard returns the group of a shard's chunk.
func groupOfShard(layout *placement.Layout, row *disk.ShardRow) placement.Group {
	return layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk, layout.PartitionOf(row.Address.Bucket, row.Address.Key)))
}

// removeDisplaced deletes a shard that no longer belongs on a drive, after verifying the copy on
// the shard's new drive.
func (l *Leaving) removeDisplaced(
	ctx context.Context, layout *placement.Layout, drive node.Drive, row *disk.ShardRow,
) (deleted bool, err error) {
	const op = "rebalance.removeDisplaced"
	addr := row.Address
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	view, err := l.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return false, err
	}
	// Only orphan collection deletes a shard whose data is not found, and it decides for itself.
	data, _, err := l.FindData(ctx, group, addr, view, row.ID.Data)
	if err != nil {
		return false, err
	}
	if data == nil {
		return l.removeUnreferenced(ctx, layout, drive, row)
	}
	chunkGroup := work.ChunkGroup(layout, group, data, row.ID.Chunk)
	positions, err := work.PlacesOf(chunkGroup, data)
	if err != nil {
		return false, err
	}
	if int(row.ID.Index) >= len(positions) {
		return false, errs.E(op, errs.Corrupt, "a shard's index is out of range for its erasure profile")
	}
	if _, moving := chunkGroup.SourceAt(positions[row.ID.Index]); moving {
		return false, errs.E(op, errs.Busy, "cannot delete the old copy of a shard: it is still being moved to another drive")
	}
	dest, ok := l.Drive(chunkGroup.Drives[positions[row.ID.Index]])
	if !ok {
		return false, errs.E(op, errs.Unavailable, "cannot delete the old copy of a shard: its destination drive is offline")
	}
	chunk := work.ChunkOf(addr, data, row.ID.Chunk)
	if err := l.VerifyShard(ctx, dest, chunk, int(row.ID.Index)); err != nil {
		if errs.Is(err, errs.Corrupt) && !data.Inline() && l.Shards != nil {
			err = errors.Join(err, l.Shards.RestoreFromOldCopy(ctx, addr, data, chunk, int(row.ID.Index), drive, dest))
		}
		return false, errors.Join(err, l.workLists.QueueRepair(ctx, addr))
	}
	if l.Layout().Group(chunkGroup.Partition).Epoch != chunkGroup.Epoch {
		return false, errs.E(op, errs.Stale, "cannot delete the old copy of a shard: the layout changed concurrently")
	}
	// The slot can return to this drive at any time, so the drive checks the epoch again.
	err = node.DeleteMovedShard(ctx, drive, chunkGroup.Partition, chunkGroup.Epoch, row.ID)
	return err == nil || errs.Is(err, errs.NotFound), err
}

// removeUnreferenced collects a displaced shard that its register does not reference. Orphan
// collection would fail a write that is still in progress, so it runs only if no drive of the
// partition has a shard of the chunk. Such a write could not succeed anyway.
func (l *Leaving) removeUnreferenced(
	ctx context.Context, layout *placement.Layout, drive node.Drive, row *disk.ShardRow,
) (deleted bool, err error) {
	if l.Orphans == nil {
		return false, nil
	}
	for _, driveNum := range work.Holders(groupOfShard(layout, row)) {
		holder, ok := l.Drive(driveNum)
		if !ok {
			return false, errStoredOnOtherDrives
		}
		if nextShard, err := work.ShardFrom(ctx, holder, row.ID.Data, row.ID.Chunk); err != nil ||
			nextShard != nil && nextShard.ID.Chunk == row.ID.Chunk {
			return false, errStoredOnOtherDrives
		}
	}
	// If this fails, the periodic collection tries again.
	if deleted, err = l.Orphans.CollectShard(ctx, layout, drive, row); err != nil {
		return false, errStoredOnOtherDrives
	}
	return deleted, nil
}
