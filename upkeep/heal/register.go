package heal

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Repairs brings individual registers up to date with their chosen state. A register is the
// replicated metadata record of an object, an upload or a part. Its chosen state is the one that a
// quorum has accepted, and each member of its partition stores a copy, called a row.
//
// Two kinds of work list entries on the drives request a repair. A repair row lists the members
// that are known to need one. An unsettled mark flags a write that may not have reached all
// members.
type Repairs struct {
	*work.Env
	Lists  *Lists
	Shards *Shards
	// WriteOffs is required if records can have write-offs.
	WriteOffs          *object.Losses
	tombstoneCollector *TombstoneCollector
	garbageCollector   *Garbage
	lostRecords        *Lost
}

// NewRepairs returns a Repairs that uses the given components.
func NewRepairs(workLists *Lists, shardRepairer *Shards, tombstoneCollector *TombstoneCollector, garbageCollector *Garbage) *Repairs {
	return &Repairs{
		Env:                workLists.Env,
		Lists:              workLists,
		Shards:             shardRepairer,
		tombstoneCollector: tombstoneCollector,
		garbageCollector:   garbageCollector,
		lostRecords:        &Lost{log: workLists.Logger, bucketName: workLists.BucketName},
	}
}

// opRepair is the operation name in the errors of repairRegister and its steps.
const opRepair = "heal.repairRegister"

// readForRepair reads a register's chosen state. It uses the highest bucket epoch to bypass the
// fence of a bucket deletion. That is safe, because a repair proposes nothing new.
func (r *Repairs) readForRepair(ctx context.Context, group placement.Group, addr metadata.Address) (*metadata.View, error) {
	return r.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: highestBucketEpoch})
}

// onlinePositions returns the indexes of the group's members that are online.
func (r *Repairs) onlinePositions(group placement.Group) (online []int) {
	for pos, driveNum := range group.Drives {
		if _, ok := r.Drive(driveNum); ok {
			online = append(online, pos)
		}
	}
	return online
}

// repairRegister brings the shards and rows of one register up to date with its chosen state. It
// then removes the members that it verified from the repair rows. The decisions are in
// repairplan.go.
func (r *Repairs) repairRegister(ctx context.Context, task *repairTask) (repairOutcome, error) {
	layout := r.Layout()
	group := layout.Group(layout.PartitionOf(task.Addr.Bucket, task.Addr.Key))
	_, bucketExists, err := r.Buckets.BucketEpoch(ctx, task.Addr.Bucket)
	if err != nil {
		return repairFailed, errs.Wrap(opRepair, err)
	}
	if !bucketExists {
		return r.repairInDeletedBucket(ctx, task, layout, group)
	}
	view, err := r.readForRepair(ctx, group, task.Addr)
	if err != nil {
		return repairFailed, errs.Wrap(opRepair, err)
	}

	// Each round repairs one state, and then reads the register again. If the register is
	// unchanged, the repair is complete. Otherwise the next round examines only the data that was
	// added since. A register that keeps changing is finished with the last state that was
	// repaired.
	shards := newShardReport(task.earlier, layout)
	var last *repairedState // the last round that succeeded
	for range maxRepairRounds {
		earlierRows := len(task.repairRows)
		plan, err := r.repairState(ctx, task, layout, group, view, &shards)
		if last != nil && onlyOtherWriters(err) {
			break // The newest write is still storing its last shard.
		}
		if err != nil && !errors.Is(err, errRowsRaced) { // After a race, try the newer state.
			return repairFailed, errs.Wrap(opRepair, err)
		}
		if plan.damageRemains {
			return repairFailed, nil
		}
		if err == nil {
			verified := &verification{
				state:           work.StateOf(view),
				offline:         slices.Compact(slices.Sorted(slices.Values(plan.offline))),
				intactData:      shards.dataAwaitingDrives(plan.offline),
				spansPartitions: shards.spansPartitions,
				epoch:           group.Epoch,
				layoutNumber:    layout.Number(),
			}
			last = &repairedState{view: view, plan: plan, verification: verified, earlierRows: earlierRows}
		}

		view, err = r.readForRepair(ctx, group, task.Addr)
		if err != nil {
			return repairFailed, errs.Wrap(opRepair, err)
		}
		if last != nil && work.SameState(last.view, view) {
			last.current = true
			break
		}
	}

	if last == nil {
		return changedConcurrently, nil
	}
	if !last.current {
		// Clear only the repair rows that were known before the repaired state was read. A drive
		// keeps one repair row per register, so a row that this repair has written since then may
		// also stand for a later write, which is not verified.
		task.repairRows = task.repairRows[:last.earlierRows]
	}
	task.verified = last.verification
	return r.finishRepair(ctx, task, group, last)
}

