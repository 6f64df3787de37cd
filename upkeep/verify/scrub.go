package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	scrubStepShards     = 64  // shards per step
	fullCheckStepShards = 256 // shards per step of a full check, which saves its progress less often
	drivePollInterval   = 10 * time.Second
	// scrubPeriodFraction is the fraction of the period over which a round is spread. The rest is
	// slack.
	scrubPeriodFraction = 0.95
)

// scrubState is the scrub progress that is stored on each drive.
type scrubState struct {
	Begun         time.Time // start of the current round; zero if none is in progress
	Fast          bool      // the round was requested and runs at the full background rate
	After         []byte    // data ID of the cursor
	Chunk         uint32
	Total         int64 // shards, estimated when the round began
	Shards, Bytes int64
	Bad           int64
	LastBegun     time.Time
	// PrevBegun is the start of the previous round. While a new round is in progress, LastDone is
	// the end of that previous round.
	PrevBegun time.Time
	LastDone  time.Time
	Check     checkScrubProgress `json:",omitzero"`
	Damage    damageHistory      `json:",omitzero"`
}

// nextStep returns when the next step of a scrub is due, which is never in the past. The second
// result is true if that step starts a round. Rounds start one period apart, and their steps are
// spread evenly over the period.
func (s *scrubState) nextStep(now time.Time, period time.Duration) (dueAt time.Time, startsRound bool) {
	if wallclock.IsFuture(s.LastBegun, now) { // The schedule comes from a fast clock.
		return now, s.Begun.IsZero()
	}
	if s.Begun.IsZero() {
		if s.LastBegun.IsZero() || s.Fast {
			return now, true
		}
		return laterOf(now, s.LastBegun.Add(period)), true
	}
	if s.Fast || s.Total <= 0 {
		return now, false
	}
	fractionDone := min(float64(s.Shards)/float64(s.Total), 1)
	return laterOf(now, s.Begun.Add(time.Duration(fractionDone*scrubPeriodFraction*float64(period)))), false
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Scrubs makes each local drive verify its shards, spread evenly over a period.
type Scrubs struct {
	*work.Env
	workLists *heal.Lists
	repairer  *heal.Repairs // set by Check.UseScrubs
	Ask       work.Signal   // requests a reevaluation of the schedule
	// Background must be set before Run and Check.Work are called concurrently. If it is false,
	// Check.Work runs the rounds of a full check itself.
	Background bool

	mu               sync.Mutex // guards the fields below
	drives           map[uint16]*driveScrub
	checkID          uint64    // see requestScrubRounds
	checkRequestedAt time.Time // The request expires after checkScrubLeaseDuration.
}

// NewScrubs returns a Scrubs.
func NewScrubs(env *work.Env, workLists *heal.Lists) *Scrubs {
	return &Scrubs{Env: env, workLists: workLists, Ask: work.NewSignal(), drives: make(map[uint16]*driveScrub)}
}

// driveScrub is the scrub of one local drive. Only the drive's scrub goroutine uses the first group
// of fields. Scrubs.mu guards publishedState and the fields after it.
type driveScrub struct {
	State scrubState
	// These are the time and the settings of the last estimate by warnIfWindowTooShort.
	windowCheckedAt       time.Time
	windowCheckedSettings health.Settings

	wake work.Signal // wakes the goroutine

	publishedState    scrubState
	lastErr           string // why the last step failed
	waiting           bool   // no round is in progress, or the scrub failed
	Running           bool   // the goroutine is running
	requested         bool   // StartScrub was called
	hasPublishedState bool   // the publishedState field is valid
}

// StartScrub starts a scrub of one local drive immediately, or of all if drive is 0. A scrub in
// progress continues at the full background rate.
func (sc *Scrubs) StartScrub(driveNum uint16) {
	local := sc.Open()
	sc.mu.Lock()
	for _, drive := range local {
		if driveNum == 0 || drive.Num() == driveNum {
			sc.scrubOf(drive.Num()).requested = true
		}
	}
	sc.mu.Unlock()
	sc.Ask.Kick()
}

// scrubOf returns the scrub of a drive. The caller must hold sc.mu.
func (sc *Scrubs) scrubOf(driveNum uint16) *driveScrub {
	if sc.drives[driveNum] == nil {
		sc.drives[driveNum] = &driveScrub{wake: work.NewSignal()}
	}
	return sc.drives[driveNum]
}

// Run runs one goroutine per local drive until ctx is done, and waits for them.
func (sc *Scrubs) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		for _, drive := range sc.Local() {
			sc.mu.Lock()
			scrub := sc.scrubOf(drive.Num())
			needsStart := !scrub.Running
			scrub.Running = true
			sc.mu.Unlock()
			if needsStart {
				wg.Go(func() {
					sc.scrubDrive(ctx, drive, scrub)
					sc.mu.Lock()
					scrub.Running, scrub.waiting = false, true
					sc.mu.Unlock()
				})
			}
		}
		timer := time.NewTimer(tick.Within(drivePollInterval))
		select {
		case <-timer.C:
		case <-sc.Ask: // the settings changed, or a scrub was requested
			sc.mu.Lock()
			for _, scrub := range sc.drives {
				scrub.wake.Kick()
			}
			sc.mu.Unlock()
		case <-ctx.Done():
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

// scrubDrive scrubs one drive until the drive fails or goes offline, or ctx is done. Between steps,
// it sleeps until the next step is due or it is woken. It sleeps for at most sc.Every, so that it
// notices an offline drive.
func (sc *Scrubs) scrubDrive(ctx context.Context, drive node.Drive, scrub *driveScrub) {
	// If the saved progress is among the damaged records, the scrub starts over.
	if err := sc.Load(ctx, drive, work.JobScrub, &scrub.State); err != nil && node.DamageOf(drive).Records == "" {
		sc.recordOutcome(scrub, err)
		return
	}
	for {
		wait, err := sc.scrubStep(ctx, drive, scrub)
		sc.recordOutcome(scrub, err)
		if err != nil {
			if ctx.Err() == nil {
				sc.Logger.Info("a scrub is blocked; will retry", "drive", drive.Num(), "err", err)
			}
			return
		}
		if wait > 0 {
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-scrub.wake:
			case <-ctx.Done():
			}
			timer.Stop()
		}
		if ctx.Err() != nil || !slices.ContainsFunc(sc.Open(),
			func(local node.Drive) bool { return local.Num() == drive.Num() }) {
			return
		}
	}
}

// recordOutcome publishes the error of a step, which may be nil.
func (sc *Scrubs) recordOutcome(scrub *driveScrub, err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	scrub.lastErr = ""
	if err != nil {
		scrub.lastErr = err.Error()
	}
}

// scrubStep verifies a drive's next shards if they are due. Otherwise it returns how long to wait.
func (sc *Scrubs) scrubStep(ctx context.Context, drive node.Drive, scrub *driveScrub) (wait time.Duration, err error) {
	state := &scrub.State
	now := sc.Now()
	settings := sc.Settings()
	checkID, window := sc.requestedCheckID(), sc.Window()
	servesIntegrityCheck := state.needsScrubRound(checkID)
	sc.warnIfWindowTooShort(ctx, drive, scrub)
	sc.mu.Lock()
	if scrub.requested {
		scrub.requested, state.Fast = false, true
	}
	dueAt, startsRound := state.nextStep(now, settings.ScrubPeriod)
	if !startsRound && dueAt.Before(window.NextOpening(now)) {
		dueAt = now // Do the day's share at once, so that the drive can sleep afterwards.
	}
	pausedOrOutsideWindow := settings.ScrubPaused || !state.Fast && !window.Contains(now)
	mustWait := !servesIntegrityCheck && (pausedOrOutsideWindow || dueAt.After(now))
	scrub.publishedState, scrub.hasPublishedState = *state, true
	scrub.waiting = mustWait && (state.Begun.IsZero() || window != nil)
	sc.mu.Unlock()
	if mustWait {
		if wait = max(sc.Every, time.Second); !pausedOrOutsideWindow {
			wait = min(wait, dueAt.Sub(now))
		}
		return wait, ctx.Err()
	}
	// A step takes effect only once its findings and progress are saved. Otherwise it is repeated.
	nextState := *state
	if isNewCheck := servesIntegrityCheck && state.Check.ID != checkID; startsRound || isNewCheck {
		nextState = scrubState{Begun: now, Fast: state.Fast, LastBegun: now, PrevBegun: state.lastRoundStart(),
			LastDone: state.LastDone, Check: state.Check, Damage: damageHistory{Rounds: state.Damage.Rounds}}
		if isNewCheck {
			nextState.Check = checkScrubProgress{ID: checkID}
		}
		if nextState.Total, _, err = drive.ShardUsage(ctx); err != nil {
			return 0, err
		}
	}
	limit := scrubStepShards
	if servesIntegrityCheck {
		limit = fullCheckStepShards
	}
	startShard := erasure.ShardID{Chunk: nextState.Chunk}
	copy(startShard.Data[:], nextState.After)
	result, err := drive.Scrub(ctx, startShard, limit, sc.Pace.Take)
	nextState.After, nextState.Chunk = result.Next.Data[:], result.Next.Chunk
	nextState.Shards += int64(result.Shards)
	nextState.Bytes += result.Bytes
	nextState.Bad += int64(len(result.Bad))
	repairNow := servesIntegrityCheck || nextState.Damage.needsProof() && !settings.Paused
	found, queued, queueErr := sc.handleFindings(ctx, drive, result.Bad, repairNow, &nextState.Damage)
	if err = cmp.Or(queueErr, err); err != nil {
		return 0, err
	}
	if round := &nextState.Check; round.ID != 0 && !round.Done {
		round.Done, round.Shards, round.Bytes = !result.More, nextState.Shards, nextState.Bytes
		round.Found, round.Queued = round.Found+found, round.Queued || queued
	}
	if !result.More {
		// The round is finished. Keep its counts for the status until the next one starts.
		nextState.Begun, nextState.Fast, nextState.LastDone = time.Time{}, false, sc.Now()
		nextState.After, nextState.Chunk = nil, 0
		nextState.Damage = nextState.Damage.afterRound(nextState.Bad)
		if nextState.Shards+nextState.Bad > 0 {
			sc.Logger.Info("finished scrubbing a drive", "drive", drive.Num(), "shards", nextState.Shards, "bytes", nextState.Bytes,
				"damaged", nextState.Bad)
		}
	}
	if err := work.Save(ctx, drive, work.JobScrub, &nextState); err != nil {
		return 0, err
	}
	*state = nextState
	sc.mu.Lock()
	scrub.publishedState, scrub.waiting = *state, state.Begun.IsZero()
	sc.mu.Unlock()
	return 0, nil
}

// warnIfWindowTooShort warns if the maintenance window is too short for the drive's scrub. It runs
// after a change of the settings and in each window, when the drive is awake anyway.
func (sc *Scrubs) warnIfWindowTooShort(ctx context.Context, drive node.Drive, scrub *driveScrub) {
	now, settings, window := sc.Now(), sc.Settings(), sc.Window()
	due := settings != scrub.windowCheckedSettings || window.Contains(now) && work.Passed(now, scrub.windowCheckedAt, time.Hour)
	if scrub.windowCheckedSettings = settings; !due || window == nil || settings.ScrubPaused {
		return
	}
	shards, bytes, err := drive.ShardUsage(ctx)
	if err != nil {
		return
	}
	scrub.windowCheckedAt = now
	// This is the best case for a hard disk: 150 MB/s, 150 I/Os per second, and two shards per read.
	scrubSeconds := float64(bytes)/150e6 + float64(shards)/2/150
	if settings.Rate > 0 {
		scrubSeconds = max(scrubSeconds, float64(bytes)*float64(len(sc.Open()))/float64(settings.Rate))
	}
	minutesPerDay := scrubSeconds / 60 / (scrubPeriodFraction * settings.ScrubPeriod.Hours() / 24)
	state, overdueBefore, warningKey := &scrub.State, now.Add(-work.Overdue), fmt.Sprint("scrub ", drive.Num())
	dueAt, _ := state.nextStep(overdueBefore, settings.ScrubPeriod)
	switch {
	case settings.ScrubPeriod <= work.Overdue:
		sc.WarnShortWindow("period", "it opens once a day, which needs a scrub period of more than two days")
	case minutesPerDay > window.Length().Minutes():
		sc.WarnShortWindow(warningKey, fmt.Sprintf("the scrub of drive %d needs about %.0f minutes a day on a hard disk", drive.Num(), minutesPerDay+0.5))
	case !state.Begun.IsZero() && state.Begun.Before(overdueBefore) && !state.Fast && !dueAt.After(overdueBefore):
		sc.WarnShortWindow(warningKey, fmt.Sprintf("the scrub of drive %d is more than two days behind", drive.Num()))
	}
}

// handleFindings queues repairs for damaged shards. If repairNow is true, it first tries to repair
// them, and records a success in damage. The results are as in checkScrubProgress.
func (sc *Scrubs) handleFindings(
	ctx context.Context, drive node.Drive, findings []disk.ScrubFinding, repairNow bool, damage *damageHistory,
) (found int64, queued bool, err error) {
	outcome := loss.Unavailable
	for i := range findings {
		finding := &findings[i]
		sc.Logger.Warn("a scrub found a damaged shard", "drive", drive.Num(), "shard", finding.Row.ID.String(), "err", finding.Err)
		// One repair covers all chunks of a record.
		if i == 0 || sweep.Compare(&finding.Row.Address, &findings[i-1].Row.Address) != 0 {
			if repairNow {
				outcome = sc.repairer.Classify(ctx, finding.Row.Address)
				damage.Repaired = damage.Repaired || outcome == loss.Readable
			}
			if outcome < loss.Lost {
				found++
			}
		}
		if outcome != loss.Readable && outcome != loss.WrittenOff {
			if err := sc.queueRepair(ctx, drive, finding); err != nil {
				return 0, false, err
			}
			queued = true
		}
	}
	return found, queued, nil
}

// queueRepair queues a repair for a damaged shard.
func (sc *Scrubs) queueRepair(ctx context.Context, drive node.Drive, finding *disk.ScrubFinding) error {
	layout := sc.Layout()
	if layout == nil {
		return nil
	}
	if err := drive.AddRepair(ctx, disk.RepairRowFor(layout, drive.Num(), &finding.Row)); err != nil {
		return err
	}
	sc.workLists.Nudge()
	return nil
}

// Scrubs returns the scrub progress of the local drives, sorted by drive number.
func (sc *Scrubs) Scrubs() []health.ScrubStatus {
	local, settings := sc.Open(), sc.Settings()
	sc.mu.Lock()
	defer sc.mu.Unlock()
	var statuses []health.ScrubStatus
	for _, drive := range local {
		scrub := sc.scrubOf(drive.Num())
		state := &scrub.publishedState
		status := health.ScrubStatus{Drive: drive.Num(), State: health.JobRunning, Begun: state.Begun,
			LastDone: state.LastDone, Shards: state.Shards, Bytes: state.Bytes,
			Bad: state.Bad, Period: settings.ScrubPeriod, DamagedRounds: state.Damage.Rounds, LastErr: scrub.lastErr}
		if state.Total > 0 && !state.Begun.IsZero() {
			status.Done = min(float64(state.Shards)/float64(state.Total), 1)
		}
		switch {
		case settings.ScrubPaused:
			status.State = health.JobPaused
		case scrub.waiting || !scrub.Running || !scrub.hasPublishedState:
			status.State = health.JobWaiting
		}
		statuses = append(statuses, status)
	}
	slices.SortFunc(statuses, func(a, b health.ScrubStatus) int { return int(a.Drive) - int(b.Drive) })
	return statuses
}
