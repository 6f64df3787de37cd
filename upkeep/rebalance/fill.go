package rebalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	rowInstallConcurrency = 64 // rows written concurrently, so that they share syncs
	// maxRetryListBytes limits the total size in bytes of the addresses that are kept for retry
	// (copyProgress.Behind). At the limit, copying waits until retries have shortened the list.
	maxRetryListBytes = 32 << 10
	// maxVerifyRounds limits how often rows are compared. If every round repaired its differences,
	// any that remain are due to concurrent writes.
	maxVerifyRounds = 4
)

// copyJob describes a job that copies rows and shards to destination drives, for a rebuild
// (rebuild.go) or a move (move.go). The job walks the registers of their partitions in address
// order. For each register, it first copies the shards from the source drive of the move. If that is
// not possible, it reconstructs them from the other shards. It reads the new shards back to verify
// them, and then installs the row. A second pass finds the later chunks of other partitions'
// registers (laterchunks.go).
type copyJob struct {
	state        *copyProgress
	destinations map[uint16]node.Drive // the destination drives
	// isTargetMember selects the partition members to fill, by group and member index. If nil, the
	// destination drives are filled in all of their partitions.
	isTargetMember  func(group placement.Group, position int) bool
	save            func(context.Context) error // persists the state field
	publishProgress func()                      // publishes progress
}

// Filler copies rows and shards to the destination drives of rebuilds and moves. See copyJob.
type Filler struct {
	*work.Env
	workLists     *heal.Lists
	shardRepairer *heal.Shards
	repairer      *heal.Repairs
	// saveLostList persists the list of lost data.
	saveLostList func(context.Context) error
}

// NewFiller returns a Filler. saveLostList persists the list of lost data.
func NewFiller(repairer *heal.Repairs, saveLostList func(context.Context) error) *Filler {
	return &Filler{Env: repairer.Env, workLists: repairer.Lists, shardRepairer: repairer.Shards, repairer: repairer,
		saveLostList: saveLostList}
}

// copyProgress is the persistent progress of a copyJob. After a restart, the work done since the
// last save is repeated, and finds that its results already exist.
type copyProgress struct {
	walkPosition
	Walked        bool            // the walk has visited all registers and chunks
	Compared      erasure.ShardID `json:",omitzero"` // the position of compareShardRows
	Done, Total   int64
	Shards, Bytes int64
	TotalBytes    int64
	Bad, Repaired int64          // records that needed individual repair, and how many of them were repaired
	Behind        []sweep.Cursor // registers that failed and must be retried
}

// walkPosition is the cursor of a walk.
type walkPosition struct {
	After sweep.Cursor
	// AfterChunk is the position in the second pass, or nil during the first.
	AfterChunk *erasure.ShardID `json:",omitempty"`
}

func (s *copyProgress) addCounts(other *copyProgress) {
	s.Done, s.Shards, s.Bytes = s.Done+other.Done, s.Shards+other.Shards, s.Bytes+other.Bytes
	s.Bad, s.Repaired = s.Bad+other.Bad, s.Repaired+other.Repaired
}

func (s *copyProgress) BytesOfBehind() (size int) {
	for _, cursor := range s.Behind {
		size += len(cursor)
	}
	return size
}

// forEachDestinationMember runs the callback for each member of a group that is being filled, with
// the member's index and its drive.
func (f *copyJob) forEachDestinationMember(group placement.Group, visit func(position int, dest node.Drive)) {
	for pos, driveNum := range group.Drives {
		if dest := f.destinations[driveNum]; dest != nil && (f.isTargetMember == nil || f.isTargetMember(group, pos)) {
			visit(pos, dest)
		}
	}
}

// copyScope is the part of the cluster that a copyJob concerns.
type copyScope struct {
	partitions       map[uint32]bool // the partitions that are being filled
	onlineDrives     []node.Drive    // their members and source drives
	hasOfflineDrives bool            // Others of those drives are offline, and may return.
}

func (f *Filler) scopeOf(job *copyJob, layout *placement.Layout) *copyScope {
	scope, shardHolders := &copyScope{partitions: make(map[uint32]bool)}, make(map[uint16]bool)
	for partition := range layout.Partitions() {
		group := layout.Group(partition)
		job.forEachDestinationMember(group, func(int, node.Drive) {
			scope.partitions[partition] = true
			for _, driveNum := range work.Holders(group) {
				shardHolders[driveNum] = true
			}
		})
	}
	online, offline := f.Members(layout)
	scope.onlineDrives = slices.DeleteFunc(online, func(drive node.Drive) bool { return !shardHolders[drive.Num()] })
	scope.hasOfflineDrives = slices.ContainsFunc(offline, func(driveNum uint16) bool { return shardHolders[driveNum] && !f.Retired(driveNum) })
	return scope
}

