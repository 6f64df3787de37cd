package rebalance

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// planRun is the job that executes the moves of a plan. Only the jobs goroutine uses it, except for
// the fields guarded by Moves.mu. It has three phases:
//
//   - Membership: the destination drives become partition members in batches, with
//     metadata.Client.Swap. A partition is blocked during its swap, and that time is measured. Each
//     partition replaces one member at a time. Its next move starts only when the shards of the
//     previous one have been copied. Pausing healing delays moves that have not started.
//   - Shards: each destination drive receives its rows and shards in a walk (fill.go), which its
//     own node performs (delegate.go).
//   - Verify: the rows of the destination drives are compared with those of the other members.
//     Every shard on a source drive must also be on its destination drive, unless no record
//     references the shard and no write in flight can still add a reference.
//
// The moves are then complete, and the source drives delete their records and shards (cleanup.go).
//
// Progress is stored on the local drives and on some destination drives, so that any process can
// resume the job. A walk covers the moves that were published when it started. Later moves are
// covered by the next walk.
type planRun struct {
	Plan MovePlan
	Term uint64 // 0 until this process has taken over the plan
	// needsNewTerm is true if this process must take over the plan again to get a higher term.
	// Unfinished or failed moves can be retried only under a higher term.
	needsNewTerm         bool
	blockedAttempts      int             // consecutive attempts that left partitions blocked
	lastAttempt          time.Time       // the last attempt that included the blocked partitions
	Size                 int             // partitions in the next batch
	drivesWithSavedState map[uint16]bool // destination drives on which the state was stored
	State                moveProgress
	delegatedProgress    copyProgress // the counts of the nodes' unfinished walks
	Loaded               bool
	rateMeter            work.Meter
	job                  health.Job // guarded by Moves.mu

	keys                   *metadata.KeyList
	unreadable             error // why the last attempt could not read the records of some partitions
	onlyRebuilds           bool  // Partitions are blocked, so no other moves may start.
	cancellationsAttempted int   // canceled moves in the plan at lastAttempt

	// admitted holds the unstarted moves whose destination has enough space. If nil, all have.
	admitted          map[placement.Move]bool
	movesWithoutSpace int
	shortages         []health.Shortage // guarded by Moves.mu
	// rebuildShortages holds the space that rebuilds lack although no other drive can take them. It
	// is guarded by Moves.mu.
	rebuildShortages []health.Shortage
	failed           bool // The last attempt to advance the plan has failed.
}

// moveProgress is the progress of the move job, stored on the drives.
type moveProgress struct {
	Serial uint64
	Plan   uint64
	// Round is the hash of the moves that the current walk covers, or 0 if there is no walk. The
	// walk covers the moves that were published in layouts up to the layout number in Upto.
	Round uint64
	Upto  uint64
	Moves []placement.Move `json:"-"` // not stored: there may be thousands, and the plan has them
	copyProgress
	Swaps          int           // membership changes
	Pause, Longest time.Duration // total and longest time that partitions were blocked
}

func newPlanRun(plan MovePlan) *planRun {
	return &planRun{
		Plan:                 plan,
		Size:                 initialBatchSize,
		keys:                 newKeyList(),
		drivesWithSavedState: make(map[uint16]bool),
		job:                  health.Job{Kind: health.KindMove, State: health.JobRunning, Phase: health.PhaseMembership, Begun: time.Unix(0, plan.Begun)},
	}
}

// Moves executes the layout plan that is in progress, if this process is the one assigned to run
// it.
type Moves struct {
	*work.Env
	workLists          *heal.Lists
	repairer           *heal.Repairs
	shardCopier        *Filler
	rebuilder          *Rebuilds // replacements of lost drives have priority
	checkInvalidations *heal.Invalidations
	deletionWaiter     *Deletions
	Plans              MoveControl // if nil, there are never any plans
	Mover              Mover
	Fences             func() []metadata.Fence // optional
	Batch              int                     // maximum partitions per membership change
	Soon               atomic.Bool             // retry partitions that are in backoff
	// SharedDisks, if set, returns the drives that share a metadata disk.
	SharedDisks func(context.Context) placement.SharedDisks
	// AskFill requests a call of FillLocal, which alone uses the two fields that follow.
	AskFill           work.Signal
	localShardCopier  *Filler
	localCopyFailedAt time.Time

	mu         sync.Mutex // guards the currentRun field, and the job status that it points to
	currentRun *planRun
}

