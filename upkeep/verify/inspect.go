package verify

import (
	"context"
	"errors"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// inspectionDepth specifies how thoroughly a walk examines each shard.
type inspectionDepth uint8

const (
	confirmPresence inspectionDepth = iota // The shard exists, and has the length that its row specifies.
	matchShardRows                         // Its row also matches the record. A scrub then verifies the shard against the row.
	readContents                           // The shard is read and verified.
)

// verifiedPage is the result of verifying one page, and the start of the next.
type verifiedPage struct {
	registerCount, shards, bytes int64
	findings, repaired           int64
	lost                         []metadata.Address // the findings whose data is lost
	damagedDrives                []uint16           // had a damaged shard of a register that was then repaired
	checkedRegisters             []sweep.Register
	next                         *metadata.Address
	more                         bool
}

// verifyRegisters verifies and repairs one page of registers. The last two arguments are passed to
// Check.inspectRegisters.
func (c *Check) verifyRegisters(
	ctx context.Context, layout *placement.Layout, registerPage *sweep.Page, depth inspectionDepth, includesDrive func(driveNum uint16) bool,
) (page verifiedPage, err error) {
	if err := c.Pace.Take(ctx, len(registerPage.List)*work.NominalBytes); err != nil {
		return page, err
	}
	inspections, shards, bytes := c.inspectRegisters(ctx, layout, registerPage.List, depth, includesDrive)
	if ctx.Err() != nil {
		return page, ctx.Err()
	}
	for index := range registerPage.List {
		register := &registerPage.List[index]
		if !inspections[index].failed {
			if row, _ := register.Top(); row != nil && row.State.Current == nil {
				c.tombstoneCollector.Hint(&register.Addr)
			}
			continue
		}
		writtenBefore := c.shardRepairer.Written.Load()
		result, err := c.repairer.RepairRecord(ctx, register.Addr)
		if ctx.Err() != nil {
			return page, ctx.Err()
		}
		switch {
		case errors.Is(err, heal.ErrNotQueued):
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
		case c.shardRepairer.Written.Load() != writtenBefore || !register.Equal(func(uint16) bool { return true }) &&
			!register.Unsettled:
			page.findings++
			page.repaired++
			page.damagedDrives = append(page.damagedDrives, inspections[index].damagedDrives...)
		}
		// Otherwise the mismatch came from a concurrent write, and nothing is missing.
	}
	page.checkedRegisters = registerPage.List
	page.registerCount, page.shards, page.bytes, page.next, page.more = int64(len(registerPage.List)), shards, bytes,
		registerPage.Next,
		registerPage.More
	return page, nil
}

// inspection is the result of inspecting one register.
type inspection struct {
	failed bool
	// damagedDrives have recorded a shard, but cannot deliver it. A drive that has only missed a write is not listed.
	damagedDrives []uint16
}

// inspectRegisters checks that the listed registers have equal, decided rows on all members, and
// verifies their shards. The first result has an element for each register.
//
// The callback selects the drives whose shards are checked. If it is nil, all drives are checked.
func (c *Check) inspectRegisters(
	ctx context.Context, layout *placement.Layout, registers []sweep.Register, depth inspectionDepth,
	includesDrive func(driveNum uint16) bool,
) (results []inspection, shards, bytes int64) {
	results = make([]inspection, len(registers))
	queues := make(map[uint16][]expectedShard) // by drive
	for index := range registers {
		register := &registers[index]
		if !register.Equal(func(uint16) bool { return true }) {
			results[index].failed = true
			continue
		}
		row, _ := register.Top()
		hasWriteOff := false // The repair examines such a version, and removes the mark if it is readable.
		isNotWrittenOff := func(v *metadata.Version) bool {
			hasWriteOff = hasWriteOff || v.WriteOff != nil
			return !hasWriteOff
		}
		versions := c.Versions(register.Group, register.Addr, &metadata.View{State: &row.State}, work.ExistingThroughout)
		versions.IncludeAdded = true
		err := versions.EachData(ctx, isNotWrittenOff, func(data *metadata.Data) error {
			for chunkIndex := range data.Chunks() {
				holders, err := probe.Locate(work.ChunkGroup(layout, register.Group, data, chunkIndex), data)
				if err != nil {
					return err
				}
				chunk, size := work.ChunkOf(register.Addr, data, chunkIndex), int64(work.InlineSize(data))
				if !data.Inline() {
					size = erasure.ShardFileSize(chunk.Profile, chunk.Size)
				}
				for shardIndex, shardHolders := range holders {
					if driveNum := shardHolders.Member; includesDrive == nil || includesDrive(driveNum) {
						queues[driveNum] = append(queues[driveNum], expectedShard{index, chunk, shardIndex, size, data.Inline()})
					}
				}
			}
			return ctx.Err()
		})
		results[index].failed = err != nil || hasWriteOff
	}
	var mu sync.Mutex // guards the three results
	var wg sync.WaitGroup
	for driveNum, queue := range queues {
		wg.Go(func() {
			work.Each(c.Concurrency, queue, func(shard expectedShard) {
				ok, damaged := c.inspectShard(ctx, driveNum, &registers[shard.registerIndex].Addr, &shard, depth)
				mu.Lock()
				defer mu.Unlock()
				result := &results[shard.registerIndex]
				result.failed = result.failed || !ok
				if damaged {
					result.damagedDrives = append(result.damagedDrives, driveNum)
				}
				shards++
				bytes += shard.size
			})
		})
	}
	wg.Wait()
	return results, shards, bytes
}

// expectedShard is a shard that a record references.
type expectedShard struct {
	registerIndex int // index in the page
	chunk         erasure.Chunk
	shardIndex    int
	size          int64 // stored bytes
	inline        bool
}

// inspectShard reports whether a drive has the shard that the record at addr references, and if not,
// whether the shard is damaged.
func (c *Check) inspectShard(
	ctx context.Context, driveNum uint16, addr *metadata.Address, shard *expectedShard, depth inspectionDepth,
) (ok, damaged bool) {
	check := probe.Check(probe.Stat)
	if depth == readContents {
		check = probe.Verify(c.Pace.Take)
	}
	throttleBytes := work.NominalBytes / 8
	if depth == readContents && shard.inline { // VerifyShard charges only for files.
		throttleBytes += int(shard.size)
	}
	throttledCheck := func(ctx context.Context, drive node.Drive, chunk erasure.Chunk, index int) (disk.ShardStat, error) {
		if err := c.Pace.Take(ctx, throttleBytes); err != nil {
			return disk.ShardStat{}, err
		}
		return check(ctx, drive, chunk, index)
	}
	result := probe.Prober{Drive: c.Drive, Check: throttledCheck}.On(ctx, driveNum, shard.chunk, shard.shardIndex)
	if result.Evidence != probe.Intact || depth != matchShardRows {
		return result.Evidence == probe.Intact, result.Evidence == probe.Damaged
	}
	// A scrub repairs the record at the row's address, so the address must match too.
	row := &result.Stat.Row
	return row.Size == shard.size && sweep.Compare(&row.Address, addr) == 0 &&
		(!result.Stat.Inline || row.Profile == shard.chunk.Profile && row.BodySize == shard.chunk.Size), false
}
