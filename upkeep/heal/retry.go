package heal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/health"
)

// backoffState is the retry state of a register whose last repair attempt did not finish. Orphan
// collection uses only its delay and end time.
type backoffState struct {
	delay               time.Duration
	until               time.Time
	waitsForDrives      bool              // waiting for offline drives
	interrupted         bool              // a concurrent write or repair interrupted the attempt, which is not a failure
	awaitingGracePeriod bool              // the register is verified, and only released data in its grace period remains
	onlyMarksRemain     bool              // the register is verified, but is written so often that its unsettled marks stay
	driveFull           bool              // a drive was full
	tooFewShards        bool              // too few intact shards were found
	verified            *verification     // the result of the last attempt; nil if verification was incomplete
	lostAddr            *metadata.Address // the register, if its data was found to be lost
	unchangedAt         time.Time         // when the register was last found in the verified state
	// requestFingerprint is the task's fingerprint at the last attempt, and earliestRetry is the
	// time from which a new request ends the backoff.
	requestFingerprint uint64
	earliestRetry      time.Time
}

// tooFewShardsPauseFactor is the minimum pause after an attempt that found too few shards, as a
// multiple of its duration. It limits the work that repeated reads of a lost object cause.
const tooFewShardsPauseFactor = 10

// requestFingerprint returns a number that changes whenever a repair of the task's register is
// requested, or a register that is listed as lost is written.
func (t *repairTask) requestFingerprint() uint64 {
	fingerprint := t.lostStateID.Counter
	for _, row := range t.repairRows {
		fingerprint += row.requestID
	}
	return fingerprint
}

// isDue reports whether the task may be attempted again. If too few shards were found, a new request
// shortens the backoff, because another node may have copied shards from a retired drive. So does a
// request for a busy register that needed no repair.
func (b *backoffState) isDue(now time.Time, task *repairTask) bool {
	requested := b.tooFewShards && b.requestFingerprint != task.requestFingerprint() || b.onlyMarksRemain && len(task.repairRows) > 0
	return b.expired(now) || requested && !now.Before(b.earliestRetry)
}

// needsNoRepair reports whether the task's register is on the work lists although it has been verified.
// It then does not count as backlog. The later writes of a busy register are like any other recent
// writes: one that misses a drive adds a repair row. b may be nil.
func (b *backoffState) needsNoRepair(task *repairTask) bool {
	return b != nil && (b.awaitingGracePeriod || b.onlyMarksRemain && len(task.repairRows) == 0)
}

// expired reports whether the backoff has expired.
func (b *backoffState) expired(now time.Time) bool {
	return !now.Before(b.until) || b.until.Sub(now) > maxBackoff // the clock was set back
}

// extend starts the next backoff. Its delay doubles each time, from minBackoff to maxBackoff.
func (b *backoffState) extend(now time.Time) {
	b.delay = retry.Backoff{First: minBackoff, Max: maxBackoff}.Next(b.delay)
	b.until = now.Add(b.delay)
}

// resetDelay ends the backoff, and lets the next one start at minBackoff.
func (b *backoffState) resetDelay() {
	b.delay = 0
	b.until = time.Time{}
}