const (
	// These constants control the batch size, which is the number of partitions that are blocked
	// together. Each plan starts with a size of initialBatchSize, and maxBatchSize is the maximum.
	// The size grows if a batch was blocked for less than shortBlockTime, and shrinks if it was
	// blocked for more than longBlockTime.
	//
	// If a batch transferred at most fewRowsThreshold rows, its size was not the cause of any
	// delay. The size then grows unless the batch was blocked for more than longBlockTime, and does
	// not shrink below initialBatchSize. Nor does it if the batch had to scan a drive.
	//
	// If all rows must be copied while the partitions are blocked, Mover.PrepareSwap shortens the
	// batch further.
	maxBatchSize     = 128
	initialBatchSize = 16
	fewRowsThreshold = 256
	shortBlockTime   = time.Second
	longBlockTime    = 3 * time.Second
	// blockedRetryInterval is how often a walk is interrupted to retry blocked partitions. Once
	// more than maxImmediateRetries attempts have failed, the interval doubles with each failure.
	// It doubles at most maxBackoffDoublings times, to 4 minutes.
	blockedRetryInterval = 30 * time.Second
	maxBackoffDoublings  = 3
	// firstSwapTimeout is how long a membership change keeps partitions blocked while it waits for
	// a slow drive that it needs. The timeout doubles with each consecutive attempt, up to
	// CallTimeout.
	firstSwapTimeout = 2 * time.Second
	// maxProgressDrives is the maximum number of destination drives that store the progress, in
	// addition to the local drives.
	maxProgressDrives = 3
)

// NewMoves returns a Moves. If planControl is nil, there are never any moves.
func NewMoves(rebuilder *Rebuilds, planControl MoveControl) *Moves {
	shardCopier := rebuilder.shardCopier
	// Only the jobs goroutine may save the list of lost data. Until it does, the repair rows of the
	// lost registers preserve the list.
	localShardCopier := *shardCopier
	localShardCopier.saveLostList = func(context.Context) error { return nil }
	return &Moves{Env: rebuilder.Env, workLists: shardCopier.workLists, repairer: shardCopier.repairer, shardCopier: shardCopier,
		rebuilder: rebuilder, checkInvalidations: rebuilder.checkInvalidations, deletionWaiter: rebuilder.deletionWaiter, Plans: planControl,
		Mover: rebuilder.Mover, Fences: rebuilder.Fences, Batch: maxBatchSize,
		AskFill: work.NewSignal(), localShardCopier: &localShardCopier}
}

// Open reports whether any process is executing a plan or still has shards to move.
func (m *Moves) Open() bool {
	if m.Plans == nil {
		return false
	}
	if _, ok := m.Plans.Plan(); ok {
		return true
	}
	return len(m.Layout().Moving()) > 0
}

// Published returns how many moves the open plan has published or finished, or 0 if no plan is open.
func (m *Moves) Published() int {
	if m.Plans == nil {
		return 0
	}
	plan, _ := m.Plans.Plan()
	n := plan.Done
	for _, move := range plan.Moves {
		if move.State == placement.MovePublished {
			n++
		}
	}
	return n
}

