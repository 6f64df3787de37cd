package rebalance

import (
	"context"
	"errors"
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
	installConcurrency = 64 // rows written concurrently, so that they share syncs
	// maxRetryListBytes limits the total size in bytes of the addresses that are kept for retry
	// (fillState.Behind). At the limit, copying waits until retries have shortened the list.
	maxRetryListBytes = 32 << 10
	// maxVerifyRounds limits how often rows are compared. If every round repaired its differences,
	// any that remain are due to concurrent writes.
	maxVerifyRounds = 4
)

// fillJob describes a job that copies rows and shards to destination drives, for a rebuild
// (rebuild.go) or a move (move.go). The job walks all registers in address order. For each
// register, it first copies the shards from the source drive of the move. If that is not possible,
// it reconstructs them from the other shards. It reads the new shards back to verify them, and then
// installs the row.
type fillJob struct {
	state        *fillState
	destinations map[uint16]node.Drive // the destination drives
	// selectsMember selects the partition members to fill, by group and member index. If nil, the
	// destination drives are filled in all of their partitions.
	selectsMember   func(group placement.Group, position int) bool
	save            func(context.Context) error // persists the state field
	publishProgress func()                      // publishes progress
}

// Filler copies rows and shards to the destination drives of rebuilds and moves. See fillJob.
type Filler struct {
	*work.Env
	workLists *heal.Lists
	shards    *heal.Shards
	repairs   *heal.Repairs
	// saveLostList persists the list of lost data.
	saveLostList func(context.Context) error
}

// NewFiller returns a Filler. saveLostList persists the list of lost data.
func NewFiller(repairs *heal.Repairs, saveLostList func(context.Context) error) *Filler {
	return &Filler{Env: repairs.Env, workLists: repairs.Lists, shards: repairs.Shards, repairs: repairs,
		saveLostList: saveLostList}
}

// fillState is the persistent progress of a fillJob. After a restart, the work done since the
// last save is repeated, and finds that its results already exist.
type fillState struct {
	After         sweep.Cursor
	Walked        bool // the walk has visited all registers
	Done, Total   int64
	Shards, Bytes int64
	TotalBytes    int64
	Bad, Repaired int64          // records that needed individual repair, and how many of them were repaired
	Behind        []sweep.Cursor // registers that failed and must be retried
}

func (s *fillState) BytesOfBehind() (size int) {
	for _, cursor := range s.Behind {
		size += len(cursor)
	}
	return size
}

// forEachTarget runs the callback for each member of a group that is being filled, with the
// member's index and its drive.
func (f *fillJob) forEachTarget(group placement.Group, visit func(position int, dest node.Drive)) {
	for pos, driveNum := range group.Drives {
		if dest := f.destinations[driveNum]; dest != nil && (f.selectsMember == nil || f.selectsMember(group, pos)) {
			visit(pos, dest)
		}
	}
}

// fillPage copies the next page of registers to the destination drives.
func (f *Filler) fillPage(ctx context.Context, fill *fillJob) error {
	layout := f.Layout()
	online, offline := f.Members(layout)
	var emptyDrives []uint16
	for driveNum := range fill.destinations {
		if !slices.ContainsFunc(online, func(drive node.Drive) bool { return drive.Num() == driveNum }) {
			return errs.E("rebalance.fillPage", errs.Unavailable, "the new drive is not in service")
		}
		if fill.selectsMember == nil {
			emptyDrives = append(emptyDrives, driveNum) // a drive being rebuilt does not count toward a quorum
		}
	}
	if !f.findsAllRecords(layout, offline, emptyDrives) {
		return errNoReadQuorum
	}
	page, err := sweep.Read(ctx, f.Env, layout, online, fill.state.After.Address(), nil)
	if err != nil {
		return err
	}
	if err := f.Pace.Take(ctx, len(page.List)*work.NominalBytes); err != nil {
		return err
	}
	failed := f.copyRegisters(ctx, fill, layout, page.List)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	f.workLists.QueueNoted(ctx)
	for _, addr := range failed {
		cursor := sweep.CursorOf(addr)
		if len(cursor)+fill.state.BytesOfBehind() > maxRetryListBytes {
			// Retry the failed registers now to shorten the list. This also removes those whose
			// data is lost.
			if err := f.retryFailed(ctx, fill); ctx.Err() != nil || len(cursor)+fill.state.BytesOfBehind() > maxRetryListBytes {
				return errors.Join(err, errs.E("rebalance.fillPage", errs.Unavailable, "too many records could not be copied to the new drive"))
			}
		}
		fill.state.Behind = append(fill.state.Behind, cursor)
		fill.state.Bad++
	}
	fill.state.Done += int64(len(page.List))
	fill.state.After, fill.state.Walked = sweep.CursorOf(page.Next), !page.More
	return fill.save(ctx) // commit point: this page is not visited again
}