// maxRepairRounds limits the states of a busy register that one repair examines.
const maxRepairRounds = 3

// repairedState is a state whose shards and rows have been repaired as far as possible.
type repairedState struct {
	view         *metadata.View
	plan         repairPlan
	verification *verification
	earlierRows  int  // the number of the task's repair rows that were known before the state was read
	current      bool // The register is still in this state.
}

// repairState repairs the shards of a state that the report does not cover yet, and then updates the
// rows. It adds its findings to the report.
func (r *Repairs) repairState(
	ctx context.Context, task *repairTask, layout *placement.Layout, group placement.Group, view *metadata.View, shards *shardReport,
) (repairPlan, error) {
	err := r.repairShards(ctx, layout, group, task.Addr, view, shards)
	state := loss.Readable
	mustRecheckWriteOff := shards.hasWriteOff && err == nil
	if len(shards.lost) > 0 || mustRecheckWriteOff {
		var readErr error
		state, readErr = r.classifyRegister(ctx, group, task.Addr, shards.lost)
		if readErr != nil {
			return repairPlan{}, readErr
		}
	}

	task.writtenOff = state == loss.WrittenOff
	if state == loss.Lost {
		err = errors.Join(r.recordLoss(ctx, task, group, view), err)
	} else if shards.unreadable && !task.writtenOff {
		err = errors.Join(err, r.recordDamage(ctx, task, group))
	}
	if err != nil {
		return repairPlan{}, err
	}
	if shards.damaged == 0 && (len(shards.offline) == 0 || task.writtenOff) {
		r.lostRecords.remove(task.Addr)
	}

	online := r.onlinePositions(group)
	plan := planRepair(repairFacts{
		members:          group.Drives,
		online:           online,
		shards:           *shards,
		listedPositions:  task.positions,
		hasRepairRow:     len(task.repairRows) > 0,
		hasUnsettledMark: len(task.drivesWithUnsettledMark) > 0,
	})
	err = r.updateRows(ctx, task, group, view, online, plan)
	if errors.Is(err, metadata.ErrResyncRaced) {
		err = errRowsRaced
	}
	return plan, err
}

// errRowsRaced means that a round repaired the shards, but concurrent writes kept it from updating
// the rows.
var errRowsRaced = errs.E(opRepair, errs.Conflict, "the record changed while its copies were being updated")

// repairShards verifies every shard that a register references throughout the call, and rewrites those
// that are missing or damaged. It skips the data that the report already covers. A chunk that fails
// does not stop the repair of the others.
func (r *Repairs) repairShards(
	ctx context.Context, layout *placement.Layout, group placement.Group, addr metadata.Address, view *metadata.View,
	report *shardReport,
) error {
	var failures []error
	recordIfWrittenOff := func(v *metadata.Version) bool {
		report.hasWriteOff = report.hasWriteOff || v.WriteOff != nil
		return true
	}
	err := r.Versions(group, addr, view, work.ExistingThroughout).EachData(ctx, recordIfWrittenOff, func(data *metadata.Data) error {
		if report.examined[data.ID] {
			return nil
		}
		report.examined[data.ID] = true
		report.spansPartitions = report.spansPartitions || data.Chunks() > 1
		if report.verifiedEarlier[data.ID] {
			return nil
		}

		for chunkIndex := range data.Chunks() {
			problems, err := r.Shards.Chunk(ctx, layout, group, addr, data, chunkIndex)
			report.offline = append(report.offline, problems.offline...)
			report.damaged += problems.damaged
			report.unreadable = report.unreadable || problems.unreadable
			if errors.Is(err, ErrLost) {
				// The caller decides from the evidence whether the chunk counts as a loss.
				report.lost[data.ID] = problems.lossEvidence
				err = problems.pendingMoveErr
			}
			failures = append(failures, err)
		}
		return ctx.Err()
	})
	return errors.Join(append(failures, err)...)
}

// updateRows brings the rows of the online members up to date. It must run after repairShards,
// because it also removes the register's unsettled mark, which until then records that shards may
// be missing.
func (r *Repairs) updateRows(
	ctx context.Context, task *repairTask, group placement.Group, view *metadata.View, online []int, plan repairPlan,
) error {
	if plan.queueRepair {
		if err := r.Lists.queueForAllMembers(ctx, task, group); err != nil {
			return err
		}
	}

	settledBallot := work.StateOf(view)
	if plan.keepUnsettledMarks {
		settledBallot = metadata.Ballot{} // The zero ballot settles no write.
	}
	return r.Meta.ResyncVerified(ctx, group, task.Addr, online, settledBallot)
}