// Work advances the plan that is in progress. If onlyStartedMoves is set, it only finishes the
// membership changes that are blocking partitions.
func (m *Moves) Work(ctx context.Context, onlyStartedMoves bool) error {
	if m.Plans == nil {
		return nil
	}
	plan, ok := m.Plans.Plan()
	run := m.currentRun
	if run != nil && (!ok || run.Plan.ID != plan.ID) {
		m.finishRun(ctx, run)
		run = nil
	}
	if ok && plan.Elsewhere && run != nil {
		m.Logger.Info("another node has taken over the layout plan", "plan", plan.ID)
		m.mu.Lock()
		m.currentRun = nil // the progress remains on the drives
		m.mu.Unlock()
	}
	if !ok || plan.Elsewhere {
		return nil
	}
	if run == nil {
		run = newPlanRun(plan)
		m.mu.Lock()
		m.currentRun = run
		m.mu.Unlock()
	}
	run.Plan = plan
	if m.Soon.Swap(false) {
		run.lastAttempt = time.Time{} // a drive may have returned
	}
	if onlyStartedMoves && (!run.blocksPartitions() || run.inBackoff(m.Now())) {
		return nil
	}
	m.NewPass()
	err := m.advancePlan(ctx, run, onlyStartedMoves)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	run.failed = err != nil
	if err == nil {
		m.setRebuildShortages(run, nil)
	} else {
		if errs.Is(err, errs.Stale) {
			run.Term = 0 // another process took over the plan; check again
		}
		m.Logger.Info("the layout plan is blocked; will retry", "plan", plan.ID, "err", err)
		m.updateStatus(run, func(job *health.Job) { job.State, job.LastErr = health.JobWaiting, err.Error() })
	}
	return nil
}

