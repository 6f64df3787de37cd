package verify

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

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

// A drive that goes offline, even briefly, invalidates the result of the last integrity check. The
// drive may have missed writes, or its file system may have lost files.
//
// A partial check makes the result valid again. It examines every register whose partition includes
// that drive. It verifies that the register has equal rows on all members, and that each of its
// shards on that drive is present with the correct length. Problems are repaired as in a full
// check. The partial check skips the shards of other drives and reads no shard contents. Corrupt
// bytes are left to the scrubs, as usual.
//
// The drive also has later chunks of registers in other partitions. A second pass finds those in the
// shard rows of the members.
//
// The coordinator runs the partial check between full checks. The partial check starts over if
// another drive goes offline or the process restarts.

// partialCheckState is the state of the partial check, which examines drives that came back online.
// Only the jobs goroutine uses it.
type partialCheckState struct {
	Seen          uint64 // the result of Invalidations.Events when the current partial check started
	Running       bool
	cursor        sweep.Cursor
	chunkCursor   *erasure.ShardID // the cursor of the second pass; nil during the first
	started       time.Time
	checkedShards int64
	metDamage     bool      // A drive could not list its records or shards, so the result stays invalid.
	notBefore     time.Time // earliest start of the next partial check
}

// partialCheckDelayFactor is the delay between partial checks, as a multiple of their duration.
// Without it, a drive that repeatedly goes offline would keep the other drives busy with checks.
const partialCheckDelayFactor = 4

// partialCheckRetry is the shortest delay after a partial check that has met a damaged database.
const partialCheckRetry = time.Minute

// PartialCheckDue reports whether a partial check is enough to make the last result valid again. A
// partial check examines only the drives that came back online.
func (c *Check) PartialCheckDue(state *checkState) bool {
	return state.Tainted == heal.ReasonDriveOffline && !state.Verified.IsZero() && state.Begun.IsZero() && c.CheckEvery >= 0 && !c.Paused()
}

// runPartialCheck runs the partial check of returned drives, if no other work is pending.
func (c *Check) runPartialCheck(ctx context.Context) error {
	state, partialCheck := &c.state, &c.partialCheck
	layout := c.Layout()
	online, offline := c.Members(layout)
	driveStateChanges := c.checkInvalidations.Events()
	if !c.PartialCheckDue(state) || len(offline) > 0 || c.Replacing() || c.PlanOpen() || c.driveCatchUp.Pending() ||
		!c.repairScheduler.Idle() || c.Now().Before(partialCheck.notBefore) {
		partialCheck.Running = false
		return nil
	}
	for _, drive := range online {
		if rebuilding, err := c.Incomplete(ctx, drive); rebuilding || err != nil {
			return err
		}
	}
	if !partialCheck.Running || partialCheck.Seen != driveStateChanges {
		*partialCheck = partialCheckState{Running: true, Seen: driveStateChanges, started: c.Now()}
	}
	returnedDrives := state.Away
	if len(returnedDrives) == 0 { // saved by a release that did not record the drives
		for _, member := range layout.Drives() {
			returnedDrives = append(returnedDrives, member.Num)
		}
	}
	includesDrive := func(driveNum uint16) bool { return slices.Contains(returnedDrives, driveNum) }
	keySlices := sweep.SlicesWith(layout, includesDrive)
	more := len(keySlices) > 0
	if len(keySlices) == placement.Slices {
		keySlices = nil
	}
	for more {
		if c.Paused() || !c.isCoordinator() || c.Replacing() || c.PlanOpen() {
			return nil // resumed later
		}
		if c.checkInvalidations.CheckRequested() {
			return nil // the requested full check supersedes it
		}
		var registers *sweep.Page
		var pageEnd erasure.ShardID
		var err error
		if partialCheck.chunkCursor == nil {
			registers, err = sweep.ReadAroundDamage(ctx, c.Env, layout, online, partialCheck.cursor.Address(), keySlices)
		} else {
			registers, pageEnd, err = c.findChunkOwners(ctx, layout, online, *partialCheck.chunkCursor, includesDrive)
		}
		if err != nil {
			return errs.Wrap("verify.runPartialCheck", err)
		}
		page, err := c.verifyRegisters(ctx, layout, registers, confirmPresence, includesDrive)
		if err != nil {
			return errs.Wrap("verify.runPartialCheck", err)
		}
		partialCheck.metDamage = partialCheck.metDamage || registers.Damaged
		if !partialCheck.metDamage && page.findings > page.repaired+int64(len(page.lost)) {
			return errs.E("verify.runPartialCheck", errs.Unavailable, "the integrity check cannot finish: some problems could not be repaired yet")
		}
		partialCheck.checkedShards += page.shards
		if partialCheck.cursor, more = sweep.CursorOf(page.next), page.more; partialCheck.chunkCursor != nil || !more && keySlices != nil {
			partialCheck.chunkCursor, more = &pageEnd, pageEnd != node.EndOfShards
		}
		if c.checkInvalidations.Events() != partialCheck.Seen {
			return nil // the next call starts over
		}
	}
	partialCheck.Running = false
	if partialCheck.metDamage {
		partialCheck.notBefore = c.Now().Add(max(partialCheckDelayFactor*c.Now().Sub(partialCheck.started), partialCheckRetry))
		return errs.E("verify.runPartialCheck", errs.Unavailable, "the integrity check is incomplete: a drive could not read its metadata database")
	}
	if _, offline := c.Members(layout); len(offline) > 0 || layout.Number() != c.Layout().Number() {
		return nil // the next call starts over
	}
	if err := c.persistInvalidation(ctx); err != nil {
		return err
	}
	if c.checkInvalidations.Events() != partialCheck.Seen || state.Tainted != heal.ReasonDriveOffline {
		return nil
	}
	previousState := *state
	state.Tainted, state.Away = "", nil
	// Commit point: the last result is valid again.
	if err := c.saveState(ctx); err != nil {
		*state = previousState
		return err
	}
	now := c.Now()
	partialCheck.notBefore = now.Add(partialCheckDelayFactor * now.Sub(partialCheck.started))
	c.mu.Lock()
	c.publishedState = *state
	c.mu.Unlock()
	c.Logger.Info("checked the drives that came back online; no data is missing", "drives", returnedDrives,
		"shards", partialCheck.checkedShards)
	return nil
}