// finishRepair deletes the released data of a verified state, and updates the work lists.
//
// If the register has changed since, finishRepair still clears the repair rows that were known
// before the verified state was read, but leaves the unsettled marks. This loses no later write
// that needs repair. Such a write has an unsettled mark, or has changed the token of the repair row
// (RepairRow.Asked), which keeps the row from being cleared.
func (r *Repairs) finishRepair(
	ctx context.Context, task *repairTask, group placement.Group, repaired *repairedState,
) (repairOutcome, error) {
	plan := repaired.plan
	state := repaired.view.State
	var requiredState *metadata.View // If nil, the rows are cleared in any state.
	if repaired.current {
		requiredState = repaired.view
	}
	// With keepListed, each repair row keeps one member, so that the register stays on the work
	// list.
	clearRows := func(keepListed bool) error {
		return r.Lists.clearRepairRows(ctx, task, group, requiredState, plan.verifiedPositions, keepListed)
	}

	if plan.unlistVerifiedBeforeGC && hasDeadDataToCollect(state) {
		if err := clearRows(true); err != nil {
			return repairFailed, errs.Wrap(opRepair, err)
		}
	}

	deadDataDeleted, err := r.garbageCollector.collectDeadList(ctx, task.Addr, state)
	task.deadDataRemains = !deadDataDeleted
	task.deadDataDeleted = deadDataDeleted && task.Addr.Kind != metadata.KindPart && hasDeadDataToCollect(state)
	outcome, update := plan.decideOutcome(deadDataDeleted, err != nil)
	switch {
	case update == keepEntries:
	case update == removeVerifiedMembers:
		// If released data remains, a repair row must remain too.
		err = errors.Join(err, clearRows(!deadDataDeleted))
	case repaired.current: // Nothing is left to do, so remove the repair rows and the marks.
		if state != nil && state.Current == nil {
			r.tombstoneCollector.Hint(&task.Addr)
		}
		err = r.Lists.clearEntries(ctx, task, group, repaired.view, plan.verifiedPositions)
	default: // The register has changed, so its marks must stay.
		err = clearRows(false)
		if len(task.drivesWithUnsettledMark) > 0 {
			outcome = verifiedWhileChanging
		}
	}
	return outcome, err
}

// repairInDeletedBucket is repairRegister for a bucket that no longer exists. The bucket was fenced
// against writes and verified to be empty, so no shard needs verification. However, the released
// data of its last objects may still be on the drives.
func (r *Repairs) repairInDeletedBucket(
	ctx context.Context, task *repairTask, layout *placement.Layout, group placement.Group,
) (repairOutcome, error) {
	view, err := r.readForRepair(ctx, group, task.Addr)
	if err == nil && view.State != nil && view.State.Current != nil {
		// The register still has a version. It comes from a write that only a few drives had
		// accepted when the bucket was checked for emptiness, and none of those drives took part in
		// the check. The write was never acknowledged, and nothing else would remove it.
		err = r.garbageCollector.writeTombstone(ctx, group, highestBucketEpoch, task.Addr)
		if err == nil {
			view, err = r.readForRepair(ctx, group, task.Addr)
		}
	}
	if err != nil {
		return repairFailed, errs.Wrap(opRepair, err)
	}

	// A member that missed the tombstone still references the data in its row. Update the members
	// now. Otherwise such a member would never delete the data: not as garbage, not as an orphan,
	// and not through State.Dead.
	online := r.onlinePositions(group)
	if err := r.Meta.ResyncVerified(ctx, group, task.Addr, online, work.StateOf(view)); err != nil {
		return repairFailed, errs.Wrap(opRepair, err)
	}

	// The update queries all members, so it can complete an unacknowledged write that the read has
	// missed. The register must then stay on the work lists, so that the next attempt removes it.
	latest, err := r.readForRepair(ctx, group, task.Addr)
	if err != nil {
		return repairFailed, errs.Wrap(opRepair, err)
	}
	if latest.State != nil && latest.State.Current != nil {
		return changedConcurrently, nil
	}

	task.verified = &verification{state: work.StateOf(view), epoch: group.Epoch, layoutNumber: layout.Number()}
	deadDataDeleted, err := r.garbageCollector.collectDeadList(ctx, task.Addr, view.State)
	if err != nil || len(online) < len(group.Drives) {
		return repairBlocked, err
	}
	if !deadDataDeleted {
		return Verified, nil
	}
	return fullyRepaired, r.Lists.clearEntries(ctx, task, group, nil, task.positions)
}