// advancePlan advances a plan as far as possible.
func (m *Moves) advancePlan(ctx context.Context, run *planRun, onlyStartedMoves bool) error {
	const op = "rebalance.advancePlan"
	if err := m.loadProgress(ctx, run); err != nil {
		return errs.Wrap(op, err)
	}
	// Measuring the drives takes time, so blocked partitions are retried first.
	isUrgent := run.blocksPartitions() && run.blockedAttempts <= maxImmediateRetries
	if run.failed && !isUrgent && !onlyStartedMoves && !m.Paused() {
		if err := m.redirectRebuilds(ctx, run); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if run.Term == 0 || run.needsNewTerm {
		if err := m.takeOverPlan(ctx, run); err != nil {
			return errs.Wrap(op, err)
		}
	}
	m.updateStatus(run, func(job *health.Job) {
		job.State, job.Phase, job.LastErr = health.JobRunning, health.PhaseMembership, ""
	})
	membershipErr := m.changeMembers(ctx, run, onlyStartedMoves)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if run.blockedAttempts > 0 && run.blockedAttempts <= maxImmediateRetries {
		m.AskJobs.Kick() // partitions are blocked
		return errs.Wrap(op, membershipErr)
	}
	if onlyStartedMoves || errs.Is(membershipErr, errs.Stale) {
		return errs.Wrap(op, membershipErr)
	}
	if m.Paused() {
		m.updateStatus(run, func(job *health.Job) { job.State = health.JobPaused })
		return nil
	}
	movesDone := run.Plan.Done
	if err := m.moveShards(ctx, run); err != nil {
		return errs.Wrap(op, errors.Join(membershipErr, err))
	}
	plan, ok := m.Plans.Plan()
	if !ok || plan.ID != run.Plan.ID {
		m.finishRun(ctx, run)
		return nil
	}
	run.Plan = plan
	switch {
	case membershipErr != nil:
		return errs.Wrap(op, membershipErr)
	case plan.Done == movesDone && len(plan.Replacements) > 0 && len(plan.Moves) > 0:
		return errs.E(op, errs.Busy, "shard moves are waiting: a drive is being replaced")
	case len(plan.Moves) > 0:
		m.AskJobs.Kick() // continue with each partition's next move
		return nil
	}
	removesLostDrive := plan.Lost != nil && slices.ContainsFunc(plan.Leaving, plan.Lost)
	for _, driveNum := range plan.Leaving {
		if !plan.isLost(driveNum) {
			if err := checkNothingRetained(ctx, m.Env); err != nil { // Moves copy only referenced shards.
				membershipErr = err
				continue
			}
		}
		if plan.isReplacing(driveNum) {
			membershipErr = errs.E(op, errs.Busy, "cannot remove the drained drive yet: it is still replacing another drive")
			continue
		}
		err := m.Plans.ReleaseDrive(ctx, plan.ID, run.Term, driveNum)
		if errs.Is(err, errs.Busy) {
			// The control plane may need this drive's voter only until a later, offline drive has left.
			membershipErr = errs.Wrap(op, err)
		} else if err != nil {
			return errs.Wrap(op, err)
		}
	}
	if plan, ok := m.Plans.Plan(); !ok || plan.ID != run.Plan.ID {
		m.finishRun(ctx, run)
		if removesLostDrive {
			m.checkInvalidations.StartCheck() // verify the data that was rebuilt without the lost drives
		}
	}
	return membershipErr
}

// finishRun records the end of a plan and deletes its saved progress.
func (m *Moves) finishRun(ctx context.Context, run *planRun) {
	m.updateStatus(run, func(job *health.Job) { job.State, job.Ended = health.JobDone, m.Now() })
	m.mu.Lock()
	m.currentRun = nil
	m.EndJob(run.job)
	m.mu.Unlock()
	if run.Loaded {
		m.Logger.Info("finished the moves of a layout plan", "plan", run.Plan.ID, "shards", run.State.Shards,
			"bytes", run.State.Bytes,
			"swaps", run.State.Swaps, "longest_pause", run.State.Longest)
	}
	drives := m.Local()
	for driveNum := range run.drivesWithSavedState {
		if drive, ok := m.Drive(driveNum); ok {
			drives = append(drives, drive)
		}
	}
	for _, drive := range drives {
		for _, name := range []string{work.JobMove, work.JobFillOrder, work.JobFillReport} {
			if err := drive.SetJob(ctx, name, nil); err != nil {
				m.Logger.Debug("failed to delete the saved progress of a layout plan", "drive", drive.Num(), "err", err)
			}
		}
	}
	m.AskUpkeep.Kick() // source drives can now delete moved shards
}

// updateStatus updates the job's status.
func (m *Moves) updateStatus(run *planRun, update func(*health.Job)) {
	state := run.State
	state.addCounts(&run.delegatedProgress)
	run.rateMeter.Mark(m.Now(), state.Done, state.Bytes)
	m.mu.Lock()
	defer m.mu.Unlock()
	job := &run.job
	job.Done, job.Total, job.Shards, job.Bytes, job.Bad, job.Repaired = state.Done, state.reportedTotal(),
		state.Shards, state.Bytes, state.Bad, state.Repaired
	job.Swaps, job.Pause, job.LongestPause = state.Swaps, state.Pause, state.Longest
	job.Moves, job.MovesDone = run.Plan.Total, run.Plan.Done
	update(job)
	job.Remaining = 0
	if job.State == health.JobRunning {
		run.rateMeter.Fill(job, state.TotalBytes)
	} else {
		job.RegistersPerSecond, job.BytesPerSecond = 0, 0
		run.rateMeter = work.Meter{}
	}
}

// loadProgress loads the saved progress, which another process may have written.
func (m *Moves) loadProgress(ctx context.Context, run *planRun) error {
	if run.Loaded {
		return nil
	}
	drives := m.Local()
	for _, driveNum := range destinationsOf(publishedMoves(run.Plan.Moves, noLayoutLimit)) {
		if drive, ok := m.Drive(driveNum); ok &&
			!slices.ContainsFunc(drives, func(other node.Drive) bool { return other.Num() == driveNum }) {
			drives = append(drives, drive)
		}
	}
	drivesRead := 0
	var failures []error
	var furthestProgress moveProgress
	for _, drive := range drives {
		var state moveProgress
		if err := m.Load(ctx, drive, work.JobMove, &state); err != nil {
			failures = append(failures, err)
			continue
		}
		if drivesRead++; state.Plan == run.Plan.ID {
			maxSaveSerial := max(state.Serial, furthestProgress.Serial)
			if furthestProgress.Plan == 0 || furthestProgress.isBehind(&state, run.Plan.Moves) {
				furthestProgress = state
			}
			furthestProgress.Serial = maxSaveSerial
		}
	}
	if drivesRead == 0 {
		return errors.Join(append(failures, errs.E("rebalance.loadProgress", errs.Unavailable, "failed to load the layout plan's progress: no drive is online"))...)
	}
	furthestProgress.Plan = run.Plan.ID
	run.State, run.Loaded = furthestProgress, true
	return nil
}

// isBehind reports whether other has progressed further than s. Two processes may both have
// executed the plan, and the progress of either is valid.
func (s *moveProgress) isBehind(other *moveProgress, moves []placement.PlannedMove) bool {
	// Progress counts only if it was recorded for the moves that are in the layout now.
	matchesPlan := func(s *moveProgress) bool { return s.Round != 0 && hashMoves(publishedMoves(moves, s.Upto)) == s.Round }
	cursor, otherCursor := s.After.Address(), other.After.Address()
	switch {
	case !matchesPlan(s) || !matchesPlan(other):
		return !matchesPlan(s) && (matchesPlan(other) || s.Serial < other.Serial)
	case s.Upto != other.Upto:
		return s.Upto < other.Upto
	case s.Walked || other.Walked:
		return !s.Walked
	case cursor == nil || otherCursor == nil:
		return otherCursor != nil
	}
	return sweep.Compare(cursor, otherCursor) < 0
}

// destinationsOf returns the destination drives of the moves, sorted.
func destinationsOf(moves []placement.Move) (driveNums []uint16) {
	for _, move := range moves {
		driveNums = append(driveNums, move.To)
	}
	slices.Sort(driveNums)
	return slices.Compact(driveNums)
}

// progressDrives returns the drives that store the progress of the move job.
func (m *Moves) progressDrives(run *planRun) []node.Drive {
	drives := m.Local()
	addedDestinations := 0
	for _, driveNum := range destinationsOf(run.State.Moves) {
		if drive, ok := m.Drive(driveNum); ok && addedDestinations < maxProgressDrives &&
			!slices.ContainsFunc(drives, func(other node.Drive) bool { return other.Num() == driveNum }) {
			drives = append(drives, drive)
			run.drivesWithSavedState[driveNum] = true
			addedDestinations++
		}
	}
	return drives
}

// saveProgress stores the progress. It succeeds if at least one drive stores it.
func (m *Moves) saveProgress(ctx context.Context, run *planRun) error {
	run.State.Serial++
	drives := m.progressDrives(run)
	failures := make([]error, len(drives))
	indexes := make([]int, len(drives))
	for i := range indexes {
		indexes[i] = i
	}
	work.Each(max(len(drives), 1), indexes, func(i int) { failures[i] = work.Save(ctx, drives[i], work.JobMove, &run.State) })
	if !slices.Contains(failures, nil) {
		return errors.Join(append(failures,
			errs.E("rebalance.saveProgress", errs.Unavailable, "failed to save the plan's progress: no drive could store it"))...)
	}
	return nil
}

// moveShards copies the shards of the moves whose membership change is published, and then
// completes those moves.
func (m *Moves) moveShards(ctx context.Context, run *planRun) error {
	const op = "rebalance.moveShards"
	if err := m.startCopyPhase(ctx, run); err != nil || len(run.State.Moves) == 0 {
		return err
	}
	var destinations []node.Drive
	for _, driveNum := range destinationsOf(run.State.Moves) {
		dest, ok := m.Drive(driveNum)
		if !ok {
			return errs.E(op, errs.Unavailable, fmt.Sprintf("destination drive %d is not in service", driveNum))
		}
		destinations = append(destinations, dest)
	}
	job := newMoveCopyJob(&run.State.copyProgress, run.State.Moves, destinations)
	job.publishProgress = func() { m.updateStatus(run, func(*health.Job) {}) }
	job.save = func(ctx context.Context) error { return m.saveProgress(ctx, run) }
	if err := m.installEpochs(ctx, run.State.Moves); err != nil {
		return err
	}
	// Offline source drives are retried below.
	if err := m.transferRepairs(ctx, m.Layout(), run, false); err != nil {
		return err
	}
	for step := 0; !run.State.Walked; step++ {
		m.updateStatus(run, func(job *health.Job) { job.State, job.Phase = health.JobRunning, health.PhaseShards })
		if m.Paused() {
			m.updateStatus(run, func(job *health.Job) { job.State = health.JobPaused })
			return errs.E(op, errs.Busy, "healing is paused")
		}
		if m.rebuilder.replacementMustJoin() {
			m.AskJobs.Kick() // the replacement of a lost drive must join first
			return errs.E(op, errs.Busy, "shard moves are waiting: a drive is being replaced")
		}
		if run.blocksPartitions() && m.isRetryDue(run) {
			m.AskJobs.Kick()
			return errs.E(op, errs.Busy, "shard moves are waiting: some partitions are blocked until they finish switching to new drives")
		}
		var err error
		if !m.shouldDelegateCopy(ctx, run, destinations) {
			err = m.shardCopier.copyNextPage(ctx, job)
		} else if err = m.pollReports(ctx, run); err == nil && !run.State.Walked && !retry.Sleep(ctx, pollBackoff.Delay(step)) {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	m.updateStatus(run, func(job *health.Job) { job.State, job.Phase = health.JobRunning, health.PhaseVerify })
	if err := m.shardCopier.verifyDestinations(ctx, job, func() bool { return m.rebuilder.replacementMustJoin() || m.PartitionsBlocked() }); err != nil {
		return err
	}
	if err := m.transferRepairs(ctx, m.Layout(), run, true); err != nil {
		return err
	}
	if err := m.checkSourceDrives(ctx, run, job); err != nil {
		return err
	}
	if plan, ok := m.Plans.Plan(); !ok || plan.ID != run.Plan.ID ||
		hashMoves(publishedMoves(plan.Moves, run.State.Upto)) != run.State.Round {
		return errs.E(op, errs.Stale, "the layout plan changed while its shard moves were being processed")
	}
	if err := m.Plans.MovesDone(ctx, run.Plan.ID, run.Term, run.State.Moves); err != nil {
		return err
	}
	run.Plan.Done += len(run.State.Moves)
	run.State.Round, run.State.Upto = 0, 0
	return m.saveProgress(ctx, run)
}

// installEpochs installs the current epochs on the destination drives that have missed them. Until
// then, such a drive may have old records, which the walk would take for current ones.
func (m *Moves) installEpochs(ctx context.Context, moves []placement.Move) error {
	layout := m.Layout()
	groups := make(map[uint16][]placement.Group)
	for _, move := range moves {
		groups[move.To] = append(groups[move.To], layout.Group(move.Partition))
	}
	for _, driveNum := range destinationsOf(moves) {
		if err := m.Mover.Join(ctx, layout, driveNum, groups[driveNum]); err != nil {
			return err
		}
	}
	return nil
}

// newMoveCopyJob returns a job that performs those of the moves that lead to the given drives. The
// caller must set its callbacks.
func newMoveCopyJob(state *copyProgress, moves []placement.Move, destinations []node.Drive) *copyJob {
	type memberSlot struct {
		partition uint32
		position  int
	}
	movedSlots := make(map[memberSlot]bool)
	for _, move := range moves {
		movedSlots[memberSlot{move.Partition, move.Position}] = true
	}
	job := &copyJob{state: state, destinations: make(map[uint16]node.Drive),
		isTargetMember: func(group placement.Group, pos int) bool { return movedSlots[memberSlot{group.Partition, pos}] }}
	for _, dest := range destinations {
		job.destinations[dest.Num()] = dest
	}
	return job
}

// blocksPartitions reports whether the plan has started moves that block their partitions.
func (r *planRun) blocksPartitions() bool {
	return slices.ContainsFunc(r.Plan.Moves, func(move placement.PlannedMove) bool { return move.State == placement.MoveBegun })
}

// PartitionsBlocked reports whether partitions are blocked by moves that this process should retry
// now. Other jobs call it to decide whether to yield, because the plan may be assigned to this
// process while those jobs are running.
func (m *Moves) PartitionsBlocked() bool {
	if m.Plans == nil {
		return false
	}
	plan, ok := m.Plans.Plan()
	if !ok || plan.Elsewhere || !(&planRun{Plan: plan}).blocksPartitions() {
		return false
	}
	run := m.currentRun
	return run == nil || run.Plan.ID != plan.ID || m.isRetryDue(run)
}

// noLayoutLimit is greater than every layout number.
const noLayoutLimit = ^uint64(0)

// publishedMoves returns the moves that are published and are waiting for their shards. It includes
// only moves published in layouts up to the given layout number.
func publishedMoves(moves []placement.PlannedMove, maxLayout uint64) (published []placement.Move) {
	for _, move := range moves {
		if move.State == placement.MovePublished && move.At <= maxLayout {
			published = append(published, move.Move)
		}
	}
	return published
}

// hashMoves returns a hash of a list of moves, or 0 if it is empty.
func hashMoves(moves []placement.Move) uint64 {
	if len(moves) == 0 {
		return 0
	}
	var encoded []byte
	for _, move := range moves {
		encoded = binary.BigEndian.AppendUint32(encoded, move.Partition)
		encoded = binary.BigEndian.AppendUint32(encoded, uint32(move.Position))
		encoded = binary.BigEndian.AppendUint16(encoded, move.From)
		encoded = binary.BigEndian.AppendUint16(encoded, move.To)
	}
	return max(xxh3.Hash(encoded), 1)
}

// startCopyPhase starts the walk that copies rows and shards to their new drives, unless one for the
// same moves is in progress.
func (m *Moves) startCopyPhase(ctx context.Context, run *planRun) error {
	if err := m.reloadPlan(run); err != nil {
		return err
	}
	plan := run.Plan
	state := &run.State
	if state.Moves = publishedMoves(plan.Moves, state.Upto); state.Round != 0 && hashMoves(state.Moves) == state.Round {
		return nil
	}
	state.Moves = publishedMoves(plan.Moves, noLayoutLimit)
	var maxLayout uint64
	for _, move := range plan.Moves {
		if move.State == placement.MovePublished {
			maxLayout = max(maxLayout, move.At)
		}
	}
	state.Round, state.Upto = hashMoves(state.Moves), maxLayout
	state.walkPosition, state.Walked, state.Behind = walkPosition{}, onlyWidening(state.Moves), nil
	state.Compared = erasure.ShardID{}
	state.Done, state.Total, state.TotalBytes, run.delegatedProgress = 0, 0, 0, copyProgress{}
	layout := m.Layout()
	online, _ := m.Members(layout)
	for _, drive := range online {
		records, _ := estimateContents(ctx, drive)
		moving := records * int64(len(state.Moves)) / int64(max(len(layout.PartitionsOf(drive.Num())), len(state.Moves), 1))
		state.Total = max(state.Total, moving)
	}
	return m.saveProgress(ctx, run)
}

// Running returns the status of the move job, if there is one. If this process is not executing the
// plan that is in progress, the job is waiting and has no phase.
func (m *Moves) Running() (job health.Job, ok bool) {
	var plan MovePlan
	if m.Plans != nil {
		plan, ok = m.Plans.Plan()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.currentRun == nil {
		return health.Job{Kind: health.KindMove, State: health.JobWaiting, Begun: time.Unix(0, plan.Begun), Moves: plan.Total, MovesDone: plan.Done}, ok
	}
	return m.currentRun.job, true
}