// keySlices returns the slices of the key hash space that overlap the scope's partitions.
func (s *copyScope) keySlices(layout *placement.Layout) (list []uint16) {
	for slice := range uint16(placement.Slices) {
		firstPartition, partitionCount := sweep.PartitionsIn(layout, slice)
		for partition := firstPartition; partition < firstPartition+partitionCount; partition++ {
			if s.partitions[partition] {
				list = append(list, slice)
				break
			}
		}
	}
	return list
}

// copyNextPage copies the next page of registers or chunks to the destination drives.
func (f *Filler) copyNextPage(ctx context.Context, job *copyJob) error {
	layout := f.Layout()
	online, offline := f.Members(layout)
	for driveNum := range job.destinations {
		if !slices.ContainsFunc(online, func(drive node.Drive) bool { return drive.Num() == driveNum }) {
			return errs.E("rebalance.copyNextPage", errs.Unavailable, "cannot copy shards: the new drive is not in service")
		}
	}
	if !f.canFindAllRecords(layout, offline, job.emptyDrives()) {
		return errNoReadQuorum
	}
	copyPage := f.copyRegisterPage
	if job.state.AfterChunk != nil {
		copyPage = f.copyChunkPage
	}
	failed, advanceCursor, err := copyPage(ctx, job, layout)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.workLists.QueueNoted(ctx)
	for _, addr := range failed {
		cursor := sweep.CursorOf(addr)
		if slices.ContainsFunc(job.state.Behind, func(other sweep.Cursor) bool { return slices.Equal(cursor, other) }) {
			continue
		}
		if len(cursor)+job.state.BytesOfBehind() > maxRetryListBytes {
			// Retry the failed registers now to shorten the list. This also removes those whose
			// data is lost.
			if err := f.retryFailed(ctx, job); ctx.Err() != nil || len(cursor)+job.state.BytesOfBehind() > maxRetryListBytes {
				return errors.Join(err, errs.E("rebalance.copyNextPage", errs.Unavailable, "too many records could not be copied to the new drive"))
			}
		}
		job.state.Behind = append(job.state.Behind, cursor)
		job.state.Bad++
	}
	advanceCursor()
	return job.save(ctx) // commit point: this page is not visited again
}