// recordLoss lists a register as lost, and returns ErrLost if it succeeds. It still updates the rows.
func (r *Repairs) recordLoss(ctx context.Context, task *repairTask, group placement.Group, view *metadata.View) error {
	r.lostRecords.add(task.Addr)
	if err := r.recordDamage(ctx, task, group); err != nil {
		return err
	}
	if err := r.Meta.ResyncVerified(ctx, group, task.Addr, r.onlinePositions(group), work.StateOf(view)); err != nil {
		return err
	}
	return errors.Join(ErrLost, errTooFewShards)
}

// recordDamage leaves a repair row that lists all members on every online member. Such a row
// reports that data may be unreadable (object.ReportsDamage), which a replicated deletion checks
// first.
func (r *Repairs) recordDamage(ctx context.Context, task *repairTask, group placement.Group) error {
	drivesReportingDamage := 0
	queuedTasks, _ := r.Lists.readRepairTasksOfKey(ctx, group, task.Addr, task.Addr.Kind) // An unread row is written again.
	for _, row := range getOrAddTask(queuedTasks, task.Addr).repairRows {
		if row.reportsDamage(uint8(len(group.Drives) - 1)) {
			drivesReportingDamage++
		}
	}

	if drivesReportingDamage >= len(r.onlinePositions(group)) {
		return nil // A needless request would end the backoff on other nodes.
	}
	return r.Lists.queueForAllMembers(ctx, task, group)
}

// ReportLoss lists a register that the caller has found to be lost. It queues a repair, unless the
// caller has seen one.
func (r *Repairs) ReportLoss(ctx context.Context, addr metadata.Address, alreadyQueued bool) error {
	r.lostRecords.add(addr)
	if alreadyQueued {
		return nil
	}
	defer r.Lists.Nudge()
	return r.Lists.QueueRepair(ctx, addr)
}

// Classify attempts to repair a register, and returns Lost or WrittenOff if that is the state of
// its data. Otherwise it returns Readable, or Unavailable if the attempt was incomplete.
func (r *Repairs) Classify(ctx context.Context, addr metadata.Address) loss.State {
	task := getOrAddTask(map[string]*repairTask{}, addr)
	result, err := r.repairRegister(ctx, task)
	switch {
	case errors.Is(err, ErrLost):
		return loss.Lost
	case err != nil || !r.verifiedOnRemainingDrives(task, result):
		return loss.Unavailable
	}
	return loss.Classify(loss.Facts{WrittenOff: task.writtenOff})
}

// verifiedOnRemainingDrives reports whether a repair has verified a register on all drives that are
// not retired.
func (r *Repairs) verifiedOnRemainingDrives(task *repairTask, result repairOutcome) bool {
	if result >= Verified { // Outcomes are ordered from worst to best.
		return true
	}
	if result != repairBlocked || len(task.verified.offline) == 0 {
		return false
	}
	mayReturn := func(driveNum uint16) bool { return !r.Retired(driveNum) }
	return !slices.ContainsFunc(task.verified.offline, mayReturn)
}

// ErrNotQueued reports that a register could not be repaired and that no drive stored a repair row
// for it. The caller must not advance past the register.
var ErrNotQueued = errs.E("heal.RepairRecord", errs.Unavailable, "failed to queue the unfinished repair: no drive could store it")

// RepairRecord repairs a register immediately. If the repair is incomplete, it adds a repair row.
// If that fails too, the error includes ErrNotQueued.
func (r *Repairs) RepairRecord(ctx context.Context, addr metadata.Address) (repairOutcome, error) {
	return r.repairOrQueue(ctx, getOrAddTask(map[string]*repairTask{}, addr))
}

// RepairOnRemainingDrives is like RepairRecord, and reports whether the register was verified on all
// drives that are not retired. A job that replaces retired members must not wait for more.
func (r *Repairs) RepairOnRemainingDrives(ctx context.Context, addr metadata.Address) (complete bool, err error) {
	task := getOrAddTask(map[string]*repairTask{}, addr)
	result, err := r.repairOrQueue(ctx, task)
	return err == nil && r.verifiedOnRemainingDrives(task, result), err
}

// repairOrQueue repairs a register, and adds a repair row if the register could not be verified.
func (r *Repairs) repairOrQueue(ctx context.Context, task *repairTask) (repairOutcome, error) {
	result, err := r.repairRegister(ctx, task)
	if result < Verified || err != nil {
		if queueErr := r.Lists.QueueRepair(ctx, task.Addr); queueErr != nil {
			return result, errors.Join(ErrNotQueued, queueErr, err)
		}
		r.Lists.Nudge()
	}
	return result, err
}
