package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// maxImmediateRetries is how many consecutive times a membership change is retried immediately, if
// a failed attempt may have left partitions blocked.
const maxImmediateRetries = 60

// swapBatchSize is the number of partitions per membership change.
const swapBatchSize = 256

// rebuildJob is the job that fills a replacement drive. Only the jobs goroutine uses it, except for
// the fields guarded by Rebuilds.mu. It has three phases:
//
//   - Membership: the replacement drive takes the old drive's place in each partition, with
//     metadata.Client.Swap, and from then on receives new writes. Pausing healing does not stop
//     this phase, because a partition in the middle of a swap is unavailable.
//   - Shards: the registers of the drive's partitions are walked in address order (fill.go). The
//     shards are written and verified before the row, so that a row never exists without its
//     shard.
//   - Verify: failed registers are retried, and the drive's rows are compared with those of the
//     other drives, one slice of the key hash space at a time. A register whose data is lost
//     although all drives are online does not block the rebuild. It is repaired as far as possible
//     and reported (heal/lost.go).
//
// A swap first stops (wedges) the partition's old epoch. If it then cannot finish, the partition is
// blocked: it serves no requests until a later attempt, under a higher term, completes the swap.
//
// Progress is stored on the replacement drive after each page. After a restart, the work since the
// last save is repeated, and finds that its results already exist. A concurrent overwrite or
// deletion leaves at most an unreferenced shard. Orphan collection treats that shard like one from
// a crashed writer.
type rebuildJob struct {
	Replacement
	// Term increases each time a process takes over the replacement, which invalidates the changes
	// of earlier terms. Setting it to 0 makes the next attempt take over, and so get a higher term.
	Term uint64
	// resumeOnly restricts the job to the partitions that an earlier term has blocked.
	resumeOnly bool
	// interrupted holds the partitions that any attempt of this process may have left blocked.
	interrupted map[uint32]bool
	// keys is nil except during the membership phase.
	keys *metadata.KeyList
	// lastAttempt is the time of the last attempt to make the new drive a member. It is guarded by
	// Rebuilds.mu.
	lastAttempt time.Time
	// leftPartitionsBlocked is true if an unfinished membership change has left partitions blocked.
	// failedAttempts counts the failed attempts since then. Both are guarded by Rebuilds.mu.
	leftPartitionsBlocked bool
	failedAttempts        int
	state                 rebuildState
	stateLoaded           bool // the state field has been loaded from the replacement drive
	rateMeter             work.Meter
	job                   health.Job // guarded by Rebuilds.mu
}

// Rebuilds runs the replacements whose new drive is local.
type Rebuilds struct {
	*work.Env
	shardCopier        *Filler
	checkInvalidations *heal.Invalidations
	deletionWaiter     *Deletions
	// Replacements returns the replacements in progress. Control is required if there can be any.
	Replacements func() []Replacement
	Control      Control
	Mover        Mover
	Fences       func() []metadata.Fence // optional
	Batch        int                     // partitions per membership change
	// LastCheck returns when the newest integrity check began, and whether a partial check is enough
	// to make the last result valid again.
	LastCheck func() (started time.Time, partialCheckSuffices bool)

	postRebuildChecks map[uint16]postRebuildCheck // by local drive; only the jobs goroutine uses it

	mu   sync.Mutex             // guards the map below, and the fields of each rebuild that say so
	jobs map[uint64]*rebuildJob // by replacement ID
}

// NewRebuilds returns a Rebuilds. The function fences returns the bucket epochs that a
// membership change must carry over. It may be nil.
func NewRebuilds(
	shardCopier *Filler, checkInvalidations *heal.Invalidations, deletionWaiter *Deletions, replacements func() []Replacement, control Control,
	mover Mover, fences func() []metadata.Fence,
) *Rebuilds {
	return &Rebuilds{
		Env:                shardCopier.Env,
		shardCopier:        shardCopier,
		checkInvalidations: checkInvalidations,
		deletionWaiter:     deletionWaiter,
		Replacements:       replacements,
		Control:            control,
		Mover:              mover,
		Fences:             fences,
		Batch:              swapBatchSize,
		LastCheck:          func() (time.Time, bool) { return time.Time{}, false },
		postRebuildChecks:  make(map[uint16]postRebuildCheck),
		jobs:               make(map[uint64]*rebuildJob),
	}
}

