package heal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/node/probe"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	// inFlightWriteWait is how long a strict survey waits for writes in flight to finish. A write
	// that is still marked as unsettled after this time counts as outstanding.
	inFlightWriteWait = 250 * time.Millisecond
	// maxVerifiedSize is the size of the largest data whose shards a strict survey reads, in bytes.
	maxVerifiedSize = 16 << 20
	// maxIncompleteRegisters is the number of incomplete registers after which a strict survey
	// stops reading shards. Repairs are then still in progress, and further reads would only slow
	// them down.
	maxIncompleteRegisters = 4
)

// Survey is like Outstanding, but checks whether the listed registers are still readable while drives
// are offline.
func (p *Passes) Survey(ctx context.Context, survey health.Survey) health.Outstanding {
	return p.collectOutstanding(ctx, &survey)
}

// localDriveNumbers returns the numbers of the open local drives.
func (p *Passes) localDriveNumbers() (driveNums []uint16) {
	for _, drive := range p.Open() {
		driveNums = append(driveNums, drive.Num())
	}
	return driveNums
}

// lingeringUnsettledWrites returns the registers that have the same unsettled write in two reads of
// a drive, inFlightWriteWait apart. Unlike overdueUnsettledWrites, it includes writes that were
// acknowledged a moment ago and have not reached all drives. It also does not depend on the clock
// of the drive's node.
func (p *Passes) lingeringUnsettledWrites(ctx context.Context, drive node.Drive) (marks []metadata.Address, err error) {
	forEachUnsettledWrite := func(visit func(key string, row *metadata.UnsettledRow)) error {
		var after *metadata.Address
		for rowsRead := 0; rowsRead < maxTasksPerPass; rowsRead += work.ListPage {
			rows, err := drive.Unsettled(ctx, after, work.ListPage)
			for i := range rows {
				visit(string(rows[i].Address.AppendTo(nil)), &rows[i])
			}
			if err != nil || len(rows) < work.ListPage {
				return err
			}
			after = &rows[len(rows)-1].Address
		}
		return errs.E("heal.Survey", errs.Busy, "stopped checking the drive's unfinished writes, because there are too many")
	}
	unsettledSince := map[string]int64{}
	if err := forEachUnsettledWrite(func(key string, row *metadata.UnsettledRow) { unsettledSince[key] = row.Since }); err != nil ||
		len(unsettledSince) == 0 {
		return nil, err
	}
	if !retry.Sleep(ctx, inFlightWriteWait) {
		return nil, ctx.Err()
	}
	err = forEachUnsettledWrite(func(key string, row *metadata.UnsettledRow) {
		if firstUnsettledSince, ok := unsettledSince[key]; ok && firstUnsettledSince == row.Since {
			marks = append(marks, row.Address)
		}
	})
	return marks, err
}

// dropIntactTasks removes the tasks whose rows and shards are all intact. If a key is overwritten
// frequently, its repair row stays on the work list. Without dropIntactTasks, such a row could
// delay a safety decision indefinitely. dropIntactTasks does nothing if there are too many tasks to
// read their shards.
func (p *Passes) dropIntactTasks(ctx context.Context, layout *placement.Layout, tasks map[string]*repairTask) {
	if len(tasks) > maxFullyStoredChecks {
		return
	}
	toCheck := slices.Collect(maps.Values(tasks))
	var incompleteCount atomic.Int32
	var mu sync.Mutex // guards tasks
	work.Each(fullyStoredCheckConcurrency, toCheck, func(task *repairTask) {
		switch {
		case ctx.Err() != nil || incompleteCount.Load() >= maxIncompleteRegisters:
		case p.isFullyStored(ctx, layout, task.Addr) && p.isIntact(ctx, layout, task.Addr):
			mu.Lock()
			defer mu.Unlock()
			delete(tasks, task.Key)
		default:
			incompleteCount.Add(1)
		}
	})
}

// isIntact reports whether every shard of a register passes verification. It returns false for data
// that is too large to read quickly.
func (p *Passes) isIntact(ctx context.Context, layout *placement.Layout, addr metadata.Address) bool {
	errUnverified := errs.E("heal.isIntact", errs.Unavailable, "a shard could not be verified as intact")
	prober := probe.Prober{Drive: p.Drive, Check: probe.Verify(probe.Unthrottled)}
	return p.forEachData(ctx, layout, addr, func(group placement.Group, data *metadata.Data) error {
		for chunkIndex := range data.Chunks() {
			holders, err := probe.Locate(work.ChunkGroup(layout, group, data, chunkIndex), data)
			if err != nil || data.Size > maxVerifiedSize {
				return errUnverified
			}
			for shardIndex, shardHolders := range holders {
				if prober.On(ctx, shardHolders.Member, work.ChunkOf(addr, data, chunkIndex), shardIndex).Evidence != probe.Intact {
					return errUnverified
				}
			}
		}
		return nil
	}) == nil
}