// runTask repairs one register, and updates the counters and its retry state.
func (p *Passes) runTask(ctx context.Context, task *repairTask) {
	p.mu.Lock()
	p.progress.Active++
	inBacklog := !p.backoffs[task.Key].needsNoRepair(task)
	p.mu.Unlock()
	started := time.Now()
	result, err := p.repairAndMark(ctx, task)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.Active--
	p.progress.Pending--
	if result >= Verified && err == nil {
		p.Lost.remove(task.Addr)
		if inBacklog {
			p.backlog = max(p.backlog-1, 0)
		}
	} else if !inBacklog {
		p.backlog++
	}
	if result == fullyRepaired && err == nil {
		p.progress.Repaired++
		delete(p.backoffs, task.Key)
		return
	}
	if ctx.Err() != nil {
		return
	}
	retryState := p.backoffs[task.Key]
	if retryState == nil {
		retryState = &backoffState{}
		p.backoffs[task.Key] = retryState
	}
	if retryState.verified = task.verified; retryState.verified != nil {
		retryState.verified.repairRows = slices.Clone(task.repairRows)
	}
	if errors.Is(err, ErrLost) {
		retryState.lostAddr = &task.Addr
	} else if err == nil {
		retryState.lostAddr = nil
	}
	if result == Verified && err == nil {
		*retryState = backoffState{delay: minBackoff, until: p.Now().Add(minBackoff), awaitingGracePeriod: true,
			verified: retryState.verified}
		return
	}
	retryState.extend(p.Now())
	if result == repairBlocked && task.deadDataDeleted {
		retryState.resetDelay() // The deletion has changed the state, so the verification is outdated.
	}
	retryState.requestFingerprint = task.requestFingerprint()
	retryState.earliestRetry = p.Now().Add(max(minBackoff, tooFewShardsPauseFactor*time.Since(started)))
	retryState.awaitingGracePeriod = false
	retryState.onlyMarksRemain = result == verifiedWhileChanging && err == nil
	// Waiting for another writer counts as a failure at the maximum backoff, in case it has hung.
	keyIsBusy := result == changedConcurrently || retryState.onlyMarksRemain
	retryState.interrupted = keyIsBusy || onlyOtherWriters(err) && retryState.delay < maxBackoff
	retryState.tooFewShards = errors.Is(err, errTooFewShards) || errors.As(err, new(*erasure.ShardsError))
	if retryState.driveFull = isDriveFull(err); retryState.driveFull {
		p.freeSpace.repairFoundDriveFull = true
	}
	retryState.waitsForDrives = result == repairBlocked && err == nil || errorSeverity(err) < 0 && !errors.Is(err, ErrLost)
	if result == repairFailed && err == nil {
		err = ErrChanged
	}
	if err != nil && !retryState.interrupted {
		p.progress.LastErr = err.Error()
	}
	if !retryState.waitsForDrives && !retryState.interrupted {
		p.progress.Failed++
		p.Logger.Info("failed to repair a record; will retry", "bucket", task.Addr.Bucket, "err", err)
	}
}

// ErrChanged reports that a register could not be verified although no operation failed.
var ErrChanged = errs.E("heal.repairRegister", errs.Conflict, "could not verify the repair: the object changed concurrently, or its damaged data has been overwritten")

// errorSeverity classifies an error. It returns -1 for a transient error such as an offline drive,
// 0 for nil, and 1 for any other error.
func errorSeverity(err error) int {
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Drive, errs.Busy, errs.Stale, errs.Conflict, errs.Timeout:
		if err != nil {
			return -1
		}
	}
	if err == nil {
		return 0
	}
	return 1
}

// isDriveFull reports whether any error in err's tree has the kind Full.
func isDriveFull(err error) bool {
	switch e := err.(type) {
	case nil:
		return false
	case *errs.Error:
		return e.Kind == errs.Full || isDriveFull(e.Err)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), isDriveFull)
	case interface{ Unwrap() error }:
		return isDriveFull(e.Unwrap())
	}
	return errs.Is(err, errs.Full)
}

// onlyOtherWriters reports whether every failure in err's tree is errOtherWriter.
func onlyOtherWriters(err error) bool {
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(err error) bool { return !onlyOtherWriters(err) })
	case *errs.Error:
		return onlyOtherWriters(e.Err) || e.Err == nil && errors.Is(e, errOtherWriter)
	}
	return false
}

// Idle reports whether the work lists have been read, and held only registers whose data is lost.
func (p *Passes) Idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	lost := 0
	for _, retryState := range p.backoffs {
		if retryState.lostAddr != nil {
			lost++
		}
	}
	return p.backlog <= lost && !p.listsPartlyRead && p.progress.Passes > 0
}

// RetryAll clears all backoff state, so that the next pass retries every register.
func (p *Passes) RetryAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.backoffs)
}

// Snapshot returns the progress of the repair passes.
func (p *Passes) Snapshot() health.Progress { return p.CurrentStatus().Progress }

// passStatus is the part of the status that comes from the repair passes.
type passStatus struct {
	health.Progress
	Backlog     int
	MoreBacklog bool // Backlog is a lower bound
	Failing     int  // registers that could not be repaired although their drives are online
	Tracked     int  // registers whose retry state is kept in memory
	Unread      bool // the work lists have not been read since the last repair request
}

// CurrentStatus returns the status of the repair passes.
func (p *Passes) CurrentStatus() passStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	status := passStatus{Progress: p.progress, Tracked: len(p.backoffs)}
	status.Blocked += p.waiting.registers
	for _, retryState := range p.backoffs {
		switch {
		case retryState.waitsForDrives:
			status.Blocked++
		case !retryState.awaitingGracePeriod && !retryState.interrupted:
			status.Failing++
		}
	}
	status.Backlog, status.Unread = p.backlog, p.progress.Passes == 0 || p.passRequestsSeen != p.workLists.passRequests.Load()
	if p.listsPartlyRead { // Clients take a backlog of zero to mean that healing has finished.
		status.Backlog, status.MoreBacklog = max(status.Backlog, 1), true
	}
	return status
}