// rebuildState is the progress that is stored on the replacement drive.
type rebuildState struct {
	Replacement uint64
	Begun       time.Time
	copyProgress
	Partial partialRebuildState `json:",omitzero"`
	// OnlyFailure means that the old drive was the only failed drive throughout the rebuild. Every
	// chunk that was readable before then has shards on other drives, so the rebuild finds all
	// chunks and needs no full check.
	OnlyFailure bool `json:",omitempty"`
	Verified    bool `json:",omitempty"` // Only the check that follows the rebuild remains.
}

// Work advances the replacements whose new drive is local, one at a time. It stops early if the
// callback reports that other work has priority.
func (r *Rebuilds) Work(ctx context.Context, shouldYield func() bool) error {
	r.UpdateOwedChecks(ctx)
	jobs := r.syncJobs(r.Replacements())

	// Make all replacement drives members before filling any of them. Until a replacement has
	// joined, every new write is stored on one drive fewer. A partition changes one member at a
	// time, so older replacements join first.
	var joined, awaitingQuorum []*rebuildJob
	for _, rebuild := range jobs {
		r.checkInvalidations.RecordOffline(rebuild.Replacement.New)
		r.updateStatus(rebuild, func(*health.Job) { rebuild.lastAttempt = r.Now() }) // This runs under r.mu.
		if rebuild.Replacement.Joined && r.Paused() {
			r.updateStatus(rebuild, func(job *health.Job) { job.State = health.JobPaused })
			continue
		}

		err := r.startRebuild(ctx, rebuild)
		r.reportFailure(ctx, rebuild, err)
		if rebuild.awaitsQuorum(err) {
			awaitingQuorum = append(awaitingQuorum, rebuild)
		}
		if err != nil {
			r.countFailedAttempt(rebuild)
			continue
		}
		joined = append(joined, rebuild)
	}

	for _, rebuild := range joined {
		if ctx.Err() != nil {
			break
		}
		err := r.copyToReplacement(ctx, rebuild, shouldYield)
		r.reportFailure(ctx, rebuild, err)
		if rebuild.awaitsQuorum(err) {
			awaitingQuorum = append(awaitingQuorum, rebuild)
		}
	}

	// Partitions without a quorum must not delay the rebuild of the others.
	for _, rebuild := range awaitingQuorum {
		if err := r.rebuildPartitionsWithQuorum(ctx, rebuild, shouldYield); err != nil && ctx.Err() == nil {
			r.Logger.Info("failed to rebuild the partitions that have a quorum; will retry", "drive",
				rebuild.Replacement.New, "err", err)
		}
	}
	return ctx.Err()
}

// syncJobs returns one job for each replacement, in the same order. It creates the missing jobs,
// and drops those whose replacement has ended.
func (r *Rebuilds) syncJobs(replacements []Replacement) []*rebuildJob {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.jobs {
		if !slices.ContainsFunc(replacements, func(replacement Replacement) bool { return replacement.ID == id }) {
			delete(r.jobs, id)
		}
	}

	var jobs []*rebuildJob
	for _, replacement := range replacements {
		rebuild := r.jobs[replacement.ID]
		if rebuild == nil || rebuild.Replacement.New != replacement.New {
			rebuild = &rebuildJob{job: health.Job{
				Kind:  health.KindRebuild,
				Drive: replacement.New,
				State: health.JobRunning,
				Phase: health.PhaseMembership,
				Begun: replacement.Begun,
			}}
			r.jobs[replacement.ID] = rebuild
		}
		rebuild.Replacement = replacement
		jobs = append(jobs, rebuild)
	}
	return jobs
}

// reportFailure logs the error of a step and shows it in the job's status. It does nothing if err
// is nil or ctx is done.
func (r *Rebuilds) reportFailure(ctx context.Context, rebuild *rebuildJob, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	if errs.Is(err, errs.Stale) {
		rebuild.Term = 0 // Another process has taken over the replacement.
	}
	r.Logger.Info("a drive rebuild is blocked; will retry", "drive", rebuild.Replacement.New, "err", err)
	r.updateStatus(rebuild, func(job *health.Job) {
		job.State = health.JobWaiting
		job.LastErr = err.Error()
	})
}

// awaitsQuorum reports whether partitions without a quorum hold up the rebuild, given the result of
// its last step.
func (j *rebuildJob) awaitsQuorum(err error) bool {
	return errors.Is(err, errPartitionsNotReassigned) || errors.Is(err, errRecordsUnreadable) || errors.Is(err, errNoReadQuorum) ||
		j.leftPartitionsBlocked
}