// forEachData reads a register and calls visit for the data that it references. It fails if there
// are more than maxDataIDsPerRegister items.
func (p *Passes) forEachData(
	ctx context.Context, layout *placement.Layout, addr metadata.Address,
	visit func(placement.Group, *metadata.Data) error,
) error {
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	view, err := p.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return err
	}
	dataCount := 0
	return p.Versions(group, addr, view, work.ExistingThroughout).EachData(ctx, nil, func(data *metadata.Data) error {
		if dataCount++; dataCount > maxDataIDsPerRegister || data.Chunks() > maxChunksPerDataID {
			return errs.E("heal.forEachData", errs.Busy, "skipped checking an object, because it has too many shards")
		}
		return visit(group, data)
	})
}

// maxReadabilityChecks is the number of registers whose shards one survey counts.
const maxReadabilityChecks = 64

// checkReadability checks whether registers are still readable despite the drives that are offline or
// listed for repair. It counts the shards of some of the registers at risk, and returns the results by
// task key. It uses at most half of the time that ctx allows.
func (p *Passes) checkReadability(
	ctx context.Context, layout *placement.Layout, tasks map[string]*repairTask, verified map[string]*verification,
) map[string]health.Readability {
	isAtRisk := p.riskTest(layout)
	var toCheck []*repairTask
	for _, wasVerified := range []bool{false, true} { // Start with the unverified registers.
		for _, task := range tasks {
			if len(toCheck) < maxReadabilityChecks && (verified[task.Key] != nil) == wasVerified && isAtRisk(task) {
				toCheck = append(toCheck, task)
			}
		}
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	var mu sync.Mutex // guards the map below
	results := map[string]health.Readability{}
	work.Each(fullyStoredCheckConcurrency, toCheck, func(task *repairTask) {
		readability := health.Readable
		p.mu.Lock()
		if retryState := p.backoffs[task.Key]; retryState != nil && retryState.tooFewShards {
			readability = health.Unchecked // Some of the shards that exist may be damaged.
		}
		p.mu.Unlock()
		err := p.forEachData(ctx, layout, task.Addr, func(group placement.Group, data *metadata.Data) error {
			for chunkIndex := range data.Chunks() {
				if p.Spare(ctx, layout, group, data, chunkIndex) < 0 {
					readability = health.Unreadable
				}
			}
			return ctx.Err()
		})
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			results[task.Key] = readability
		}
	})
	return results
}

// riskTest returns a function that reports whether the lists leave it open if a register is
// readable.
func (p *Passes) riskTest(layout *placement.Layout) func(*repairTask) bool {
	online := map[uint16]bool{}
	allOnline := true
	for _, member := range layout.Drives() {
		_, online[member.Num] = p.Drive(member.Num)
		allOnline = allOnline && online[member.Num]
	}
	return func(task *repairTask) bool {
		listsTooMany := estimateRedundancy(layout, task, online) < 0
		if allOnline { // The register then counts as readable unless specific drives are missing it.
			return listsTooMany && task.namesSpecificMembers(layout)
		}
		return listsTooMany || len(task.drivesWithUnsettledMark) > 0
	}
}

// namesSpecificMembers reports whether the task's work list entries identify the members that need
// repair. Unsettled marks and rows that list every member do not.
func (t *repairTask) namesSpecificMembers(layout *placement.Layout) bool {
	group := layout.Group(layout.PartitionOf(t.Addr.Bucket, t.Addr.Key))
	listed := slices.Compact(slices.Sorted(slices.Values(t.positions)))
	return len(t.drivesWithUnsettledMark) == 0 && len(listed) < len(group.Drives)
}

// undecodableRegisters returns the registers whose last repair could not read enough shards without
// proving a loss, for example because online drives report read errors.
func (p *Passes) undecodableRegisters(tasks map[string]*repairTask) map[string]health.Readability {
	p.mu.Lock()
	defer p.mu.Unlock()
	results := map[string]health.Readability{}
	for key := range tasks {
		if retryState := p.backoffs[key]; retryState != nil && retryState.tooFewShards && retryState.lostAddr == nil {
			results[key] = health.Unreadable
		}
	}
	return results
}

// MissingEpochs returns those of the given drives that cannot serve one of their partitions,
// because they were offline when its members changed. It includes drives that do not respond.
func (r *Returned) MissingEpochs(ctx context.Context, drives []uint16) (drivesMissingEpochs []uint16) {
	layout := r.Layout()
	for _, driveNum := range drives {
		partitions := slices.DeleteFunc(layout.PartitionsOf(driveNum),
			func(partition uint32) bool { return layout.Group(partition).Epoch <= 1 })
		drive, ok := r.Drive(driveNum)
		if !ok || len(partitions) == 0 {
			continue
		}
		epochs, err := drive.Installed(ctx, partitions)
		missesEpoch := err != nil || len(epochs) != len(partitions)
		for i := 0; !missesEpoch && i < len(epochs); i++ {
			missesEpoch = epochs[i] < layout.Group(partitions[i]).Epoch
		}
		if missesEpoch {
			drivesMissingEpochs = append(drivesMissingEpochs, driveNum)
		}
	}
	return drivesMissingEpochs
}
