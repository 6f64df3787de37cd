package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// removeSourceRows removes the rows of moved partitions from their source drives. If the argument
// all is true, it fails unless it has processed every source drive that is not permanently lost.
func (h *Moves) removeSourceRows(ctx context.Context, l *placement.Layout, m *mover, all bool) error {
	by := make(map[uint16][]uint32)
	for _, x := range m.State.Moves {
		if !x.Joins() {
			by[x.From] = append(by[x.From], x.Partition)
		}
	}
	for num, partitions := range by {
		if m.Plan.Lost != nil && m.Plan.Lost(num) {
			continue
		}
		d, ok := h.Drive(num)
		if !ok {
			if all {
				return errs.E("rebalance.leave", errs.Unavailable, fmt.Sprintf("drive %d is offline and might still hold shards that must move to other drives", num))
			}
			continue
		}
		if err := h.leave(ctx, l, d, partitions); err != nil {
			if all || ctx.Err() != nil {
				return err
			}
			h.Logger.Debug("failed to delete a drive's old copies of metadata that has moved to other drives; will retry", "drive", num, "err", err)
		}
	}
	return nil
}

// leave cleans up drive d after partitions have moved off it. It transfers the drive's work list
// entries for these partitions to the current members. It then removes the drive's rows of these
// partitions.
func (h *Moves) leave(ctx context.Context, l *placement.Layout, d node.Drive, partitions []uint32) error {
	gone := make(map[uint32]bool, len(partitions))
	for _, p := range partitions {
		gone[p] = l.Group(p).Position(d.Num()) < 0
	}
	hand := func(a metadata.Address) error {
		return h.lists.AskMembers(ctx, l.Group(l.PartitionOf(a.Bucket, a.Key)), a)
	}
	var after *metadata.Address
	for {
		list, err := d.Repairs(ctx, after, work.ListPage)
		if err != nil {
			return err
		}
		for i := range list {
			r := &list[i]
			if !gone[l.PartitionOf(r.Address.Bucket, r.Address.Key)] {
				continue
			}
			if err := hand(r.Address); err != nil {
				return err
			}
			if err := d.ClearRepair(ctx, *r); err != nil {
				return err
			}
		}
		if len(list) < work.ListPage {
			break
		}
		after = &list[len(list)-1].Address
	}
	after = nil
	for {
		list, err := d.Unsettled(ctx, after, work.ListPage)
		if err != nil {
			return err
		}
		for i := range list {
			if a := list[i].Address; gone[l.PartitionOf(a.Bucket, a.Key)] {
				if err := hand(a); err != nil {
					// no need to clear this entry: Leave removes it together with the row
					return err
				}
			}
		}
		if len(list) < work.ListPage {
			break
		}
		after = &list[len(list)-1].Address
	}
	_, err := h.Meta.Leave(ctx, l, d.Num(), partitions)
	return err
}

// checkConcurrency is the number of a source drive's shards that are checked concurrently.
const checkConcurrency = 8

// checkSourceDrives checks the moves of the current walk for completeness. Every shard that a
// source drive holds for these moves must also be on its destination drive. If a shard is missing
// there and its register references it, the shard is copied.
//
// An unreferenced shard may belong to a write in flight, which counted the shard as stored before
// the move. A consensus round on the register preempts such a write and forces it to count its
// shards again.
func (h *Moves) checkSourceDrives(ctx context.Context, m *mover, f *filling) error {
	var froms []uint16
	for _, x := range m.State.Moves {
		if !x.Joins() && (m.Plan.Lost == nil || !m.Plan.Lost(x.From)) {
			froms = append(froms, x.From)
		}
	}
	slices.Sort(froms)
	for _, num := range slices.Compact(froms) {
		d, ok := h.Drive(num)
		if !ok {
			return errs.E("rebalance.judgeFormers", errs.Unavailable, fmt.Sprintf("drive %d is offline and might still hold shards that must move to other drives", num))
		}
		if err := h.checkSourceDrive(ctx, f, d); err != nil {
			return err
		}
	}
	return nil
}

func (h *Moves) checkSourceDrive(ctx context.Context, f *filling, d node.Drive) error {
	l := h.Layout()
	var last disk.ShardRow
	for {
		if h.Paused() {
			return errs.E("rebalance.judgeFormer", errs.Busy, "healing is paused")
		}
		rows, err := d.ShardRows(ctx, last.ID.Data, last.ID.Chunk, work.ListPage)
		if err != nil {
			return err
		}
		fails := make([]error, len(rows))
		var indexes []int
		for i := range rows {
			indexes = append(indexes, i)
		}
		work.Each(checkConcurrency, indexes, func(i int) {
			r := &rows[i]
			cg := l.Group(l.ChunkPartition(r.ID.Data, r.ID.Chunk, l.PartitionOf(r.Address.Bucket, r.Address.Key)))
			pos := slices.Index(cg.Former, d.Num())
			if pos < 0 || !f.want(cg, pos) {
				return
			}
			to := f.drives[cg.Drives[pos]]
			if to == nil {
				fails[i] = errs.E("rebalance.judgeFormer", errs.Stale, "the partition was reassigned to other drives during the check")
				return
			}
			if st, err := to.StatShard(ctx, r.ID); err == nil && st.Row.ID == r.ID {
				return // written by a client, or copied and verified by the walk
			}
			fails[i] = h.checkSourceShard(ctx, f, l, r, to)
		})
		if err := errors.Join(fails...); err != nil {
			return err
		}
		if len(rows) < work.ListPage {
			return ctx.Err()
		}
		last = rows[len(rows)-1]
		if err := h.Pace.Take(ctx, len(rows)*work.NominalBytes/8); err != nil {
			return err
		}
	}
}

// checkSourceShard handles a shard that is on the source drive but not on the destination drive.
func (h *Moves) checkSourceShard(ctx context.Context, f *filling, l *placement.Layout, r *disk.ShardRow, to node.Drive) error {
	a := r.Address
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	named, dead, err := h.NamedBy(ctx, g, a, r.ID.Data)
	if err != nil || dead {
		return err
	}
	if !named {
		epoch, ok, err := h.Buckets.BucketEpoch(ctx, a.Bucket)
		if err != nil {
			return err
		}
		if !ok {
			epoch = ^uint64(0)
		}
		// This round forces any write that was about to reference the shard to prepare again and
		// recount its shards. The source drive is no longer a member, so its shard no longer
		// counts.
		if _, free, err := h.Meta.Orphan(ctx, g, a, r.ID.Data, epoch); err != nil || free {
			return err
		}
		// A proposal references the shard. Either the round above has decided that proposal, or the
		// following read does.
		if named, dead, err = h.NamedBy(ctx, g, a, r.ID.Data); err != nil || dead {
			return err
		}
		if !named {
			return errs.E("rebalance.judgeShard", errs.Conflict, "a write in progress might still need a shard on the source drive")
		}
	}
	if _, err := h.repairs.RepairRecord(ctx, a); err != nil {
		return err
	}
	if _, err := to.StatShard(ctx, r.ID); err == nil {
		return nil
	}
	// The data may have been deleted concurrently. Otherwise the repair did not reach this shard.
	if named, _, err = h.NamedBy(ctx, g, a, r.ID.Data); err != nil || !named {
		return err
	}
	return errs.E("rebalance.judgeShard", errs.Unavailable, "a shard could not be copied to its new drive yet")
}
