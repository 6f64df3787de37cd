package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// transferRepairs passes the source drives' pending repairs of moved partitions to the current
// members. If requireAllDrives is true, it fails unless it has processed every source drive that is
// not permanently lost.
//
// The source drives keep their records until the moves have finished, because a destination can
// still fail; see cleanup.go.
func (m *Moves) transferRepairs(ctx context.Context, layout *placement.Layout, run *planRun, requireAllDrives bool) error {
	partitionsBySource := make(map[uint16][]uint32)
	for _, move := range run.State.Moves {
		if !move.Joins() {
			partitionsBySource[move.From] = append(partitionsBySource[move.From], move.Partition)
		}
	}
	for driveNum, partitions := range partitionsBySource {
		if run.Plan.Lost != nil && run.Plan.Lost(driveNum) {
			continue
		}
		drive, ok := m.Drive(driveNum)
		if !ok {
			if requireAllDrives {
				return errs.E("rebalance.transferRepairs", errs.Unavailable,
					fmt.Sprintf("drive %d is offline and might still hold shards that must move to other drives", driveNum))
			}
			continue
		}
		if err := m.transferRepairsOfDrive(ctx, layout, run, drive, partitions); err != nil {
			if requireAllDrives || ctx.Err() != nil {
				return err
			}
			m.Logger.Debug("failed to transfer a source drive's pending repairs; will retry", "drive", driveNum, "err", err)
		}
	}
	return nil
}

// transferRepairsOfDrive moves a drive's work list entries for the given partitions to their current
// members.
func (m *Moves) transferRepairsOfDrive(ctx context.Context, layout *placement.Layout, run *planRun, drive node.Drive, partitions []uint32) error {
	partitionsToLeave := make(map[uint32]bool, len(partitions))
	for _, partition := range partitions {
		partitionsToLeave[partition] = layout.Group(partition).Position(drive.Num()) < 0
	}
	queueRepairOnNewMembers := func(addr metadata.Address) error {
		err := m.workLists.QueueRepairOnMembers(ctx, layout.Group(layout.PartitionOf(addr.Bucket, addr.Key)), addr)
		if err == nil {
			m.updateStatus(run, func(job *health.Job) { job.Transferred++ })
		}
		return err
	}
	var after *metadata.Address
	for {
		rows, err := drive.Repairs(ctx, after, work.ListPage)
		if err != nil {
			return err
		}
		for i := range rows {
			row := &rows[i]
			if !partitionsToLeave[layout.PartitionOf(row.Address.Bucket, row.Address.Key)] {
				continue
			}
			if err := queueRepairOnNewMembers(row.Address); err != nil {
				return err
			}
			if err := drive.ClearRepair(ctx, *row); err != nil {
				return err
			}
		}
		if len(rows) < work.ListPage {
			break
		}
		after = &rows[len(rows)-1].Address
	}
	after = nil
	for {
		rows, err := drive.Unsettled(ctx, after, work.ListPage)
		if err != nil {
			return err
		}
		for i := range rows {
			mark := rows[i]
			if !partitionsToLeave[layout.PartitionOf(mark.Address.Bucket, mark.Address.Key)] {
				continue
			}
			if err := queueRepairOnNewMembers(mark.Address); err != nil {
				return err
			}
			if err := drive.ClearUnsettled(ctx, mark); err != nil {
				return err
			}
		}
		if len(rows) < work.ListPage {
			return nil
		}
		after = &rows[len(rows)-1].Address
	}
}

// shardCheckConcurrency is the number of a source drive's shards that are checked concurrently.
const shardCheckConcurrency = 8

// checkSourceDrives checks the moves of the current walk for completeness. Every shard that a
// source drive holds for these moves must also be on its destination drive. If a shard is missing
// there and its register references it, the shard is copied.
//
// An unreferenced shard may belong to a write in flight, which counted the shard as stored before
// the move. A consensus round on the register preempts such a write and forces it to count its
// shards again.
func (m *Moves) checkSourceDrives(ctx context.Context, run *planRun, job *copyJob) error {
	var sources []uint16
	for _, move := range run.State.Moves {
		if !move.Joins() && (run.Plan.Lost == nil || !run.Plan.Lost(move.From)) {
			sources = append(sources, move.From)
		}
	}
	slices.Sort(sources)
	for _, driveNum := range slices.Compact(sources) {
		drive, ok := m.Drive(driveNum)
		if !ok {
			return errs.E("rebalance.checkSourceDrives", errs.Unavailable,
				fmt.Sprintf("drive %d is offline and might still hold shards that must move to other drives", driveNum))
		}
		if err := m.checkSourceDrive(ctx, job, drive); err != nil {
			return err
		}
	}
	return nil
}

