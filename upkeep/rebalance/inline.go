package rebalance

import (
	"context"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Inline shards are rebuilt in batches: one call to each source, one synced write to the
// destination drive, and one call to read them back.

// inlineShardTask is an inline shard that belongs on the drive being filled.
type inlineShardTask struct {
	Addr          metadata.Address
	Group         placement.Group
	Data          metadata.Data
	Index         int   // shard index
	Err           error // nil if the shard is present and was read back
	Written       bool
	sources       [][]byte        // source shards, by index
	queriedDrives map[uint16]bool // drives already queried
}

func (s *inlineShardTask) shardBytes() int { return work.InlineSize(&s.Data) }

// copyInlineShards ensures that the destination drive has an intact copy of every listed shard.
// Existing shards are verified. The others are rebuilt, persisted and read back.
func (f *Filler) copyInlineShards(ctx context.Context, dest node.Drive, shards []*inlineShardTask) {
	for len(shards) > 0 {
		batchLen, size := 0, 0
		for batchLen < len(shards) && batchLen < work.SmallBatch && (batchLen == 0 || size < work.SmallBytes) {
			size += shards[batchLen].shardBytes()
			batchLen++
		}
		f.copyInlineBatch(ctx, dest, shards[:batchLen], size)
		shards = shards[batchLen:]
	}
}

func (f *Filler) copyInlineBatch(ctx context.Context, dest node.Drive, shards []*inlineShardTask, size int) {
	if err := f.Pace.Take(ctx, size); err != nil {
		setErrorOnAll(shards, err)
		return
	}
	missing := f.findMissingShards(ctx, dest, shards)
	if len(missing) == 0 {
		return
	}
	size = 0
	for _, shard := range missing {
		// k source reads, the write and the read-back
		size += shard.shardBytes() * (int(shard.Data.Profile.Data) + 2)
		shard.sources, shard.queriedDrives = make([][]byte, shard.Data.Profile.N()), make(map[uint16]bool)
	}
	if err := f.Pace.Take(ctx, size); err != nil {
		setErrorOnAll(missing, err)
		return
	}
	f.fetchMovingShards(ctx, dest, missing)
	// Fetch k sources first, and the rest only if one of those is missing or damaged.
	f.fetchSources(ctx, dest, missing, fetchMinimumSources)
	f.fetchSources(ctx, dest, missing, fetchAllMembers)
	f.fetchSources(ctx, dest, missing, fetchFromMoveSources)
	var toPersist []disk.InlineShard
	var persisted []*inlineShardTask
	for _, shard := range missing {
		content := shard.sources[shard.Index]
		if content == nil {
			rebuilt, err := f.Coders.RebuildInline(shard.Data.Profile, shard.Data.ID, shard.Data.Size, shard.sources,
				[]int{shard.Index})
			if shard.Err = err; err == nil {
				content = rebuilt[shard.Index]
			}
		}
		if shard.sources = nil; shard.Err == nil {
			toPersist = append(toPersist, disk.InlineShard{Address: shard.Addr,
				Persist: metadata.Persist{Data: shard.Data, Index: uint8(shard.Index), Inline: content}})
			persisted = append(persisted, shard)
		}
	}
	if len(persisted) == 0 {
		return
	}
	if err := dest.PersistInline(ctx, toPersist); err != nil {
		setErrorOnAll(persisted, err)
		return
	}
	for _, shard := range f.findMissingShards(ctx, dest, persisted) {
		shard.Err = errs.E("rebalance.copyInlineBatch", errs.Corrupt, "a shard is missing immediately after it was written")
	}
	for _, shard := range persisted {
		if shard.Err == nil {
			shard.Written = true
			f.shardRepairer.Written.Add(1)
			f.shardRepairer.Bytes.Add(int64(shard.shardBytes()))
		}
	}
}

func setErrorOnAll(shards []*inlineShardTask, err error) {
	for _, shard := range shards {
		shard.Err = err
	}
}

// findMissingShards reads the listed shards from the destination drive, and returns those that are
// missing or damaged.
func (f *Filler) findMissingShards(ctx context.Context, dest node.Drive, shards []*inlineShardTask) (missing []*inlineShardTask) {
	ids := make([]erasure.DataID, len(shards))
	for i, shard := range shards {
		ids[i] = shard.Data.ID
	}
	rows, err := dest.InlineShards(ctx, ids)
	if err == nil && len(rows) != len(ids) {
		err = errs.E("rebalance.findMissingShards", errs.Internal, "internal error: a drive returned the wrong number of inline shards")
	}
	if err != nil {
		setErrorOnAll(shards, err)
		return nil
	}
	for i, shard := range shards {
		if rows[i] == nil || erasure.VerifyInline(shard.Data.Profile, shard.Data.ID, shard.Data.Size, shard.Index,
			rows[i]) != nil {
			missing = append(missing, shard)
		}
	}
	return missing
}

// fetchMovingShards fetches the shards that are being moved from their source drives, which have
// most of them.
func (f *Filler) fetchMovingShards(ctx context.Context, dest node.Drive, shards []*inlineShardTask) {
	bySource := make(map[uint16][]*inlineShardTask)
	for _, shard := range shards {
		positions := shard.Group.Places(shard.Data.Profile, shard.Data.Width, shard.Data.ID)
		if driveNum, ok := shard.Group.SourceAt(positions[shard.Index]); ok {
			bySource[driveNum] = append(bySource[driveNum], shard)
		}
	}
	for driveNum, sourceShards := range bySource {
		drive, ok := f.Drive(driveNum)
		if !ok {
			continue
		}
		ids := make([]erasure.DataID, len(sourceShards))
		for i, shard := range sourceShards {
			ids[i] = shard.Data.ID
		}
		rows, err := drive.InlineShards(ctx, ids)
		if err != nil || len(rows) != len(ids) {
			f.Logger.Debug("failed to read inline shards from a source drive", "drive", driveNum, "err", err)
			continue
		}
		for i, shard := range sourceShards {
			if rows[i] != nil && erasure.VerifyInline(shard.Data.Profile, shard.Data.ID, shard.Data.Size, shard.Index,
				rows[i]) == nil {
				shard.sources[shard.Index] = rows[i]
			}
		}
	}
}

// The modes of Filler.fetchSources.
const (
	// query k drives per shard; for a member that is still being filled, query its source drive
	fetchMinimumSources  = iota
	fetchAllMembers      // for shards with fewer than k sources, query the remaining members
	fetchFromMoveSources // like fetchAllMembers, but query the source drives of unfinished moves
)

// fetchSources reads the sources needed to rebuild the given shards.
func (f *Filler) fetchSources(ctx context.Context, dest node.Drive, shards []*inlineShardTask, mode int) {
	type sourceRead struct {
		shard      *inlineShardTask
		shardIndex int
		moving     bool // the shard may be on the other drive of a move
	}
	readsByDrive := make(map[uint16][]sourceRead)
	drives := make(map[uint16]node.Drive)
	for i, shard := range shards {
		dataShards, totalShards := int(shard.Data.Profile.Data), shard.Data.Profile.N()
		sourceCount := 0
		for _, source := range shard.sources {
			if source != nil {
				sourceCount++
			}
		}
		if sourceCount >= dataShards || shard.sources[shard.Index] != nil {
			continue
		}
		positions := shard.Group.Places(shard.Data.Profile, shard.Data.Width, shard.Data.ID)
		for offset := 0; offset < totalShards && (mode != fetchMinimumSources || sourceCount < dataShards); offset++ {
			shardIndex := (i + offset) % totalShards // spreads the load
			driveNum := shard.Group.Drives[positions[shardIndex]]
			source, moving := shard.Group.SourceAt(positions[shardIndex])
			if moving && mode != fetchAllMembers {
				driveNum = source // the source drive still has most of its shards
			}
			if shardIndex == shard.Index || shard.queriedDrives[driveNum] || shard.sources[shardIndex] != nil ||
				driveNum == dest.Num() {
				continue
			}
			if drives[driveNum] == nil {
				drive, ok := f.Drive(driveNum)
				if !ok {
					continue
				}
				drives[driveNum] = drive
			}
			shard.queriedDrives[driveNum] = true
			readsByDrive[driveNum] = append(readsByDrive[driveNum], sourceRead{shard, shardIndex, moving})
			sourceCount++
		}
	}
	var wg sync.WaitGroup
	for driveNum, reads := range readsByDrive {
		wg.Go(func() { // one goroutine per drive; each writes to different elements
			ids := make([]erasure.DataID, len(reads))
			for i, read := range reads {
				ids[i] = read.shard.Data.ID
			}
			rows, err := drives[driveNum].InlineShards(ctx, ids)
			if err != nil || len(rows) != len(ids) {
				f.Logger.Debug("failed to read inline shards from a source drive", "drive", driveNum, "err", err)
				return
			}
			for i, read := range reads {
				data := &read.shard.Data
				if rows[i] != nil && erasure.VerifyInline(data.Profile, data.ID, data.Size, read.shardIndex, rows[i]) == nil {
					read.shard.sources[read.shardIndex] = rows[i]
				} else if !read.moving {
					f.workLists.Note(read.shard.Addr) // missing or damaged on a drive that should have it
				}
			}
		})
	}
	wg.Wait()
}
