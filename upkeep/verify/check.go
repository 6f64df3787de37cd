package verify

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Check is the integrity check. It verifies every register on all members and every shard on its
// drive. Problems are repaired immediately, or else queued on the work lists. The health state is
// healthy only after a check that left no problems, and only until a drive goes offline.
//
// A check does not cover later writes, so checks also start automatically. While the scrubs are on
// schedule, an automatic check normally reads no shard contents. It verifies only that the rows are
// equal and that each shard is present with the correct length (checkState.Light). It reads the
// contents only if most shards were written after the drives were last fully read. The scrubs do
// that reading (rounds.go).
type Check struct {
	*work.Env
	shardRepairer      *heal.Shards
	tombstoneCollector *heal.TombstoneCollector
	lostRecords        *heal.Lost
	repairer           *heal.Repairs
	repairScheduler    *heal.Passes
	driveCatchUp       *heal.Returned
	checkInvalidations *heal.Invalidations
	scrubber           *Scrubs
	// Checks coordinates the check between processes. If nil, this process runs it.
	Checks Checks
	// CheckEvery is the minimum interval between automatic checks. A negative value disables them.
	CheckEvery time.Duration
	// Keys, if set, verifies that the encryption keys of each version exist.
	Keys KeyCheck
	// RequestsSaved, if set, is called once the pending requests for a check are stored, before the
	// check runs.
	RequestsSaved func(context.Context)

	// The fields below are used only by the jobs goroutine.
	state                  checkState
	stateLoaded            bool
	rateMeter              work.Meter
	lostListLoaded         bool // this process's list of lost registers has been loaded
	partialCheck           partialCheckState
	totalScrubProgress     checkScrubProgress // the sum of all drives' rounds at the last poll
	scrubRoundsRequestedAt time.Time
	scrubProgressChangedAt time.Time // when totalScrubProgress last changed
	drivesStillScrubbing   []uint16  // the drives whose rounds were unfinished at the last poll
	// knownLost holds up to maxKnownLost registers that the running check has found to be lost.
	knownLost map[string]bool

	mu             sync.Mutex // guards the fields below
	publishedState checkState // a copy of the state field, for Status
	job            health.Job // the running check
	coverage       verificationCoverage
	// In a cluster, the isReadyCoordinator field is true if this process is the coordinator and
	// has loaded the state. Otherwise, the lastReport field holds the coordinator's last report.
	isReadyCoordinator bool
	lastReport         coordinatorReport
}

// NewCheck returns a Check. The last argument is the minimum interval between automatic checks. A
// negative value disables them.
func NewCheck(driveCatchUp *heal.Returned, coordinatorLink Checks, interval time.Duration) *Check {
	repairScheduler := driveCatchUp.Passes
	return &Check{Env: repairScheduler.Env, shardRepairer: repairScheduler.Repairs.Shards, tombstoneCollector: repairScheduler.Tombs, lostRecords: repairScheduler.Lost,
		repairer: repairScheduler.Repairs, repairScheduler: repairScheduler, driveCatchUp: driveCatchUp, checkInvalidations: driveCatchUp.Doubts,
		scrubber: NewScrubs(repairScheduler.Env, repairScheduler.Repairs.Lists),
		Checks:   coordinatorLink, CheckEvery: interval}
}