// countFailedAttempt counts a failed attempt to join, and requests the next one if it is urgent.
func (r *Rebuilds) countFailedAttempt(rebuild *rebuildJob) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rebuild.failedAttempts++
	if rebuild.retriesImmediately() {
		r.AskJobs.Kick() // Run Work again without the usual delay.
	}
}

// updateStatus copies a rebuild's progress to its status, and then calls update with r.mu held.
func (r *Rebuilds) updateStatus(rebuild *rebuildJob, update func(*health.Job)) {
	state := &rebuild.state
	rebuild.rateMeter.Mark(r.Now(), state.Done, state.Bytes)

	r.mu.Lock()
	defer r.mu.Unlock()
	job := &rebuild.job
	job.Done = state.Done
	job.Total = state.reportedTotal()
	job.Shards = state.Shards
	job.Bytes = state.Bytes
	job.Bad = state.Bad
	job.Repaired = state.Repaired
	update(job)

	job.Remaining = 0
	if job.State == health.JobRunning {
		rebuild.rateMeter.Fill(job, state.TotalBytes)
	} else {
		job.RegistersPerSecond = 0
		job.BytesPerSecond = 0
		rebuild.rateMeter = work.Meter{}
	}
}

// reportRunning shows a rebuild as running in the given phase, and clears its last error.
func (r *Rebuilds) reportRunning(rebuild *rebuildJob, phase string) {
	r.updateStatus(rebuild, func(job *health.Job) {
		job.State = health.JobRunning
		job.Phase = phase
		job.LastErr = ""
	})
}

