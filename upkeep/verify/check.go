package verify

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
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
// contents only if most shards were written after the drives were last fully read. As a result,
// checks read new data once or twice, in addition to the reads by scrubs.
type Check struct {
	*work.Env
	shards   *heal.Shards
	tombs    *heal.Tombs
	lost     *heal.Lost
	repairs  *heal.Repairs
	passes   *heal.Passes
	returned *heal.Returned
	doubts   *heal.Doubts
	// Checks coordinates the check between processes. If nil, this process runs it.
	Checks Checks
	// CheckEvery is the minimum interval between automatic checks. A negative value disables them.
	CheckEvery time.Duration
	// Keys, if set, verifies that the encryption keys of each version exist.
	Keys KeyCheck

	// The fields below are used only by the jobs goroutine.
	state    checkState
	loaded   bool
	meter    work.Meter
	lostRead bool // this process's list of lost registers has been loaded
	again    again

	mu     sync.Mutex // guards the fields below
	shown  checkState // a copy of the state field, for Status
	job    health.Job // the running check
	survey survey
	// In a cluster, the knows field is true if this process is the coordinator and has loaded the
	// state. Otherwise, the reported field holds the coordinator's last report.
	knows    bool
	reported reported
}

// NewCheck returns a Check. The last argument is the minimum interval between automatic checks. A
// negative value disables them.
func NewCheck(r *heal.Returned, checks Checks, every time.Duration) *Check {
	p := r.Passes
	return &Check{Env: p.Env, shards: p.Repairs.Shards, tombs: p.Tombs, lost: p.Lost, repairs: p.Repairs, passes: p, returned: r, doubts: r.Doubts,
		Checks: checks, CheckEvery: every}
}

// checkState is the state of the check, stored on every local drive.
type checkState struct {
	Serial uint64 // incremented on each save; the copy with the highest value wins
	// The running check, if Begun is not zero.
	Begun         time.Time
	Light         bool // shards are checked for presence only
	After         sweep.Cursor
	Walked        bool
	Done, Total   int64
	Shards, Bytes int64
	TotalBytes    int64
	Bad, Repaired int64
	// The last finished check.
	Verified          time.Time // when it finished; zero if none has
	VerifiedFrom      time.Time // when it started; it may have missed later writes
	Read              time.Time // start of the last check that read all shards; zero if none did
	VerifiedRegisters int64
	VerifiedShards    int64
	VerifiedBytes     int64
	Tainted           string // why its result is no longer valid; empty if it is
	// Away lists the drives that were offline. It applies if the Tainted or Again field is
	// heal.WasAway. It is empty if the drives are unknown.
	Away []uint16
	// Again is the reason why the result of the running check will be invalid. It is empty if the
	// result will be valid.
	Again string
	// Auto is when a check last started automatically because there was no valid result.
	Auto time.Time
	Lost []sweep.Cursor // up to heal.MaxLost registers whose data is lost
	// Keys holds the encryption key problems that the running check has found, and VerifiedKeys
	// those that the last complete check found.
	Keys         KeyFindings `json:",omitzero"`
	VerifiedKeys KeyFindings `json:",omitzero"`
}

// loadCheck reads the newest copy of the state.
func (h *Check) loadCheck(ctx context.Context) error {
	if h.loaded {
		return nil
	}
	n := 0
	var fails []error
	for _, d := range h.checkDrives() {
		var s checkState
		if err := h.Load(ctx, d, work.JobCheck, &s); err != nil {
			fails = append(fails, err)
			continue
		}
		if n++; s.Serial > h.state.Serial {
			h.state = s
		}
	}
	if n == 0 {
		return errors.Join(append(fails, errs.E("verify.check", errs.Unavailable, "no drive is online"))...)
	}
	if s := &h.state; s.VerifiedFrom.IsZero() { // saved by a release without this field
		s.VerifiedFrom, s.Read = s.Verified, s.Verified
	}
	h.loaded = true
	h.lost.Take(h.state.Lost)
	h.updateStatus(health.JobRunning, nil)
	h.mu.Lock()
	h.knows = true
	h.mu.Unlock()
	return nil
}