// checkState is the state of the check, stored on every local drive.
type checkState struct {
	Serial uint64 // incremented on each save; the copy with the highest value wins
	// Queued is true if a requested check has yet to start.
	Queued bool `json:",omitempty"`
	// The running check, if Begun is not zero.
	Begun  time.Time
	Light  bool // shards are checked for presence only
	After  sweep.Cursor
	Walked bool
	// Round is the ID of the scrub rounds that read the shards. It is 0 in a full check that was
	// started before cluster version 5, whose walk reads them itself.
	Round         uint64 `json:",omitempty"`
	Periodic      bool   `json:",omitempty"` // The check started only because the last one was old.
	Done, Total   int64
	Shards, Bytes int64
	TotalBytes    int64
	Bad, Repaired int64
	LostRecords   int64 `json:",omitempty"` // the findings whose data is lost
	// The last finished check.
	Verified          time.Time // when it finished; zero if none has
	VerifiedFrom      time.Time // when it started; it may have missed later writes
	Read              time.Time // start of the last check that read all shards; zero if none did
	VerifiedRegisters int64
	VerifiedShards    int64
	VerifiedBytes     int64
	Tainted           string // why its result is no longer valid; empty if it is
	// Away lists the drives that were offline. It applies if the Tainted or Again field is
	// heal.ReasonDriveOffline. It is empty if the drives are unknown.
	Away []uint16
	// Again is the reason why the result of the running check will be invalid. It is empty if the
	// result will be valid.
	Again string
	// Auto is when a check last started automatically because there was no valid result.
	Auto       time.Time
	Lost       []sweep.Cursor // up to heal.MaxLost registers whose data is lost
	WrittenOff []sweep.Cursor `json:",omitempty"` // likewise, for losses that are written off
	// Keys holds the encryption key problems that the running check has found, and VerifiedKeys
	// those that the last complete check found.
	Keys         KeyFindings `json:",omitzero"`
	VerifiedKeys KeyFindings `json:",omitzero"`
	Damage       checkDamage `json:",omitzero"`
}

// awaitsScrubRounds reports whether the walk has ended and the drives must read their shards.
func (s *checkState) awaitsScrubRounds() bool { return s.Walked && s.Round != 0 && s.Shards > 0 }

// loadState reads the newest copy of the state.
func (c *Check) loadState(ctx context.Context) error {
	if c.stateLoaded {
		return nil
	}
	drivesRead := 0
	var failures []error
	for _, drive := range c.checkStateDrives() {
		var stored checkState
		if err := c.Load(ctx, drive, work.JobCheck, &stored); err != nil {
			failures = append(failures, err)
			continue
		}
		if drivesRead++; stored.Serial > c.state.Serial {
			c.state = stored
		}
	}
	if drivesRead == 0 {
		return errors.Join(append(failures, errs.E("verify.loadState", errs.Unavailable, "failed to load the integrity check's progress: no drive is online"))...)
	}
	if state := &c.state; state.VerifiedFrom.IsZero() { // saved by a release without this field
		state.VerifiedFrom, state.Read = state.Verified, state.Verified
	}
	c.stateLoaded = true
	c.lostRecords.Restore(c.state.Lost, c.state.WrittenOff)
	c.updateStatus(health.JobRunning, nil)
	c.mu.Lock()
	c.isReadyCoordinator = true
	c.mu.Unlock()
	return nil
}

// saveState saves the state on the local drives. In a cluster, it uses all online drives instead
// when a check is queued, starts or ends. It succeeds if at least one drive has stored the state.
func (c *Check) saveState(ctx context.Context) error {
	state := &c.state
	state.Serial++
	if c.Checks == nil {
		state.Lost, state.WrittenOff = c.lostRecords.Cursors()
	}
	drives, wasQueued := c.Local(), state.Queued
	state.Queued = wasQueued || c.checkInvalidations.CheckRequested()
	if state.After == nil || state.Queued != wasQueued {
		drives = c.checkStateDrives()
	}
	drivesWritten := 0
	var failures []error
	for _, drive := range drives {
		if err := work.Save(ctx, drive, work.JobCheck, state); err != nil {
			failures = append(failures, err)
			continue
		}
		drivesWritten++
	}
	if drivesWritten == 0 {
		state.Queued = wasQueued
		return errors.Join(append(failures,
			errs.E("verify.saveState", errs.Unavailable,
				"failed to save the integrity check's progress: no drive could store it"))...)
	}
	return nil
}