// copyRegisters copies the missing rows and shards of the listed registers to the destination
// drives. It returns the registers that failed.
func (f *Filler) copyRegisters(
	ctx context.Context, fill *fillJob, layout *placement.Layout, registers []sweep.Register,
) (failed []*metadata.Address) {
	failures := make([]error, len(registers))
	inlineTasks := make(map[uint16][]*inlineShardTask) // by drive
	// for each entry of the map above, the index of its register in the list
	registerIndexes := make(map[uint16][]int)
	type chunkTask struct {
		register   int
		data       metadata.Data
		chunkIndex uint32
		dest       node.Drive
	}
	var chunkTasks []chunkTask
	for index := range registers {
		register := &registers[index]
		view, err := register.Chosen(ctx, f.Meta)
		if err == nil {
			err = f.Bodies(ctx, register.Group, register.Addr, view, func(data *metadata.Data) error {
				for chunkIndex := range data.Chunks() {
					chunkGroup := work.ChunkGroup(layout, register.Group, data, chunkIndex)
					positions, err := work.PlacesOf(chunkGroup, data)
					if err != nil {
						return err
					}
					fill.forEachTarget(chunkGroup, func(pos int, dest node.Drive) {
						switch shardIndex := slices.Index(positions, pos); {
						case shardIndex < 0:
						case data.Inline():
							inlineTasks[dest.Num()] = append(inlineTasks[dest.Num()],
								&inlineShardTask{Addr: register.Addr, Group: register.Group, Data: *data, Index: shardIndex})
							registerIndexes[dest.Num()] = append(registerIndexes[dest.Num()], index)
						default:
							chunkTasks = append(chunkTasks, chunkTask{index, *data, chunkIndex, dest})
						}
					})
				}
				return ctx.Err()
			})
		}
		failures[index] = err
	}
	for driveNum, shards := range inlineTasks {
		f.fillInline(ctx, fill.destinations[driveNum], shards)
		for i, shard := range shards {
			if index := registerIndexes[driveNum][i]; shard.Err != nil && failures[index] == nil {
				failures[index] = shard.Err
			}
			if shard.Written {
				fill.state.Shards++
				fill.state.Bytes += int64(shard.shardBytes())
			}
		}
	}
	var mu sync.Mutex // guards the error slice, fill.state.Shards and fill.state.Bytes
	work.Each(f.Concurrency, chunkTasks, func(task chunkTask) {
		register := &registers[task.register]
		written, err := f.fillChunk(ctx, layout, register.Group, register.Addr, &task.data, task.chunkIndex, task.dest)
		mu.Lock()
		defer mu.Unlock()
		if err != nil && failures[task.register] == nil {
			failures[task.register] = err
		}
		if written > 0 {
			fill.state.Shards++
			fill.state.Bytes += written
		}
		fill.publishProgress()
	})
	type rowTask struct {
		register, pos int
		dest          node.Drive
	}
	var rowTasks []rowTask
	for index := range registers {
		if failures[index] == nil {
			fill.forEachTarget(registers[index].Group,
				func(pos int, dest node.Drive) { rowTasks = append(rowTasks, rowTask{index, pos, dest}) })
		}
	}
	work.Each(installConcurrency, rowTasks, func(task rowTask) {
		if err := f.installRow(ctx, &registers[task.register], task.pos, task.dest); err != nil {
			mu.Lock()
			failures[task.register] = err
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

// fillChunk ensures that the destination drive has an intact shard of one chunk. It normally writes
// only that shard. The other shards serve as sources, and only the parts that are read are
// verified.
func (f *Filler) fillChunk(
	ctx context.Context, layout *placement.Layout, group placement.Group, addr metadata.Address, data *metadata.Data,
	chunkIndex uint32, dest node.Drive,
) (written int64, err error) {
	chunkGroup, chunk := work.ChunkGroup(layout, group, data, chunkIndex), work.ChunkOf(addr, data, chunkIndex)
	positions, err := work.PlacesOf(chunkGroup, data)
	if err != nil {
		return 0, err
	}
	shardIndex := slices.Index(positions, chunkGroup.Position(dest.Num()))
	err = f.VerifyShard(ctx, dest, chunk, shardIndex)
	if err == nil || ctx.Err() != nil {
		return 0, err
	}
	if errs.Is(err, errs.NotFound) {
		shards := make([]heal.ShardState, data.Profile.N())
		for index := range shards {
			shard := &shards[index]
			shard.Num = chunkGroup.Drives[positions[index]]
			shard.Former = f.Former(chunkGroup, positions[index])
			if shard.Drive, _ = f.Drive(shard.Num); index != shardIndex {
				shard.Good = shard.Drive != nil
				shard.Presumed = true
			}
		}
		shards[shardIndex].Drive = dest
		if err = f.shards.RebuildFiles(ctx, addr, data, chunk, shards, []int{shardIndex}); err == nil && shards[shardIndex].Good {
			return erasure.ShardFileSize(chunk.Profile, chunk.Size), nil
		}
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	// The shard or one of its sources is damaged. Verify and repair all shards of the chunk.
	if _, err := f.shards.Chunk(ctx, layout, group, addr, data, chunkIndex); errors.Is(err, heal.ErrLost) {
		// The record may have changed since it was read. Only RepairRecord, which rereads it,
		// reports a loss.
		return 0, errs.E("rebalance.fillChunk", errs.Unavailable, "too few shards were found; will reread the object's metadata in case it has changed")
	} else if err != nil {
		return 0, err
	}
	if err := f.VerifyShard(ctx, dest, chunk, shardIndex); err != nil {
		return 0, err
	}
	return erasure.ShardFileSize(chunk.Profile, chunk.Size), nil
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

// reconcile retries the failed registers, compares the destination drives with all other drives,
// and repairs the differences. The callback selects the slices of the key hash space to compare. If
// it is nil, all slices are compared.
func (f *Filler) reconcile(ctx context.Context, fill *fillJob, includesSlice func(slice uint16) bool) error {
	if err := f.retryFailed(ctx, fill); err != nil {
		return err
	}
	for driveNum, dest := range fill.destinations {
		if err := f.reconcileDrive(ctx, fill, driveNum, dest, includesSlice); err != nil {
			return err
		}
	}
	return nil
}

func (f *Filler) reconcileDrive(
	ctx context.Context, fill *fillJob, driveNum uint16, dest node.Drive, includesSlice func(slice uint16) bool,
) error {
	const op = "rebalance.reconcileDrive"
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
		differingSlices, err := sweep.Differing(ctx, layout, dest, online)
		if includesSlice != nil {
			differingSlices = slices.DeleteFunc(differingSlices, func(slice uint16) bool { return !includesSlice(slice) })
		}
		if err != nil || len(differingSlices) == 0 {
			return err
		}
		differingRecords := 0
		err = sweep.ReadSlices(ctx, f.Env, layout, online, differingSlices, func(registers []sweep.Register) error {
			registers = slices.DeleteFunc(registers, func(register sweep.Register) bool {
				pos := register.Group.Position(driveNum)
				newest, chosen := register.Top()
				return pos < 0 || chosen && register.Rows[pos] != nil && register.Rows[pos].State.ID == newest.State.ID
			})
			differingRecords += len(registers)
			unrepaired, lostCount := f.repairEach(ctx, f.copyRegisters(ctx, fill, layout, registers))
			fill.state.Bad += int64(lostCount)
			if len(unrepaired) > 0 {
				return errs.E(op, errs.Unavailable, "the new drive is missing records that could not be copied")
			}
			return ctx.Err()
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
		switch complete, err := f.repairs.RepairOnRemainingDrives(ctx, *addr); {
		case errors.Is(err, heal.ErrLost) && !errors.Is(err, heal.ErrUnkept):
			lostCount++
		case lacksWriteQuorum(layout.Group(layout.PartitionOf(addr.Bucket, addr.Key)), f.Retired) &&
			!errors.Is(err, heal.ErrUnkept):
			// The repair row takes over. The partition's restart may be waiting for this job.
		case !complete:
			unrepaired = append(unrepaired, addr)
		}
	}
	return unrepaired, lostCount
}

// retryFailed retries the registers that failed earlier, which are listed in fill.state.Behind.
func (f *Filler) retryFailed(ctx context.Context, fill *fillJob) error {
	state := fill.state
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
	unrepaired, lostCount := f.repairEach(ctx, f.copyRegisters(ctx, fill, layout, registers))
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
	if err := fill.save(ctx); err != nil {
		return err
	}
	if len(unrepaired) > 0 {
		return errs.E("rebalance.retryFailed", errs.Unavailable, "some records could not be copied to the new drive yet")
	}
	return nil
}