// findChunkOwners reads the page of later chunks that follows the given ID. It returns the end of the
// page, and the registers that may be missing one of these shards on a selected drive. Each register
// has the chosen state as the row of every member, because only its shards need to be examined.
func (c *Check) findChunkOwners(
	ctx context.Context, layout *placement.Layout, online []node.Drive, after erasure.ShardID, includesDrive func(uint16) bool,
) (*sweep.Page, erasure.ShardID, error) {
	shardHolders := map[uint16]bool{}
	for partition := range layout.Partitions() {
		if members := layout.Group(partition).Drives; slices.ContainsFunc(members, includesDrive) {
			for _, driveNum := range members {
				shardHolders[driveNum] = true
			}
		}
	}
	online = slices.DeleteFunc(slices.Clone(online), func(drive node.Drive) bool { return !shardHolders[drive.Num()] })
	page := new(sweep.Page)
	rowsByDrive, pageEnd, err := work.ReadLaterChunks(ctx, c.Env, online, after)
	// The other members of a chunk's partition list the same chunks as a drive with a damaged database.
	for i := 0; i < len(online) && errs.Is(err, errs.Drive); i++ {
		page.Damaged = true
		if others := slices.Delete(slices.Clone(online), i, i+1); len(others) > 0 {
			rowsByDrive, pageEnd, err = work.ReadLaterChunks(ctx, c.Env, others, after)
		}
	}
	rows := slices.SortedFunc(slices.Values(slices.Concat(rowsByDrive...)), func(a, b disk.ShardRow) int { return work.CompareChunks(a.ID, b.ID) })
	rows = slices.CompactFunc(rows, func(a, b disk.ShardRow) bool { return work.CompareChunks(a.ID, b.ID) == 0 })
	var mu sync.Mutex // guards owners
	owners := map[string]sweep.Register{}
	work.Each(c.Concurrency, rows, func(row disk.ShardRow) {
		owner := sweep.UnreadRegister(layout, &row.Address)
		if slices.ContainsFunc(owner.Group.Drives, includesDrive) {
			return // The first pass has examined it.
		}
		// If the profile is narrower than the partition, only the record specifies the positions.
		for pos, driveNum := range layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk, 0)).Drives {
			shard := expectedShard{chunk: erasure.Chunk{Data: row.ID.Data, Index: row.ID.Chunk}, shardIndex: pos}
			if !includesDrive(driveNum) {
				continue
			}
			if ok, _ := c.inspectShard(ctx, driveNum, &owner.Addr, &shard, confirmPresence); !ok {
				mu.Lock()
				owners[string(owner.Addr.AppendTo(nil))] = owner
				mu.Unlock()
			}
		}
	})
	for _, key := range slices.Sorted(maps.Keys(owners)) {
		owner := owners[key]
		if view, err := owner.Chosen(ctx, c.Meta); err != nil {
			return nil, pageEnd, err
		} else if view.State != nil {
			owner.Rows = slices.Repeat([]*metadata.Row{{State: *view.State, Ballot: view.Ballot, Decided: true}}, len(owner.Rows))
			page.List = append(page.List, owner)
		}
	}
	return page, pageEnd, err
}

// mergeDrives adds the drives of the second list to the first list. It returns the result and
// reports whether any drive was added.
func mergeDrives(drives, added []uint16) ([]uint16, bool) {
	changed := false
	for _, driveNum := range added {
		if !slices.Contains(drives, driveNum) {
			drives, changed = append(slices.Clone(drives), driveNum), true
		}
	}
	return drives, changed
}