// updateStatus updates the job's status.
func (c *Check) updateStatus(jobState string, err error) {
	state := &c.state
	job := health.Job{Kind: health.KindCheck, State: jobState, Begun: state.Begun, Done: state.Done,
		Total: max(state.Total, state.Done), Shards: state.Shards, Bytes: state.Bytes,
		Phase: phaseOf(state), Bad: state.Bad, Repaired: state.Repaired, Lost: state.LostRecords}
	if err != nil {
		job.LastErr = err.Error()
	}
	totalBytes := state.TotalBytes
	if state.awaitsScrubRounds() { // Progress starts again, in proportion to the shards that were read.
		fractionRead := min(float64(c.totalScrubProgress.Shards)/float64(state.Shards), 1)
		job.Phase, job.Done, job.Total = health.PhaseShards, int64(fractionRead*float64(state.Done)), state.Done
		job.Shards, job.Bytes, totalBytes = c.totalScrubProgress.Shards, c.totalScrubProgress.Bytes, state.Bytes
		if job.Bad += c.totalScrubProgress.Found; !c.totalScrubProgress.Queued {
			job.Repaired += c.totalScrubProgress.Found
		}
		if err == nil && len(c.drivesStillScrubbing) > 0 && work.Passed(c.Now(), c.scrubProgressChangedAt, scrubStallTimeout) {
			job.LastErr = fmt.Sprintf("the scrubs of drives %v report no progress; see the logs of their nodes", c.drivesStillScrubbing)
		}
	}
	c.rateMeter.Mark(c.Now(), job.Done, job.Bytes)
	if jobState == health.JobRunning {
		c.rateMeter.Fill(&job, totalBytes)
	} else {
		c.rateMeter = work.Meter{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.publishedState, c.job = *state, job
}

// Work starts a check if one is due, and advances it as far as possible. If another process is the
// coordinator, Work exchanges status with it instead.
func (c *Check) Work(ctx context.Context) error {
	if !c.isCoordinator() {
		return c.syncWithCoordinator(ctx)
	}
	if err := c.loadState(ctx); err != nil {
		return err
	}
	state := &c.state
	if err := c.persistInvalidation(ctx); err != nil {
		return err
	}
	if err := c.SaveLostList(ctx); err != nil {
		return err
	}
	c.refreshCoverage(ctx)
	if state.Queued && !c.checkInvalidations.CheckRequested() { // An earlier process received the request.
		c.checkInvalidations.StartCheck()
	}
	if reason := c.reasonToCheck(); reason != notDue && (state.Begun.IsZero() || state.Light && reason == dueRequested) {
		c.startCheck(ctx, reason)
		if err := c.saveState(ctx); err != nil {
			return err
		}
		c.updateStatus(health.JobRunning, nil)
	} else if reason == dueRequested && !state.Queued {
		if err := c.saveState(ctx); err != nil {
			return err
		}
	}
	if c.RequestsSaved != nil {
		c.RequestsSaved(ctx)
	}
	if !state.awaitsScrubRounds() {
		c.scrubber.requestScrubRounds(ctx, 0)
	}
	if state.Begun.IsZero() {
		return c.runPartialCheck(ctx)
	}
	if c.Paused() {
		c.updateStatus(health.JobPaused, nil)
		return nil
	}
	err := c.continueCheck(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		c.scrubber.requestScrubRounds(ctx, 0)
		c.updateStatus(health.JobWaiting, err)
	}
	return c.SaveLostList(ctx)
}

// persistInvalidation persists any new reason why the last result is invalid.
func (c *Check) persistInvalidation(ctx context.Context) error {
	reason, newlyOffline := c.checkInvalidations.UnsavedReason()
	state := &c.state
	// An older release does not record which drives were offline. An empty list means all drives.
	offlineDrivesKnown := state.Tainted != heal.ReasonDriveOffline || len(state.Away) > 0
	offline, changed := mergeDrives(state.Away, newlyOffline)
	if !offlineDrivesKnown {
		offline, changed = nil, false
	}
	state.Away = offline
	for _, field := range []*string{&state.Tainted, &state.Again} {
		if reason != "" && (*field == "" || *field == heal.ReasonDriveOffline && reason != heal.ReasonDriveOffline) &&
			(field == &state.Tainted || !state.Begun.IsZero()) {
			*field, changed = reason, true
		}
	}
	if changed {
		if err := c.saveState(ctx); err != nil {
			return err
		}
		c.mu.Lock()
		c.publishedState.Tainted, c.publishedState.Away = state.Tainted, state.Away
		c.mu.Unlock()
	}
	if offlineDrivesKnown {
		c.checkInvalidations.MarkSaved(reason, offline)
	} else {
		c.checkInvalidations.MarkAllSaved(reason)
	}
	return nil
}

// checkReason is the reason for starting a check.
type checkReason uint8

const (
	notDue           checkReason = iota
	dueRequested                 // a check was requested
	dueNoValidResult             // there is no valid result
	// dueForFullRead means that the last check is old and that shards must be read again. Either
	// the scrubs are late, or most shards are newer than the last scrub.
	dueForFullRead
	duePresenceOnly // the last check is old, and checking that the shards exist is enough
)

// reasonToCheck returns the reason to start a check, if any. A requested check is always due. If no
// other work is pending, a check is also due in two cases:
//
//   - The last check is old, and the maintenance window is open.
//   - There is no valid result, and the last attempt to get one was at least CheckEvery ago.
func (c *Check) reasonToCheck() checkReason {
	state := &c.state
	now := c.Now()
	_, offline := c.Members(c.Layout())
	dataMoving := c.Replacing() || c.PlanOpen()
	if c.checkInvalidations.CheckRequested() {
		return dueRequested
	}
	settings := c.Settings()
	idle := len(offline) == 0 && !dataMoving && c.repairScheduler.Idle() && !settings.Paused
	period := settings.ScrubPeriod
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !idle || c.CheckEvery < 0:
	case state.Verified.IsZero() || state.Tainted != "" && state.Tainted != heal.ReasonDriveOffline:
		// a result that is invalid only because a drive was offline needs just a partial check
		if state.Auto.IsZero() || work.Passed(now, state.Auto, c.CheckEvery) {
			return dueNoValidResult
		}
	case !work.Passed(now, state.Verified, min(c.CheckEvery, period/2)) || !c.InWindow():
	case c.coverage.mostShardsUnread || work.Passed(now, c.coverage.Read, 2*period) && !settings.ScrubPaused:
		return dueForFullRead
	default:
		return duePresenceOnly
	}
	return notDue
}

func (c *Check) startCheck(ctx context.Context, reason checkReason) {
	state := &c.state
	now := c.Now()
	*state = checkState{Serial: state.Serial, Begun: now, Light: reason == duePresenceOnly, Verified: state.Verified,
		VerifiedFrom: state.VerifiedFrom, Read: state.Read,
		VerifiedRegisters: state.VerifiedRegisters, VerifiedShards: state.VerifiedShards,
		VerifiedBytes: state.VerifiedBytes, Tainted: state.Tainted, Away: state.Away, Auto: state.Auto,
		VerifiedKeys: state.VerifiedKeys, Damage: state.Damage}
	state.Periodic = reason == dueForFullRead || reason == duePresenceOnly
	if !state.Light {
		state.Round = rand.Uint64() | 1
	}
	if reason == dueNoValidResult {
		state.Auto = now
	}
	if state.Tainted == "" && !state.Verified.IsZero() {
		state.Total = state.VerifiedRegisters
	}
	for _, drive := range c.Local() {
		if shards, bytes, err := drive.ShardUsage(ctx); err == nil {
			state.TotalBytes += bytes
			state.Total = max(state.Total, shards)
		}
	}
	c.checkInvalidations.ClearCheckRequest()
	c.rateMeter, c.knownLost, c.totalScrubProgress, c.drivesStillScrubbing = work.Meter{}, nil, checkScrubProgress{}, nil
}

// continueCheck walks the remaining registers, and finishes the check if the drives have read
// their shards. It does not wait for the drives.
func (c *Check) continueCheck(ctx context.Context) error {
	const op = "verify.continueCheck"
	state := &c.state
	for {
		c.updateStatus(health.JobRunning, nil)
		if c.Paused() {
			c.updateStatus(health.JobPaused, nil)
			return nil
		}
		if !c.isCoordinator() {
			return nil // another process continues it
		}
		if state.Periodic && state.Tainted == "" && !c.checkInvalidations.CheckRequested() && !c.InWindow() {
			if c.Now().Sub(state.Begun) > c.Settings().ScrubPeriod/2 {
				c.WarnShortWindow(work.JobCheck, "the integrity check has been running for more than half of the scrub period")
			}
			return errs.E(op, errs.Busy, "the integrity check is waiting: the maintenance window is closed")
		}
		if state.Walked {
			break
		}
		if err := c.checkPage(ctx); err != nil {
			return errs.Wrap(op, err)
		}
		if err := c.saveState(ctx); err != nil {
			return err
		}
	}
	if state.awaitsScrubRounds() {
		layout := c.Layout()
		drives, err := c.drivesIfStable(ctx, layout)
		if err == nil {
			err = c.pollScrubRounds(ctx, slices.DeleteFunc(drives, func(drive node.Drive) bool { return !work.Placed(layout, drive.Num()) }))
		}
		if err != nil || !c.totalScrubProgress.Done || c.Layout().Number() != layout.Number() {
			c.updateStatus(health.JobRunning, nil)
			return errs.Wrap(op, err)
		}
	}
	return c.finishCheck(ctx)
}

// drivesIfStable returns the drives of the layout. It fails if one is offline, or if data is
// moving.
func (c *Check) drivesIfStable(ctx context.Context, layout *placement.Layout) ([]node.Drive, error) {
	const op = "verify.drivesIfStable"
	c.NewPass()
	online, offline := c.Members(layout)
	switch {
	case c.Replacing():
		c.AskJobs.Kick()
		return nil, errs.E(op, errs.Busy, "the integrity check is waiting: a drive is being replaced")
	case c.PlanOpen():
		return nil, errs.E(op, errs.Busy, "the integrity check is waiting: data is moving to other drives")
	case len(offline) > 0:
		return nil, errs.E(op, errs.Unavailable, "the integrity check cannot run while a drive is offline")
	}
	for _, drive := range online {
		if rebuilding, err := c.Incomplete(ctx, drive); rebuilding || err != nil {
			return nil, errors.Join(err, errs.E(op, errs.Busy, "the integrity check is waiting: a drive is being rebuilt"))
		}
	}
	return online, nil
}

// finishCheck finishes the check if all findings are repaired or lost, and all drives are online.
func (c *Check) finishCheck(ctx context.Context) error {
	const op = "verify.finishCheck"
	state := &c.state
	if err := c.persistInvalidation(ctx); err != nil {
		return err
	}
	if state.Bad > state.Repaired+state.LostRecords || c.totalScrubProgress.Queued {
		if err := c.repairQueuedOrConfirmLost(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if _, offline := c.Members(c.Layout()); len(offline) > 0 {
		return errs.E(op, errs.Unavailable, "the integrity check cannot finish: a drive is offline")
	}
	listedAsLost, _ := c.lostRecords.Addresses()
	for _, addr := range listedAsLost {
		if !c.knownLost[string(addr.AppendTo(nil))] {
			c.repairer.Classify(ctx, addr) // This removes it from the list if it was deleted or overwritten.
		}
	}
	previousState := *state
	if state.Bad += c.totalScrubProgress.Found; c.totalScrubProgress.Queued { // The rounds do not count losses.
		state.Bad += max(int64(len(c.knownLost))-state.LostRecords, 0)
	}
	state.LostRecords = min(max(state.LostRecords, int64(len(c.knownLost))), state.Bad-state.Repaired)
	state.Repaired = state.Bad - state.LostRecords
	state.Total = state.Done
	state.Verified, state.VerifiedRegisters, state.VerifiedShards, state.VerifiedBytes = c.Now(), state.Done,
		state.Shards, state.Bytes
	state.VerifiedFrom = state.Begun
	state.Damage = state.Damage.afterCheck()
	state.VerifiedKeys, state.Keys = state.Keys, KeyFindings{}
	if !state.Light {
		state.Read = state.Begun
	}
	if state.Tainted, state.Again = state.Again, ""; state.Tainted != heal.ReasonDriveOffline {
		state.Away = nil
	}
	state.Begun, state.Light, state.After, state.Walked = time.Time{}, false, nil, false
	state.Round, state.Periodic = 0, false
	// Commit point: the data now counts as verified.
	if err := c.saveState(ctx); err != nil {
		*state = previousState
		return err
	}
	c.updateStatus(health.JobDone, nil)
	c.mu.Lock()
	c.job.Begun, c.job.Ended, c.job.Phase = previousState.Begun, state.Verified, phaseOf(&previousState)
	c.EndJob(c.job)
	c.coverage.computedAt = time.Time{}
	c.mu.Unlock()
	message := "integrity check finished: all data was verified"
	if state.Done == 0 {
		message = "integrity check finished: it found no data to verify"
	} else if previousState.Light {
		message = "integrity check finished: all shards are present"
	}
	if keys := state.VerifiedKeys; keys.Missing > 0 || keys.Unchecked > 0 {
		message = "integrity check finished: all shards are present, but some encryption keys are missing or unavailable"
		c.Logger.Error("the integrity check found encrypted data whose key is missing or unavailable",
			"missing", keys.Missing, "unchecked", keys.Unchecked, "examples", keys.Examples, "cause", keys.Cause)
	}
	if lost, _ := c.lostRecords.Addresses(); state.LostRecords > 0 || len(lost) > 0 {
		message = "integrity check finished: some data is lost; run `ostraka admin lost list`"
	}
	c.knownLost = nil
	c.Logger.Info(message, "lost", state.LostRecords, "records", state.Done, "shards", state.Shards, "bytes", state.Bytes, "repaired", state.Repaired)
	c.refreshCoverage(ctx)
	return nil
}

// maxKnownLost limits the memory of Check.knownLost. Further registers are examined again if needed.
const maxKnownLost = 100_000

func (c *Check) rememberLost(addr *metadata.Address) {
	if c.knownLost == nil {
		c.knownLost = map[string]bool{}
	}
	if len(c.knownLost) < maxKnownLost {
		c.knownLost[string(addr.AppendTo(nil))] = true
	}
}

// repairQueuedOrConfirmLost fails unless each register on the work lists can be repaired now, or
// its data is lost.
func (c *Check) repairQueuedOrConfirmLost(ctx context.Context) error {
	for _, drive := range c.checkStateDrives() {
		var after *metadata.Address
		for more := true; more; {
			rows, err := drive.Repairs(ctx, after, work.ListPage)
			if err != nil {
				return err
			}
			for i := range rows {
				after = &rows[i].Address
				if c.knownLost[string(after.AppendTo(nil))] {
					continue
				}
				if outcome := c.repairer.Classify(ctx, *after); outcome == loss.Lost {
					c.rememberLost(after)
				} else if outcome != loss.Readable && outcome != loss.WrittenOff {
					return errs.E("verify.finishCheck", errs.Unavailable, "the integrity check cannot finish: some problems could not be repaired yet")
				}
			}
			more = len(rows) == work.ListPage
		}
	}
	return nil
}

// checkPage verifies and repairs the next page of registers. It advances the cursor only when each
// register is either verified or has a repair row. The check cannot finish while such a repair row
// exists, unless the data is lost.
func (c *Check) checkPage(ctx context.Context) error {
	state := &c.state
	layout := c.Layout()
	online, err := c.drivesIfStable(ctx, layout)
	if err != nil {
		return err
	}
	depth := readContents
	if state.Light {
		depth = confirmPresence
	} else if state.Round != 0 {
		depth = matchShardRows
	}
	registers, err := sweep.ReadAroundDamage(ctx, c.Env, layout, online, state.After.Address(), nil)
	if err != nil {
		return err
	}
	page, err := c.verifyRegisters(ctx, layout, registers, depth, nil)
	if err != nil {
		return err
	}
	keys, err := c.checkKeys(ctx, page.checkedRegisters, state.Keys)
	if err != nil {
		return err
	}
	state.Keys = keys
	state.Bad += page.findings
	state.Repaired += page.repaired
	state.Damage = state.Damage.withFound(page.damagedDrives...)
	state.LostRecords += int64(len(page.lost))
	for i := range page.lost {
		c.rememberLost(&page.lost[i])
	}
	state.Done += page.registerCount
	state.Shards += page.shards
	state.Bytes += page.bytes
	state.After, state.Walked = sweep.CursorOf(page.next), !page.more
	return nil
}

// SaveLostList persists the list of lost data if it has changed.
func (c *Check) SaveLostList(ctx context.Context) error {
	load, save := c.loadState, c.saveState
	if c.Checks != nil {
		load, save = c.loadLocalLostList, c.saveLocalLostList
	}
	if err := load(ctx); err != nil {
		return err
	}
	if !c.lostRecords.NeedsSaving() {
		return nil
	}
	err := save(ctx)
	if err != nil {
		c.lostRecords.MarkUnsaved()
	}
	return err
}

// CurrentStatus returns the check's state, the status of the running job, and the coverage of data
// written since the last check.
func (c *Check) CurrentStatus() (checkState, health.Job, verificationCoverage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.publishedState, c.job, c.coverage
}