// copyRegisterPage copies the next page of the first pass. It returns the registers that failed, and
// a function that moves the walk past the page.
func (f *Filler) copyRegisterPage(
	ctx context.Context, job *copyJob, layout *placement.Layout,
) (failed []*metadata.Address, advanceCursor func(), err error) {
	state := job.state
	scope := f.scopeOf(job, layout)
	keySlices := scope.keySlices(layout)

	var page *sweep.Page
	err = f.readAroundDamage(job, layout, scope.onlineDrives, func(drives []node.Drive) (err error) {
		page, err = sweep.Read(ctx, f.Env, layout, drives, state.After.Address(), keySlices)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	// A slice can span several partitions.
	page.List = slices.DeleteFunc(page.List, func(r sweep.Register) bool { return !scope.partitions[r.Group.Partition] })
	if err := f.Pace.Take(ctx, len(page.List)*work.NominalBytes); err != nil {
		return nil, nil, err
	}
	return f.copyRegisters(ctx, job, layout, page.List), func() {
		state.Done += int64(len(page.List))
		state.After = sweep.CursorOf(page.Next)
		state.Walked = false
		if !page.More {
			state.AfterChunk = new(erasure.ShardID)
		}
	}, nil
}

// copyChunkPage is like copyRegisterPage for the second pass.
func (f *Filler) copyChunkPage(
	ctx context.Context, job *copyJob, layout *placement.Layout,
) (failed []*metadata.Address, advanceCursor func(), err error) {
	scope := f.scopeOf(job, layout)
	var page *chunkPage
	err = f.readAroundDamage(job, layout, scope.onlineDrives, func(drives []node.Drive) (err error) {
		readable := *scope
		readable.onlineDrives = drives
		page, err = f.readChunkPage(ctx, job, layout, &readable, *job.state.AfterChunk)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	page.owners = slices.DeleteFunc(page.owners, func(owner *chunkOwner) bool {
		return scope.partitions[groupOf(layout, &owner.addr).Partition] // The first pass has copied its chunks.
	})
	page.storedShards = nil // An interrupted attempt may not have read its shards back.
	return f.copyChunks(ctx, job, layout, page), func() {
		job.state.AfterChunk, job.state.Walked = &page.end, page.end == node.EndOfShards
	}, nil
}

// copyRegisters copies the missing rows and shards of the listed registers to the destination
// drives. It returns the registers that failed.
func (f *Filler) copyRegisters(
	ctx context.Context, job *copyJob, layout *placement.Layout, registers []sweep.Register,
) (failed []*metadata.Address) {
	failures := make([]error, len(registers))
	inlineTasks := make(map[uint16][]*inlineShardTask) // by drive
	// for each entry of the map above, the index of its register in the list
	registerIndexes := make(map[uint16][]int)
	var chunkTasks []*chunkTask
	for index := range registers {
		register := &registers[index]
		view, err := register.Chosen(ctx, f.Meta)
		if err == nil {
			versions := f.Versions(register.Group, register.Addr, view, work.ExistingThroughout)
			err = versions.EachData(ctx, nil, func(data *metadata.Data) error {
				for chunkIndex := range data.Chunks() {
					chunkGroup := work.ChunkGroup(layout, register.Group, data, chunkIndex)
					positions, err := work.PlacesOf(chunkGroup, data)
					if err != nil {
						return err
					}
					job.forEachDestinationMember(chunkGroup, func(pos int, dest node.Drive) {
						switch shardIndex := slices.Index(positions, pos); {
						case shardIndex < 0:
						case data.Inline():
							inlineTasks[dest.Num()] = append(inlineTasks[dest.Num()],
								&inlineShardTask{Addr: register.Addr, Group: register.Group, Data: *data, Index: shardIndex})
							registerIndexes[dest.Num()] = append(registerIndexes[dest.Num()], index)
						default:
							chunkTasks = append(chunkTasks, f.newChunkTask(job, chunkGroup, positions, heal.NewShard{
								Addr: register.Addr, Data: *data, Chunk: work.ChunkOf(register.Addr, data, chunkIndex), Index: shardIndex,
							}, &failures[index]))
						}
					})
				}
				return ctx.Err()
			})
		}
		failures[index] = err
	}
	for driveNum, shards := range inlineTasks {
		f.copyInlineShards(ctx, job.destinations[driveNum], shards)
		for i, shard := range shards {
			if index := registerIndexes[driveNum][i]; shard.Err != nil && failures[index] == nil {
				failures[index] = shard.Err
			}
			if shard.Written {
				job.state.Shards++
				job.state.Bytes += int64(shard.shardBytes())
			}
		}
	}
	f.runChunkTasks(ctx, job, layout, chunkTasks)
	var mu sync.Mutex // guards the error slice
	type rowTask struct {
		registerIndex, pos int
		dest               node.Drive
	}
	var rowTasks []rowTask
	for index := range registers {
		if failures[index] == nil {
			job.forEachDestinationMember(registers[index].Group,
				func(pos int, dest node.Drive) { rowTasks = append(rowTasks, rowTask{index, pos, dest}) })
		}
	}
	work.Each(rowInstallConcurrency, rowTasks, func(task rowTask) {
		if err := f.installRow(ctx, &registers[task.registerIndex], task.pos, task.dest); err != nil {
			mu.Lock()
			failures[task.registerIndex] = err
			mu.Unlock()
		}
	})
	for index, err := range failures {
		if err != nil {
			f.Logger.Info("failed to copy a record to the new drive; will retry", "bucket",
				registers[index].Addr.Bucket, "err", err)
			failed = append(failed, &registers[index].Addr)
		}
	}
	return failed
}

// installRow installs the chosen row of a register on the destination drive, which is the member
// with index pos.
func (f *Filler) installRow(ctx context.Context, register *sweep.Register, pos int, dest node.Drive) error {
	row, chosen := register.Top()
	if destRow := register.Rows[pos]; chosen && destRow != nil && destRow.Decided && destRow.State.ID == row.State.ID {
		return nil
	}
	if chosen && row.State.Older == 0 {
		request := &metadata.InstallRequest{Header: metadata.Header{Drive: dest.Num(),
			Partition: register.Group.Partition, Epoch: register.Group.Epoch},
			Address: register.Addr, Row: *row}
		request.Row.Decided, request.Row.Undo = true, nil
		if dest.Install(ctx, request) == nil {
			return nil
		}
	}
	// Not all of the register's shards were verified. Pass the zero ballot so that the drives keep
	// their unsettled marks, the reminders to check the write.
	return f.Meta.ResyncVerified(ctx, register.Group, register.Addr, []int{pos}, metadata.Ballot{})
}

// verifyDestinations retries the failed registers, compares the records and the shard rows of the
// destination drives with those of the other drives, and repairs the differences. It fails with
// errs.Busy if the callback reports that other work has priority.
func (f *Filler) verifyDestinations(ctx context.Context, job *copyJob, shouldYield func() bool) error {
	if err := f.retryFailed(ctx, job); err != nil {
		return err
	}
	if err := f.compareRecords(ctx, job); err != nil {
		return err
	}
	return f.compareShardRows(ctx, job, shouldYield)
}

func (f *Filler) compareRecords(ctx context.Context, job *copyJob) error {
	const op = "rebalance.compareRecords"
	for range maxVerifyRounds {
		if f.Paused() {
			return errs.E(op, errs.Busy, "healing is paused")
		}
		layout := f.Layout()
		online, offline := f.Members(layout)
		// A permanently lost drive need not be compared.
		if offline = slices.DeleteFunc(offline, f.Retired); len(offline) > 0 {
			return errs.E(op, errs.Unavailable, "cannot verify the new drive's records: another drive that is needed for the comparison is offline")
		}
		keySlices := f.scopeOf(job, layout).keySlices(layout)
		differingSlices, err := sweep.DifferingAny(ctx, layout, slices.Collect(maps.Values(job.destinations)), online)
		differingSlices = slices.DeleteFunc(differingSlices, func(slice uint16) bool { return !slices.Contains(keySlices, slice) })
		if err != nil || len(differingSlices) == 0 {
			return err
		}
		differingRecords := 0
		copyDiffering := func(registers []sweep.Register) error {
			registers = slices.DeleteFunc(registers, func(register sweep.Register) bool {
				newest, chosen := register.Top()
				upToDate := true
				job.forEachDestinationMember(register.Group, func(pos int, _ node.Drive) {
					upToDate = upToDate && chosen && register.Rows[pos] != nil && register.Rows[pos].State.ID == newest.State.ID
				})
				return upToDate
			})
			differingRecords += len(registers)
			unrepaired, lostCount := f.repairEach(ctx, f.copyRegisters(ctx, job, layout, registers))
			job.state.Bad += int64(lostCount)
			if len(unrepaired) > 0 {
				return errs.E(op, errs.Unavailable, "the new drive is missing records that could not be copied")
			}
			return ctx.Err()
		}
		err = f.readAroundDamage(job, layout, online, func(drives []node.Drive) error {
			return sweep.ReadSlices(ctx, f.Env, layout, drives, differingSlices, copyDiffering)
		})
		if err != nil || differingRecords == 0 {
			return err
		}
	}
	return nil // any remaining differences are new writes
}

// repairEach individually repairs registers that failed in a batch, and returns those that need
// another attempt. A register whose data is lost is only counted. It keeps its repair row and is
// listed in the status.
func (f *Filler) repairEach(ctx context.Context, addrs []*metadata.Address) (unrepaired []*metadata.Address, lostCount int) {
	for _, addr := range addrs {
		if ctx.Err() != nil {
			return append(unrepaired, addr), lostCount
		}
		layout := f.Layout()
		switch complete, err := f.repairer.RepairOnRemainingDrives(ctx, *addr); {
		case errors.Is(err, heal.ErrLost) && !errors.Is(err, heal.ErrNotQueued):
			lostCount++
		case lacksWriteQuorum(layout.Group(layout.PartitionOf(addr.Bucket, addr.Key)), f.Retired) &&
			!errors.Is(err, heal.ErrNotQueued):
			// The repair row takes over. The partition's restart may be waiting for this job.
		case !complete:
			unrepaired = append(unrepaired, addr)
		}
	}
	return unrepaired, lostCount
}

// retryFailed retries the registers that failed earlier, which are listed in job.state.Behind.
func (f *Filler) retryFailed(ctx context.Context, job *copyJob) error {
	state := job.state
	if len(state.Behind) == 0 {
		return nil
	}
	layout := f.Layout()
	var registers []sweep.Register
	for _, cursor := range state.Behind {
		if addr := cursor.Address(); addr != nil {
			registers = append(registers, sweep.UnreadRegister(layout, addr))
		}
	}
	unrepaired, lostCount := f.repairEach(ctx, f.copyRegisters(ctx, job, layout, registers))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Persist the list of lost data before removing those registers from the retry list.
	if err := f.saveLostList(ctx); err != nil {
		return err
	}
	state.Repaired += int64(len(state.Behind) - len(unrepaired) - lostCount)
	state.Behind = nil
	for _, addr := range unrepaired {
		state.Behind = append(state.Behind, sweep.CursorOf(addr))
	}
	if err := job.save(ctx); err != nil {
		return err
	}
	if len(unrepaired) > 0 {
		return errs.E("rebalance.retryFailed", errs.Unavailable, "some records could not be copied to the new drive yet")
	}
	return nil
}
