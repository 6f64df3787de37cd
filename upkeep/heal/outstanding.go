package heal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// settleTimeout is how long a write may take to reach all members. A write that a drive still marks
// as unsettled after this time counts as outstanding. Younger writes are still in flight.
const settleTimeout = minBackoff

// Outstanding reads the work lists of the local drives and reports the data that may be missing
// from some drives. It fills in every field of the result except Behind and those about profiles. The
// result covers all writes that were acknowledged at least settleTimeout ago.
//
// The result omits registers that are on a work list but are not missing anything. Examples are
// registers that only need to be marked as decided, or that wait for released data to be deleted.
//
// Outstanding changes nothing, and returns no later than when ctx is done. Its memory does not
// depend on the number of repair rows. If they cannot all be read in time, it sets the field More.
func (p *Passes) Outstanding(ctx context.Context) health.Outstanding {
	return p.collectOutstanding(ctx, nil)
}

// collectOutstanding implements Outstanding and Survey. It reads the work lists of the local drives,
// and reports those that it could not read in the Silent field. survey is nil for Outstanding.
func (p *Passes) collectOutstanding(ctx context.Context, survey *health.Survey) health.Outstanding {
	driveNums := p.localDriveNumbers()
	drives := p.Local()
	strict := survey != nil && survey.Strict
	var result health.Outstanding
	layout := p.Layout()
	if layout == nil {
		return result
	}
	// Only a bounded sample of the registers is checked on the drives. The others are counted as their
	// lists describe them.
	wants := newWantCounter(layout)
	sample := p.newTaskSample(layout)
	read, more := p.forEachOutstanding(ctx, drives, strict, func(task *repairTask) {
		if !sample.add(task) {
			wants.add(task, nil, health.Unchecked)
		}
	})
	result.More = more
	for _, driveNum := range driveNums {
		if !read[driveNum] {
			result.Silent = append(result.Silent, driveNum)
		}
	}

	tasks := sample.tasks
	p.dropFullyStoredTasks(ctx, layout, tasks)
	verifications := p.stillValidVerifications(ctx, layout, tasks)
	var readability map[string]health.Readability
	if strict {
		p.dropIntactTasks(ctx, layout, tasks)
	} else if verifications == nil { // All drives are online.
		// A repair row accumulates the drives that missed any write to its key, so it can list too many.
		readability = p.checkReadability(ctx, layout, tasks, nil)
		maps.Copy(readability, p.undecodableRegisters(tasks))
	} else if survey != nil {
		readability = p.checkReadability(ctx, layout, tasks, verifications)
	}
	for key, task := range tasks {
		wants.add(task, verifications[key], readability[key])
	}
	result.Wants = wants.list()
	slices.Sort(result.Silent)
	return result
}

const (
	// maxFullyStoredChecks is the maximum number of registers that Outstanding checks on the
	// drives. Any further registers count as needing repair. fullyStoredCheckConcurrency is the
	// number of concurrent checks.
	maxFullyStoredChecks        = 256
	fullyStoredCheckConcurrency = 4
	// verificationValidPasses is how long the shards of a verified register are assumed to stay
	// intact, in multiples of the interval between passes. After that time, a pass has read them
	// again.
	verificationValidPasses = 3
)

// dropFullyStoredTasks removes the tasks whose registers are fully stored.
//
// An unsettled mark means only that some members did not respond to a write. If a task has only
// such marks, it is enough to check that the rows and shards exist.
//
// A repair row, however, may refer to a shard that exists but is damaged. A task with repair rows
// is therefore removed only under two conditions: a pass has recently verified the register, and
// the existence check shows that no incomplete write has happened since.
func (p *Passes) dropFullyStoredTasks(ctx context.Context, layout *placement.Layout, tasks map[string]*repairTask) {
	now := p.Now()
	var toCheck []*repairTask
	p.mu.Lock()
	for key, task := range tasks {
		if p.mayBeFullyStored(task, p.backoffs[key], now) && len(toCheck) < maxFullyStoredChecks {
			toCheck = append(toCheck, task)
		}
	}
	p.mu.Unlock()
	var mu sync.Mutex // guards tasks
	work.Each(fullyStoredCheckConcurrency, toCheck, func(task *repairTask) {
		if p.isFullyStored(ctx, layout, task.Addr) {
			mu.Lock()
			defer mu.Unlock()
			delete(tasks, task.Key)
		}
	})
}

// mayBeFullyStored reports whether dropFullyStoredTasks may remove a task. retryState may be nil.
func (p *Passes) mayBeFullyStored(task *repairTask, retryState *backoffState, now time.Time) bool {
	recentlyVerified := retryState != nil && retryState.awaitingGracePeriod &&
		(!retryState.expired(now) || now.Sub(retryState.until) < verificationValidPasses*p.Every)
	return recentlyVerified || len(task.repairRows) == 0
}