// startRebuild makes the replacement drive a member of all of the old drive's partitions.
func (r *Rebuilds) startRebuild(ctx context.Context, rebuild *rebuildJob) error {
	const op = "rebalance.startRebuild"
	if r.InService(rebuild.Replacement.Old) {
		return errs.E(op, errs.Busy, "cannot start the rebuild: the drive being replaced is still in service")
	}
	r.NewPass() // Use the drives that timed out earlier again.
	dest, ok := r.Drive(rebuild.Replacement.New)
	if !ok {
		return errs.E(op, errs.Unavailable, "cannot copy shards: the new drive is not in service")
	}

	if !rebuild.stateLoaded {
		if err := r.loadProgress(ctx, rebuild, dest); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if rebuild.Term == 0 {
		term, err := r.Control.TakeOver(ctx, rebuild.Replacement.ID)
		if err != nil {
			return errs.Wrap(op, err)
		}
		rebuild.Term = term
	}
	if rebuild.Replacement.Joined {
		return nil
	}

	r.updateStatus(rebuild, func(job *health.Job) {
		job.State = health.JobRunning
		job.Phase = health.PhaseMembership
	})
	return errs.Wrap(op, r.joinPartitions(ctx, rebuild))
}

// retriesImmediately reports whether to retry the membership change immediately. The caller must
// hold Rebuilds.mu.
func (j *rebuildJob) retriesImmediately() bool {
	return j.leftPartitionsBlocked && j.failedAttempts <= maxImmediateRetries
}

// joinRetryInterval is the interval between attempts to make a replacement drive a member, while
// other replacement drives are being filled.
const joinRetryInterval = time.Minute

// replacementMustJoin reports whether a replacement drive is due for an attempt to join.
func (r *Rebuilds) replacementMustJoin() bool {
	replacements := r.Replacements()
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(replacements, func(replacement Replacement) bool {
		if replacement.Joined {
			return false
		}
		rebuild := r.jobs[replacement.ID]
		return rebuild == nil || rebuild.retriesImmediately() || now.Sub(rebuild.lastAttempt) >= joinRetryInterval
	})
}

// copyToReplacement copies rows and shards to a replacement drive that has joined, and finishes the
// replacement.
func (r *Rebuilds) copyToReplacement(ctx context.Context, rebuild *rebuildJob, shouldYield func() bool) error {
	const op = "rebalance.copyToReplacement"
	dest, ok := r.Drive(rebuild.Replacement.New)
	if !ok {
		return errs.E(op, errs.Unavailable, "cannot copy shards: the new drive is not in service")
	}
	if adopting, found := node.AdoptionOf(dest); adopting { // The disk has most shards already.
		r.updateStatus(rebuild, func(job *health.Job) {
			job.State = health.JobRunning
			job.Phase = health.PhaseShards
			job.Shards = found
		})
		return nil
	}
	job := &copyJob{
		state:           &rebuild.state.copyProgress,
		destinations:    map[uint16]node.Drive{rebuild.Replacement.New: dest},
		publishProgress: func() { r.updateStatus(rebuild, func(*health.Job) {}) },
		save:            func(ctx context.Context) error { return work.Save(ctx, dest, work.JobRebuild, &rebuild.state) },
	}

	for !rebuild.state.Walked {
		r.reportRunning(rebuild, health.PhaseShards)
		if r.Paused() {
			r.updateStatus(rebuild, func(job *health.Job) { job.State = health.JobPaused })
			return nil
		}
		if r.replacementMustJoin() {
			r.AskJobs.Kick() // Another replacement must join first.
			return nil
		}

		rebuild.state.OnlyFailure = rebuild.state.OnlyFailure && r.isOnlyIncompleteDrive(ctx, job)
		if err := r.shardCopier.copyNextPage(ctx, job); err != nil {
			return errs.Wrap(op, err)
		}
		if shouldYield() {
			break
		}
	}
	if shouldYield() {
		r.AskJobs.Kick() // The blocked moves of a plan have priority.
		return nil
	}

	r.reportRunning(rebuild, health.PhaseVerify)
	mustStop := func() bool { return shouldYield() || r.replacementMustJoin() }
	if err := r.shardCopier.verifyDestinations(ctx, job, mustStop); err != nil {
		return errs.Wrap(op, err)
	}
	if len(r.Layout().PartitionsOf(dest.Num())) == 0 {
		rebuild.state.OnlyFailure = false // The drive was drained, so a check of it would cover nothing.
	}
	rebuild.state.Verified = true
	if err := job.save(ctx); err != nil {
		return errs.Wrap(op, err)
	}

	// Commit point: the replacement is finished. The rest is cleanup.
	if err := r.Control.FinishReplace(ctx, rebuild.Replacement.ID, rebuild.Term); err != nil {
		return errs.Wrap(op, err)
	}
	r.endJob(rebuild)
	r.requestCheck(dest.Num(), &rebuild.state)
	return nil
}

// endJob logs a finished rebuild, and moves it to the list of finished jobs.
func (r *Rebuilds) endJob(rebuild *rebuildJob) {
	state := &rebuild.state
	state.Total = state.Done
	r.updateStatus(rebuild, func(job *health.Job) {
		job.State = health.JobDone
		job.Ended = r.Now()
	})
	lost := max(state.Bad-state.Repaired, 0) // A state saved by an earlier version may have Repaired > Bad.
	r.Logger.Info("finished rebuilding a drive", "drive", rebuild.Replacement.New, "records", state.Done,
		"shards", state.Shards, "bytes", state.Bytes, "lost", lost)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.EndJob(rebuild.job)
	delete(r.jobs, rebuild.Replacement.ID)
}

// loadProgress reads the progress of a rebuild from the replacement drive, or initializes it there.
func (r *Rebuilds) loadProgress(ctx context.Context, rebuild *rebuildJob, dest node.Drive) error {
	var state rebuildState
	if err := r.Load(ctx, dest, work.JobRebuild, &state); err != nil {
		return err
	}
	if state.Replacement != rebuild.Replacement.ID {
		state = rebuildState{Replacement: rebuild.Replacement.ID, Begun: rebuild.Replacement.Begun, OnlyFailure: true}
		state.Total, state.TotalBytes = r.estimateWork(ctx, rebuild.Replacement.New)
	}

	// The saved state also tells other jobs that the drive is nearly empty; see
	// work.Env.Incomplete.
	if err := work.Save(ctx, dest, work.JobRebuild, &state); err != nil {
		return err
	}
	rebuild.state = state
	rebuild.stateLoaded = true
	return nil
}

// estimateWork estimates the contents of a rebuilt drive as the highest usage of the other drives.
func (r *Rebuilds) estimateWork(ctx context.Context, newDrive uint16) (records, bytes int64) {
	online, _ := r.Members(r.Layout())
	for _, drive := range online {
		if drive.Num() == newDrive {
			continue
		}
		driveRecords, driveBytes := estimateContents(ctx, drive)
		records = max(records, driveRecords)
		bytes = max(bytes, driveBytes)
	}
	return records, bytes
}

// joinPartitions replaces the old drive with the new one in all of its partitions. Partitions that
// cannot change now do not delay the others.
func (r *Rebuilds) joinPartitions(ctx context.Context, rebuild *rebuildJob) error {
	const op = "rebalance.joinPartitions"
	skipped := make(map[uint32]bool) // partitions that could not change
	blockedPartitions := 0           // how many of them are blocked
	var unreadable error             // why the records of some of them cannot be read
	if rebuild.keys == nil {
		rebuild.keys = newKeyList()
	}
	rebuild.keys.RetryFailures()
	lastBreak := r.Now()
	for isFirstBatch := true; ; {
		layout := r.Layout()
		remaining := slices.DeleteFunc(layout.PartitionsOf(rebuild.Replacement.Old),
			func(partition uint32) bool { return skipped[partition] })
		if len(remaining) == 0 {
			break
		}

		candidates := remaining[:min(len(remaining), r.Batch)]
		upcoming := func() []placement.Group { return groupsOf(layout, remaining) }
		prepared, err := r.Mover.PrepareSwap(ctx, r.newSwap(rebuild, layout, candidates), upcoming)
		if err != nil {
			return err
		}
		for _, partition := range prepared.Unreadable {
			skipped[partition] = true
			unreadable = prepared.Cause
			if rebuild.interrupted[partition] {
				blockedPartitions++
			}
		}
		batch := prepared.Ready
		if len(batch) == 0 || r.Layout().Number() != layout.Number() {
			continue
		}

		// The first batch never waits, because an earlier process may have left it blocked.
		if !isFirstBatch && !rebuild.mayBlockPartitions(layout) {
			if len(batch) < len(candidates) { // Full copies take many batches.
				lastBreak = breakForListings(ctx, r.Env, lastBreak)
			}
			r.deletionWaiter.waitForDeletions(ctx)
		}
		isFirstBatch = false
		report, err := r.replaceMemberInPartitions(ctx, rebuild, layout, batch)
		if err != nil {
			rebuild.recordInterrupted(batch)
			r.markBlocked(rebuild)
			return err
		}
		rebuild.recordInterrupted(report.Wedged)
		for _, partition := range report.Skipped {
			skipped[partition] = true
		}
		blockedPartitions += len(report.Wedged)
	}

	if blockedPartitions > 0 {
		r.markBlocked(rebuild)
		return errs.E(op, errs.Unavailable,
			fmt.Sprintf("%d partitions are blocked: too few of their drives respond in time", blockedPartitions)+doctorHint)
	}
	r.mu.Lock()
	rebuild.leftPartitionsBlocked = false
	rebuild.failedAttempts = 0
	r.mu.Unlock()
	if len(skipped) > 0 {
		rebuild.Term = 0
		if unreadable != nil {
			return errors.Join(errRecordsUnreadable, unreadable)
		}
		return errPartitionsNotReassigned
	}

	rebuild.keys = nil
	if err := r.Control.FinishMembership(ctx, rebuild.Replacement.ID, rebuild.Term); err != nil {
		return err
	}
	r.mu.Lock()
	rebuild.Replacement.Joined = true
	r.mu.Unlock()
	return nil
}

// recordInterrupted records that the swap of the given partitions may have stopped halfway.
func (j *rebuildJob) recordInterrupted(partitions []uint32) {
	if j.interrupted == nil {
		j.interrupted = make(map[uint32]bool)
	}
	for _, partition := range partitions {
		j.interrupted[partition] = true
	}
}

// mayBlockPartitions reports whether any interrupted swap is still unfinished in layout.
func (j *rebuildJob) mayBlockPartitions(layout *placement.Layout) bool {
	return slices.ContainsFunc(layout.PartitionsOf(j.Replacement.Old), func(partition uint32) bool { return j.interrupted[partition] })
}

// markBlocked records that partitions are blocked. The unfinished changes are resumed under a
// higher term.
func (r *Rebuilds) markBlocked(rebuild *rebuildJob) {
	rebuild.Term = 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if !rebuild.leftPartitionsBlocked {
		rebuild.leftPartitionsBlocked = true
		rebuild.failedAttempts = 0
	}
}

func groupsOf(layout *placement.Layout, partitions []uint32) (groups []placement.Group) {
	for _, partition := range partitions {
		groups = append(groups, layout.Group(partition))
	}
	return groups
}

// newSwap returns the swap that makes the replacement drive a member of the given partitions.
func (r *Rebuilds) newSwap(rebuild *rebuildJob, layout *placement.Layout, partitions []uint32) metadata.Swap {
	acceptedLosses := r.Losses()
	replacements := r.Replacements()
	// The swap skips a partition for which mustYield is true, unless this replacement has already
	// blocked it. In particular, an older replacement that must change the partition goes first.
	mustYield := func(group placement.Group) bool {
		isOlderInGroup := func(other Replacement) bool { return other.ID < rebuild.ID && group.Position(other.Old) >= 0 }
		return rebuild.resumeOnly || acceptedLosses.MustYield(rebuild.ID, group) || slices.ContainsFunc(replacements, isOlderInGroup)
	}
	swap := metadata.Swap{
		Transition: rebuild.Replacement.ID,
		Term:       rebuild.Term,
		Old:        rebuild.Replacement.Old,
		New:        rebuild.Replacement.New,
		OldGone:    true,
		Layout:     layout,
		Groups:     groupsOf(layout, partitions),
		Keys:       rebuild.keys,
		Lost:       acceptedLosses.AcceptedAsLost,
		Retired:    r.Retired,
		Superseded: acceptedLosses.SupersededAttempts(layout),
		Yield:      mustYield,
		Publish: func(ctx context.Context, partitions []uint32) error {
			return r.Control.PublishSwap(ctx, rebuild.Replacement.ID, rebuild.Term, partitions)
		},
	}

	// The timeout grows with each attempt that has left partitions blocked.
	r.mu.Lock()
	failedAttempts := 0
	if rebuild.leftPartitionsBlocked {
		failedAttempts = rebuild.failedAttempts
	}
	r.mu.Unlock()
	swap.Patience = swapTimeout(failedAttempts, r.Timeout)

	if r.Fences != nil {
		swap.Fences = r.Fences()
	}
	return swap
}

// replaceMemberInPartitions makes the replacement drive a member of the given partitions.
// Partitions that are skipped for lack of drives are not an error.
func (r *Rebuilds) replaceMemberInPartitions(
	ctx context.Context, rebuild *rebuildJob, layout *placement.Layout, partitions []uint32,
) (report metadata.SwapReport, err error) {
	report, err = r.Mover.Swap(ctx, r.newSwap(rebuild, layout, partitions))
	switch {
	case len(report.Skipped) == len(partitions) && ctx.Err() == nil:
		return report, nil
	case err == nil && r.Layout().Number() <= layout.Number():
		err = errs.E("rebalance.replaceMemberInPartitions", errs.Unavailable,
			"cannot continue reassigning partitions: this node has not received the new layout yet")
	}
	return report, err
}

// Running returns the rebuilds in progress, ordered by start time.
func (r *Rebuilds) Running() (jobs []health.Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rebuild := range r.jobs {
		jobs = append(jobs, rebuild.job)
	}
	slices.SortFunc(jobs, func(x, y health.Job) int { return x.Begun.Compare(y.Begun) })
	return jobs
}

// Replacement describes a new drive that replaces a permanently lost one.
type Replacement struct {
	ID       uint64
	Old, New uint16
	// Joined means that the new drive is a member of all of the old drive's partitions and is being
	// filled.
	Joined bool
	Begun  time.Time
}

// Control is the part of the control plane that replacements use, backed by cluster.Control. Every
// method except TakeOver returns errs.Stale if another process has taken over.
type Control interface {
	// TakeOver makes this process the one that executes a replacement, and returns its term.
	TakeOver(ctx context.Context, id uint64) (term uint64, err error)
	// PublishSwap replaces the old drive with the new one in the given partitions.
	PublishSwap(ctx context.Context, id, term uint64, partitions []uint32) error
	// FinishMembership removes the old drive from the layout.
	FinishMembership(ctx context.Context, id, term uint64) error
	// FinishReplace completes a verified replacement.
	FinishReplace(ctx context.Context, id, term uint64) error
}

// Mover changes the members of partitions. metadata.Client implements it.
type Mover interface {
	PrepareSwap(ctx context.Context, swap metadata.Swap, upcoming func() []placement.Group) (metadata.Preparation, error)
	Swap(ctx context.Context, swap metadata.Swap) (metadata.SwapReport, error)
	// Join installs the epochs that began while a member was offline.
	Join(ctx context.Context, layout *placement.Layout, drive uint16, groups []placement.Group) error
}