// saveCheck saves the state on the local drives. In a cluster, the state at the start and at the
// end of a check is saved on all online drives instead. saveCheck succeeds if at least one drive
// has stored the state.
func (h *Check) saveCheck(ctx context.Context) error {
	s := &h.state
	s.Serial++
	if h.Checks == nil {
		s.Lost = h.lost.Cursors()
	}
	drives := h.Local()
	if s.After == nil {
		drives = h.checkDrives()
	}
	n := 0
	var fails []error
	for _, d := range drives {
		if err := work.Save(ctx, d, work.JobCheck, s); err != nil {
			fails = append(fails, err)
			continue
		}
		n++
	}
	if n == 0 {
		return errors.Join(append(fails, errs.E("verify.check", errs.Unavailable, "failed to save the integrity check's progress: no drive could store it"))...)
	}
	return nil
}

// updateStatus updates the job's status.
func (h *Check) updateStatus(state string, err error) {
	s := &h.state
	h.meter.Mark(h.Now(), s.Done, s.Bytes)
	j := health.Job{Kind: health.KindCheck, State: state, Begun: s.Begun, Done: s.Done, Total: max(s.Total, s.Done), Shards: s.Shards, Bytes: s.Bytes,
		Phase: phaseOf(s), Bad: s.Bad, Repaired: s.Repaired}
	if err != nil {
		j.LastErr = err.Error()
	}
	if state == health.JobRunning {
		h.meter.Fill(&j, s.TotalBytes)
	} else {
		h.meter = work.Meter{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shown, h.job = *s, j
}

// Work starts a check if one is due, and advances it as far as possible. If another process is the
// coordinator, Work exchanges status with it instead.
func (h *Check) Work(ctx context.Context) error {
	if !h.isCoordinator() {
		return h.followCheck(ctx)
	}
	if err := h.loadCheck(ctx); err != nil {
		return err
	}
	s := &h.state
	if err := h.persistTaint(ctx); err != nil {
		return err
	}
	if err := h.KeepLost(ctx); err != nil {
		return err
	}
	h.refreshSurvey(ctx)
	if due := h.checkDue(); due != notDue && (s.Begun.IsZero() || s.Light && due == dueAsked) {
		h.beginCheck(ctx, due)
		if err := h.saveCheck(ctx); err != nil {
			return err
		}
	}
	if s.Begun.IsZero() {
		return h.checkReturned(ctx)
	}
	if h.Paused() {
		h.updateStatus(health.JobPaused, nil)
		return nil
	}
	err := h.checkAll(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		h.updateStatus(health.JobWaiting, err)
	}
	return h.KeepLost(ctx)
}

// persistTaint persists any new reason why the last result is invalid.
func (h *Check) persistTaint(ctx context.Context) error {
	why, met := h.doubts.Why()
	s := &h.state
	// An older release does not record which drives were offline. An empty list means all drives.
	known := s.Tainted != heal.WasAway || len(s.Away) > 0
	away, changed := addAway(s.Away, met)
	if !known {
		away, changed = nil, false
	}
	s.Away = away
	for _, at := range []*string{&s.Tainted, &s.Again} {
		if why != "" && (*at == "" || *at == heal.WasAway && why != heal.WasAway) && (at == &s.Tainted || !s.Begun.IsZero()) {
			*at, changed = why, true
		}
	}
	if changed {
		if err := h.saveCheck(ctx); err != nil {
			return err
		}
		h.mu.Lock()
		h.shown.Tainted, h.shown.Away = s.Tainted, s.Away
		h.mu.Unlock()
	}
	if known {
		h.doubts.Kept(why, away)
	} else {
		h.doubts.KeptAll(why)
	}
	return nil
}

// due is the reason for starting a check.
type due uint8

const (
	notDue   due = iota
	dueAsked     // a check was requested
	dueProof     // there is no valid result
	// dueAgain means that the last check is old and that shards must be read again. Either the
	// scrubs are late, or most shards are newer than the last scrub.
	dueAgain
	dueLight // the last check is old, and checking that the shards exist is enough
)

// checkDue returns the reason to start a check, if any. A requested check is always due. If no
// other work is pending, a check is also due in two cases:
//
//   - The last check is old.
//   - There is no valid result, and the last attempt to get one was at least CheckEvery ago.
func (h *Check) checkDue() due {
	s := &h.state
	now := h.Now()
	_, away := h.Members(h.Layout())
	moving := h.Replacing() || h.PlanOpen()
	if h.doubts.Wanted() {
		return dueAsked
	}
	set := h.Settings()
	calm := len(away) == 0 && !moving && h.passes.Idle() && !set.Paused
	period := set.ScrubPeriod
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case !calm || h.CheckEvery < 0:
	case s.Verified.IsZero() || s.Tainted != "" && s.Tainted != heal.WasAway:
		// a result that is invalid only because a drive was offline needs just a partial check
		if s.Auto.IsZero() || work.Passed(now, s.Auto, h.CheckEvery) {
			return dueProof
		}
	case !work.Passed(now, s.Verified, min(h.CheckEvery, period/2)):
	case h.survey.fresh || work.Passed(now, h.survey.Read, 2*period) && !set.ScrubPaused:
		return dueAgain
	default:
		return dueLight
	}
	return notDue
}

func (h *Check) beginCheck(ctx context.Context, why due) {
	s := &h.state
	now := h.Now()
	*s = checkState{Serial: s.Serial, Begun: now, Light: why == dueLight, Verified: s.Verified, VerifiedFrom: s.VerifiedFrom, Read: s.Read,
		VerifiedRegisters: s.VerifiedRegisters, VerifiedShards: s.VerifiedShards, VerifiedBytes: s.VerifiedBytes, Tainted: s.Tainted, Away: s.Away, Auto: s.Auto,
		VerifiedKeys: s.VerifiedKeys}
	if why == dueProof {
		s.Auto = now
	}
	if s.Tainted == "" && !s.Verified.IsZero() {
		s.Total = s.VerifiedRegisters
	}
	for _, d := range h.Local() {
		if shards, bytes, err := d.ShardUsage(ctx); err == nil {
			s.TotalBytes += bytes
			s.Total = max(s.Total, shards)
		}
	}
	h.doubts.Granted()
	h.meter = work.Meter{}
}

// checkAll walks the remaining registers and finishes the check.
func (h *Check) checkAll(ctx context.Context) error {
	s := &h.state
	for !s.Walked {
		h.updateStatus(health.JobRunning, nil)
		if h.Paused() {
			h.updateStatus(health.JobPaused, nil)
			return nil
		}
		if !h.isCoordinator() {
			return nil // another process continues it
		}
		if h.Replacing() {
			h.AskJobs.Kick()
			return errs.E("verify.check", errs.Busy, "a drive is being replaced")
		}
		if h.PlanOpen() {
			return errs.E("verify.check", errs.Busy, "data is moving to other drives")
		}
		if err := h.checkPage(ctx); err != nil {
			return errs.Wrap("verify.check", err)
		}
		if err := h.saveCheck(ctx); err != nil {
			return err
		}
	}
	if !h.isCoordinator() {
		return nil
	}
	return h.endCheck(ctx)
}

// endCheck finishes the check if all findings are repaired and all drives are online.
func (h *Check) endCheck(ctx context.Context) error {
	const op = "verify.check"
	s := &h.state
	if err := h.persistTaint(ctx); err != nil {
		return err
	}
	left := 0
	if s.Bad > s.Repaired { // unrepaired findings stay on the work lists until they are repaired
		for _, d := range h.checkDrives() {
			list, err := d.Repairs(ctx, nil, 1)
			if err != nil {
				return errs.Wrap(op, err)
			}
			left += len(list)
		}
	}
	if left > 0 {
		return errs.E(op, errs.Unavailable, "some problems could not be repaired yet")
	}
	if _, gone := h.Members(h.Layout()); len(gone) > 0 {
		return errs.E(op, errs.Unavailable, "a drive is offline")
	}
	before := *s
	s.Repaired = s.Bad
	s.Total = s.Done
	s.Verified, s.VerifiedRegisters, s.VerifiedShards, s.VerifiedBytes = h.Now(), s.Done, s.Shards, s.Bytes
	s.VerifiedFrom = s.Begun
	s.VerifiedKeys, s.Keys = s.Keys, KeyFindings{}
	if !s.Light {
		s.Read = s.Begun
	}
	if s.Tainted, s.Again = s.Again, ""; s.Tainted != heal.WasAway {
		s.Away = nil
	}
	s.Begun, s.Light, s.After, s.Walked = time.Time{}, false, nil, false
	// Commit point: the data now counts as verified.
	if err := h.saveCheck(ctx); err != nil {
		*s = before
		return err
	}
	h.updateStatus(health.JobDone, nil)
	h.mu.Lock()
	h.job.Begun, h.job.Ended, h.job.Phase = before.Begun, s.Verified, phaseOf(&before)
	h.EndJob(h.job)
	h.survey.at = time.Time{}
	h.mu.Unlock()
	what := "integrity check finished: all data was verified"
	if s.Done == 0 {
		what = "integrity check finished: it found no data to verify"
	} else if before.Light {
		what = "integrity check finished: all shards are present"
	}
	if keys := s.VerifiedKeys; keys.Missing > 0 || keys.Unchecked > 0 {
		what = "integrity check finished: all shards are present, but some encryption keys are missing or unavailable"
		h.Logger.Error("the integrity check found encrypted data whose key is missing or unavailable",
			"missing", keys.Missing, "unchecked", keys.Unchecked, "examples", keys.Examples, "cause", keys.Cause)
	}
	h.Logger.Info(what, "records", s.Done, "shards", s.Shards, "bytes", s.Bytes, "repaired", s.Repaired)
	h.refreshSurvey(ctx)
	return nil
}

// checkPage verifies and repairs the next page of registers. It advances the cursor only when each
// register is either verified or has a repair row. The check cannot finish while such a repair row
// exists.
func (h *Check) checkPage(ctx context.Context) error {
	s := &h.state
	l := h.Layout()
	h.NewPass()
	here, away := h.Members(l)
	if len(away) > 0 {
		return errs.E("verify.checkPage", errs.Unavailable, "the integrity check cannot run while a drive is offline")
	}
	for _, d := range here {
		if late, err := h.Incomplete(ctx, d); late || err != nil {
			return errors.Join(err, errs.E("verify.checkPage", errs.Busy, "a drive is being rebuilt"))
		}
	}
	p, err := h.verifyPage(ctx, l, here, s.After.Address(), nil, s.Light, nil)
	if err != nil {
		return err
	}
	keys, err := h.checkKeys(ctx, p.list, s.Keys)
	if err != nil {
		return err
	}
	s.Keys = keys
	s.Bad += p.found
	s.Repaired += p.repaired
	s.Done += p.registers
	s.Shards += p.shards
	s.Bytes += p.bytes
	s.After, s.Walked = sweep.CursorOf(p.next), !p.more
	return nil
}

// KeepLost persists the list of lost data if it has changed.
func (h *Check) KeepLost(ctx context.Context) error {
	load, keep := h.loadCheck, h.saveCheck
	if h.Checks != nil {
		load, keep = h.loadOwnLost, h.saveOwnLost
	}
	if err := load(ctx); err != nil {
		return err
	}
	if !h.lost.Unkept() {
		return nil
	}
	err := keep(ctx)
	if err != nil {
		h.lost.KeepAgain()
	}
	return err
}

// Standing returns the check's state, the status of the running job, and the survey of data written
// since the last check.
func (h *Check) Standing() (checkState, health.Job, survey) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shown, h.job, h.survey
}