// stillValidVerifications returns the registers whose last verification is still valid, by task
// key. A pass has verified such a register on all responding drives. As far as this process knows,
// the register has not been written or reported as damaged since.
//
// It returns nil if all drives are online, because dropFullyStoredTasks then checks every member.
func (p *Passes) stillValidVerifications(
	ctx context.Context, layout *placement.Layout, tasks map[string]*repairTask,
) map[string]*verification {
	isOnline := func(driveNum uint16) bool { _, ok := p.Drive(driveNum); return ok }
	if !slices.ContainsFunc(layout.Drives(), func(d placement.Drive) bool { return !isOnline(d.Num) }) {
		return nil
	}
	verifications := map[string]*verification{}
	p.mu.Lock()
	for key, task := range tasks {
		retryState := p.backoffs[key]
		if retryState == nil || retryState.verified == nil || len(task.drivesWithUnsettledMark) > 0 || len(task.repairRows) == 0 ||
			len(verifications) >= maxStateRechecks ||
			slices.ContainsFunc(task.repairRows, func(row repairRowRef) bool {
				return !slices.ContainsFunc(retryState.verified.repairRows, func(verifiedRow repairRowRef) bool {
					return row.drive == verifiedRow.drive && row.requestID == verifiedRow.requestID
				})
			}) {
			continue
		}
		verifications[key] = retryState.verified
	}
	p.mu.Unlock()
	maps.DeleteFunc(verifications, func(key string, lastVerification *verification) bool {
		// Discard the result if a drive has come back online and the data spans several partitions.
		// That drive may be missing a shard of a later chunk. Such a chunk is in another partition,
		// and a health.Want can describe only the register's own partition.
		return lastVerification.spansPartitions &&
			(layout.Number() != lastVerification.layoutNumber || slices.ContainsFunc(lastVerification.offline, isOnline)) ||
			!p.hasVerifiedState(ctx, layout, tasks[key], lastVerification)
	})
	return verifications
}

// maxStateRechecks limits the number of registers that stillValidVerifications reads from local
// drives.
const maxStateRechecks = 10_000

// hasVerifiedState reports whether the register is still in the state that a pass verified. It
// reads the row from a local drive that has a repair row for the register.
func (p *Passes) hasVerifiedState(ctx context.Context, layout *placement.Layout, task *repairTask, lastVerification *verification) bool {
	group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
	driveNum := task.repairRows[0].drive
	drive, ok := p.Drive(driveNum)
	if !ok || group.Position(driveNum) < 0 || group.Epoch != lastVerification.epoch {
		return false
	}
	reply, err := drive.Read(ctx, &metadata.ReadRequest{Header: metadata.Header{Drive: driveNum, Partition: group.Partition,
		Epoch: group.Epoch, BucketEpoch: ^uint64(0)}, Address: task.Addr})
	switch {
	case err != nil:
		return false
	case reply.Row == nil:
		return lastVerification.state.IsZero()
	}
	return reply.Row.State.ID == lastVerification.state
}

// isFullyStored reports whether all members have the same row for a register, and every shard is
// present with the correct length. It also returns false if that cannot be determined cheaply.
func (p *Passes) isFullyStored(ctx context.Context, layout *placement.Layout, addr metadata.Address) bool {
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	var row *metadata.Row
	for pos, driveNum := range group.Drives {
		drive, ok := p.Drive(driveNum)
		if !ok {
			return false
		}
		reply, err := drive.Read(ctx, &metadata.ReadRequest{Header: metadata.Header{Drive: driveNum,
			Partition: group.Partition, Epoch: group.Epoch, BucketEpoch: ^uint64(0)}, Address: addr})
		if err != nil || pos > 0 && (reply.Row == nil) != (row == nil) || row != nil && reply.Row.State.ID != row.State.ID {
			return false
		}
		row = reply.Row
	}
	if row == nil {
		return true
	}
	errIncomplete := errs.E("heal.isFullyStored", errs.NotFound,
		"cannot confirm that the object has all its shards: one is missing, or there are too many to check")
	dataCount := 0
	return p.Bodies(ctx, group, addr, &metadata.View{State: &row.State, Ballot: row.Ballot}, func(data *metadata.Data) error {
		if dataCount++; dataCount > maxDataIDsPerRegister || data.Chunks() > maxChunksPerDataID {
			return errIncomplete
		}
		for chunkIndex := range data.Chunks() {
			if p.Spare(ctx, layout, group, data, chunkIndex) < int(data.Profile.Parity) {
				return errIncomplete
			}
		}
		return nil
	}) == nil
}

// overdueUnsettledWrites returns the registers with a write that a drive has marked as unsettled
// for too long. It returns at most about maxTasksPerPass registers.
func (p *Passes) overdueUnsettledWrites(ctx context.Context, drive node.Drive) (marks []metadata.Address, err error) {
	now := p.Now()
	overdueBefore, futureDatedAfter := now.Add(-settleTimeout).UnixNano(), now.Add(work.ClockSkew).UnixNano()
	var after *metadata.Address
	for len(marks) < maxTasksPerPass {
		rows, err := drive.Unsettled(ctx, after, work.ListPage)
		if err != nil {
			return marks, err
		}
		for i := range rows {
			if rows[i].Since <= overdueBefore || rows[i].Since > futureDatedAfter {
				marks = append(marks, rows[i].Address)
			}
		}
		if len(rows) < work.ListPage {
			break
		}
		after = &rows[len(rows)-1].Address
	}
	return marks, nil
}
