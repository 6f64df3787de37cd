package verify

import (
	"context"
	"errors"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// verifiedPage is the result of verifying one page, and the start of the next.
type verifiedPage struct {
	registers, shards, bytes int64
	findings, repaired       int64
	lost                     []metadata.Address // the findings whose data is lost
	checkedRegisters         []sweep.Register
	next                     *metadata.Address
	more                     bool
}

// verifyPage verifies and repairs one page of registers, starting after the given address. If the
// argument named keySlices is not nil, it lists the slices of the key hash space to read. The last
// two arguments are passed to Check.inspectRegisters.
func (c *Check) verifyPage(
	ctx context.Context, layout *placement.Layout, online []node.Drive, after *metadata.Address, keySlices []uint16,
	presenceOnly bool, includesDrive func(driveNum uint16) bool,
) (page verifiedPage, err error) {
	registerPage, err := sweep.Read(ctx, c.Env, layout, online, after, keySlices)
	if err != nil {
		return page, err
	}
	if err := c.Pace.Take(ctx, len(registerPage.List)*work.NominalBytes); err != nil {
		return page, err
	}
	failed, shards, bytes := c.inspectRegisters(ctx, layout, registerPage.List, presenceOnly, includesDrive)
	if ctx.Err() != nil {
		return page, ctx.Err()
	}
	for index := range registerPage.List {
		register := &registerPage.List[index]
		if !failed[index] {
			if row, _ := register.Top(); row != nil && row.State.Current == nil {
				c.tombstones.Hint(&register.Addr)
			}
			continue
		}
		writtenBefore := c.shards.Written.Load()
		result, err := c.repairs.RepairRecord(ctx, register.Addr)
		if ctx.Err() != nil {
			return page, ctx.Err()
		}
		switch {
		case errors.Is(err, heal.ErrUnkept):
			return page, err
		case errors.Is(err, heal.ErrLost):
			page.findings++
			page.lost = append(page.lost, register.Addr)
		case result < heal.Verified || err != nil:
			page.findings++
			if err == nil {
				err = heal.ErrChanged
			}
			c.Logger.Warn("the integrity check found damage that cannot be repaired yet", "bucket",
				register.Addr.Bucket, "err", err)
		case c.shards.Written.Load() != writtenBefore || !register.Equal(func(uint16) bool { return true }) &&
			!register.Unsettled:
			page.findings++
			page.repaired++
		}
		// Otherwise the mismatch came from a concurrent write, and nothing is missing.
	}
	page.checkedRegisters = registerPage.List
	page.registers, page.shards, page.bytes, page.next, page.more = int64(len(registerPage.List)), shards, bytes,
		registerPage.Next,
		registerPage.More
	return page, nil
}

// inspectRegisters checks that the listed registers have equal, decided rows on all members, and
// verifies their shards. The first result tells, for each register, whether it failed.
//
// If the argument presenceOnly is true, it checks only that each shard is present with the correct
// length. The callback selects the drives whose shards are checked. If it is nil, all drives are
// checked.
func (c *Check) inspectRegisters(
	ctx context.Context, layout *placement.Layout, registers []sweep.Register, presenceOnly bool,
	includesDrive func(driveNum uint16) bool,
) (failed []bool, shards, bytes int64) {
	failed = make([]bool, len(registers))
	type inlineShard struct {
		register   int
		data       metadata.Data
		shardIndex int
		size       int
	}
	inlineByDrive := make(map[uint16][]inlineShard) // by drive
	type fileShard struct {
		register   int
		chunk      erasure.Chunk
		drive      uint16
		shardIndex int
	}
	var fileShards []fileShard
	for index := range registers {
		register := &registers[index]
		if !register.Equal(func(uint16) bool { return true }) {
			failed[index] = true
			continue
		}
		row, _ := register.Top()
		hasWriteOff := false // The repair examines such a version, and removes the mark if it is readable.
		unmarked := func(v *metadata.Version) bool {
			hasWriteOff = hasWriteOff || v.WriteOff != nil
			return !hasWriteOff
		}
		err := c.BodiesOf(ctx, register.Group, register.Addr, &metadata.View{State: &row.State, Ballot: row.Ballot}, unmarked, func(data *metadata.Data) error {
			for chunkIndex := range data.Chunks() {
				chunkGroup := work.ChunkGroup(layout, register.Group, data, chunkIndex)
				positions, err := work.PlacesOf(chunkGroup, data)
				if err != nil {
					return err
				}
				for shardIndex, pos := range positions {
					if driveNum := chunkGroup.Drives[pos]; includesDrive != nil && !includesDrive(driveNum) {
						continue
					} else if data.Inline() && !presenceOnly {
						inlineByDrive[driveNum] = append(inlineByDrive[driveNum],
							inlineShard{index, *data, shardIndex, work.InlineSize(data)})
					} else {
						fileShards = append(fileShards,
							fileShard{index, work.ChunkOf(register.Addr, data, chunkIndex), driveNum, shardIndex})
					}
				}
			}
			return ctx.Err()
		})
		failed[index] = err != nil || hasWriteOff
	}
	var mu sync.Mutex // guards the three results
	var wg sync.WaitGroup
	for driveNum, pending := range inlineByDrive {
		wg.Go(func() { // one goroutine per drive
			for len(pending) > 0 {
				batchLen, size := 0, 0
				for batchLen < len(pending) && batchLen < work.SmallBatch && (batchLen == 0 || size < work.SmallBytes) {
					size += pending[batchLen].size
					batchLen++
				}
				rows := c.readInlineShards(ctx, driveNum, size, batchLen,
					func(i int) erasure.DataID { return pending[i].data.ID })
				mu.Lock()
				for i, shard := range pending[:batchLen] {
					if rows == nil || rows[i] == nil ||
						erasure.VerifyInline(shard.data.Profile, shard.data.ID, shard.data.Size, shard.shardIndex,
							rows[i]) != nil {
						failed[shard.register] = true
					}
					shards++
					bytes += int64(shard.size)
				}
				mu.Unlock()
				pending = pending[batchLen:]
			}
		})
	}
	wg.Wait()
	work.Each(c.Concurrency, fileShards, func(shard fileShard) {
		var err error = errs.E("verify.inspectRegisters", errs.Unavailable, "the drive is offline")
		size := erasure.ShardFileSize(shard.chunk.Profile, shard.chunk.Size)
		if drive, ok := c.Drive(shard.drive); ok && presenceOnly {
			var stat disk.ShardStat
			if err = c.Pace.Take(ctx, work.NominalBytes/8); err == nil {
				stat, err = drive.StatShard(ctx, shard.chunk.Shard(shard.shardIndex))
			}
			size = stat.Row.Size
		} else if ok {
			err = c.VerifyShard(ctx, drive, shard.chunk, shard.shardIndex)
		}
		mu.Lock()
		defer mu.Unlock()
		failed[shard.register] = failed[shard.register] || err != nil
		shards++
		bytes += size
	})
	return failed, shards, bytes
}

// readInlineShards reads a number of inline shards from a drive. It returns nil if the drive does
// not respond.
func (c *Check) readInlineShards(ctx context.Context, driveNum uint16, size, count int, idAt func(int) erasure.DataID) [][]byte {
	drive, ok := c.Drive(driveNum)
	if !ok || c.Pace.Take(ctx, size) != nil {
		return nil
	}
	ids := make([]erasure.DataID, count)
	for i := range ids {
		ids[i] = idAt(i)
	}
	rows, err := drive.InlineShards(ctx, ids)
	if err != nil || len(rows) != count {
		return nil
	}
	return rows
}