func (m *Moves) checkSourceDrive(ctx context.Context, job *copyJob, drive node.Drive) error {
	layout := m.Layout()
	readUnlessPaused := func(ctx context.Context, env *work.Env, d node.Drive, after sweep.Cursor) ([]disk.ShardRow, sweep.Cursor, error) {
		if m.Paused() {
			return nil, nil, errs.E("rebalance.checkSourceDrive", errs.Busy, "healing is paused")
		}
		return sweep.ShardRows(ctx, env, d, after)
	}
	err := sweep.Pages(ctx, m.Env, drive, readUnlessPaused, func(rows []disk.ShardRow) error {
		failures := make([]error, len(rows))
		parallel.For(len(rows), shardCheckConcurrency, func(i int) {
			row := &rows[i]
			chunkGroup := layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk,
				layout.PartitionOf(row.Address.Bucket, row.Address.Key)))
			pos := slices.Index(chunkGroup.Former, drive.Num())
			if pos < 0 || !job.isTargetMember(chunkGroup, pos) {
				return
			}
			dest := job.destinations[chunkGroup.Drives[pos]]
			if dest == nil {
				failures[i] = errs.E("rebalance.checkSourceDrive", errs.Stale,
					"cannot verify a shard move: the partition was reassigned to other drives concurrently")
				return
			}
			if stat, err := dest.StatShard(ctx, row.ID); err == nil && stat.Row.ID == row.ID {
				return // written by a client, or copied and verified by the walk
			}
			failures[i] = m.checkSourceShard(ctx, job, layout, row, dest)
		})
		return errors.Join(failures...)
	})
	if err != nil {
		return err
	}
	return ctx.Err()
}

// checkSourceShard handles a shard that is on the source drive but not on the destination drive.
func (m *Moves) checkSourceShard(
	ctx context.Context, job *copyJob, layout *placement.Layout, row *disk.ShardRow, dest node.Drive,
) error {
	addr := row.Address
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	if referenced, err := m.shardCopier.fenceWritesUnlessReferenced(ctx, group, addr, row.ID.Data); err != nil || !referenced {
		return err
	}
	if _, err := m.repairer.RepairRecord(ctx, addr); err != nil {
		return err
	}
	if _, err := dest.StatShard(ctx, row.ID); err == nil {
		return nil
	}
	// The data may have been deleted concurrently. Otherwise the repair did not reach this shard.
	if referenced, _, err := m.ReferenceState(ctx, group, addr, row.ID.Data); err != nil || !referenced {
		return err
	}
	// The repair of written-off data fails until everything that might be usable has been copied.
	if m.repairer.Classify(ctx, addr) == loss.WrittenOff {
		return nil
	}
	return errs.E("rebalance.checkSourceShard", errs.Unavailable, "a shard could not be copied to its new drive yet")
}

// fenceWritesUnlessReferenced reports whether a register references the data. If it does not, a
// write that was about to do so must now prepare again and recount its shards. The shards of former
// members then no longer count.
func (f *Filler) fenceWritesUnlessReferenced(ctx context.Context, group placement.Group, addr metadata.Address, id erasure.DataID) (referenced bool, err error) {
	referenced, dead, err := f.ReferenceState(ctx, group, addr, id)
	if err != nil || dead || referenced {
		return referenced, err
	}
	epoch, bucketExists, err := f.Buckets.BucketEpoch(ctx, addr.Bucket)
	if err != nil {
		return false, err
	}
	if !bucketExists {
		epoch = ^uint64(0)
	}
	if _, unreferenced, err := f.Meta.Orphan(ctx, group, addr, id, epoch); err != nil || unreferenced {
		return false, err
	}
	// A proposal references the data. Either the round above has decided that proposal, or the
	// following read does.
	if referenced, dead, err = f.ReferenceState(ctx, group, addr, id); err == nil && !dead && !referenced {
		err = errs.E("rebalance.fenceWritesUnlessReferenced", errs.Conflict, "cannot finish copying shards yet: a write in progress might still need a shard on the source drive")
	}
	return referenced, err
}
