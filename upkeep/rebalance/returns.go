package rebalance

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// If a partition without parity returns to its source drive, the current records replace the old ones
// there before any shard moves. A failure of the member would then lose both versions of an
// overwritten object. This file copies the new data of those objects before the return starts.

// prepareReturns copies the data of the overwritten objects in a batch of returns without parity. It
// does nothing for other batches. Data that cannot be copied does not delay the return.
func (m *Moves) prepareReturns(ctx context.Context, layout *placement.Layout, batch []placement.Move) error {
	const op = "rebalance.prepareReturns"
	scope := &copyScope{partitions: make(map[uint32]bool)}
	for _, move := range batch {
		if layout.IsReturn(move) && layout.Width(move.Partition) == 1 {
			scope.partitions[move.Partition] = true
		}
	}
	if len(scope.partitions) == 0 {
		return nil
	}
	member, memberOnline := m.Drive(batch[0].From)
	source, sourceOnline := m.Drive(batch[0].To)
	if !memberOnline || !sourceOnline {
		return nil // The change is forced, or the swap will skip it.
	}

	keySlices, err := selectDifferingSlices(ctx, member, source, scope.keySlices(layout))
	if err != nil || len(keySlices) == 0 {
		return errs.Wrap(op, err)
	}
	err = sweep.Pages(ctx, m.Env, member, sweep.RegistersOf(keySlices), func(page []metadata.RegisterRow) error {
		for rows := range slices.Chunk(page, metadata.MaxRows) {
			overwritten, err := overwrittenRecords(ctx, source, rows)
			if err != nil {
				return err
			}
			for _, addr := range overwritten {
				if m.Paused() || ctx.Err() != nil {
					return cmp.Or[error](ctx.Err(), errs.E(op, errs.Busy, "healing is paused"))
				}
				if err := m.shardCopier.copyDataBack(ctx, layout, addr, member, source); err != nil && ctx.Err() == nil {
					m.Logger.Info("failed to copy an overwritten object ahead of its record; will retry after the return",
						"bucket", addr.Bucket, "err", err)
				}
			}
		}
		return ctx.Err()
	})
	return errs.Wrap(op, err)
}

// selectDifferingSlices returns those of the key slices in which two drives have different records.
func selectDifferingSlices(ctx context.Context, a, b node.Drive, keySlices []uint16) ([]uint16, error) {
	digestsOfA, err := a.Digests(ctx)
	if err != nil {
		return nil, err
	}
	digestsOfB, err := b.Digests(ctx)
	if err != nil {
		return nil, err
	}
	if len(digestsOfA) != placement.Slices || len(digestsOfB) != placement.Slices {
		return nil, errs.E("rebalance.selectDifferingSlices", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
	}
	return slices.DeleteFunc(keySlices, func(slice uint16) bool { return digestsOfA[slice] == digestsOfB[slice] }), nil
}

// overwrittenRecords returns the addresses of the current rows of which source has another state.
func overwrittenRecords(ctx context.Context, source node.Drive, current []metadata.RegisterRow) (list []metadata.Address, err error) {
	request := new(metadata.LookupRequest)
	for i := range current {
		request.Addresses = append(request.Addresses, current[i].Address)
	}
	old, err := source.Lookup(ctx, request)
	if err != nil {
		return nil, err
	}
	if len(old.Rows) != len(current) {
		return nil, errs.E("rebalance.overwrittenRecords", errs.Internal, "internal error: a drive returned the wrong number of metadata records")
	}
	for i, now := range current {
		if before := old.Rows[i].Row; before != nil && now.Row != nil && before.State.ID != now.Row.State.ID {
			list = append(list, now.Address)
		}
	}
	return list, nil
}

// copyDataBack copies the shards of a register that source lacks, in the partitions without parity that
// are moving between the two drives.
func (f *Filler) copyDataBack(ctx context.Context, layout *placement.Layout, addr metadata.Address, member, source node.Drive) error {
	register := sweep.UnreadRegister(layout, &addr)
	view, err := register.Chosen(ctx, f.Meta)
	if err != nil {
		return err
	}
	return f.Versions(register.Group, addr, view, work.ExistingThroughout).EachData(ctx, nil, func(data *metadata.Data) error {
		for chunkIndex := range data.Chunks() {
			group := work.ChunkGroup(layout, register.Group, data, chunkIndex)
			holders := work.Holders(group)
			if len(group.Drives) != 1 || !slices.Contains(holders, member.Num()) || !slices.Contains(holders, source.Num()) {
				continue
			}
			if data.Inline() {
				group.Drives = []uint16{source.Num()} // This is the group after the return.
				group.Former = []uint16{member.Num()}
				task := &inlineShardTask{Addr: addr, Group: group, Data: *data}
				f.copyInlineShards(ctx, source, []*inlineShardTask{task})
				return task.Err
			}

			chunk := work.ChunkOf(addr, data, chunkIndex)
			if stat, err := source.StatShard(ctx, chunk.Shard(0)); err == nil && stat.Row.ID == chunk.Shard(0) {
				continue
			}
			shards := []heal.ShardState{{Num: source.Num(), Drive: source, Former: member}}
			if err := f.shardRepairer.RebuildFiles(ctx, addr, data, chunk, shards, []int{0}); err != nil {
				return err
			}
		}
		return nil
	})
}
