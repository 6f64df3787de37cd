package heal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/upkeep/health"
)

// pause is the retry state of a register whose last repair attempt did not finish. Orphan collection
// uses only its length and end time.
type pause struct {
	length  time.Duration
	until   time.Time
	blocked bool   // waiting for offline drives
	changed bool   // a concurrent write interrupted the verification, which is not a failure
	late    bool   // the register is verified, and only released data in its grace period remains
	full    bool   // a drive was full
	short   bool   // too few intact shards were found
	sound   *sound // the result of the last attempt; nil if verification was incomplete
}

// over reports whether the pause has expired.
func (p *pause) over(now time.Time) bool {
	return !now.Before(p.until) || p.until.Sub(now) > longestPause // the clock was set back
}

// extend starts the next pause. Its length doubles each time, from firstPause to longestPause.
func (p *pause) extend(now time.Time) {
	p.length = max(firstPause, retry.Backoff{Max: longestPause}.Next(p.length))
	p.until = now.Add(p.length)
}

// repairRecord repairs one register, and updates the counters and its retry state.
func (h *Passes) repairRecord(ctx context.Context, t *task) {
	h.mu.Lock()
	h.progress.Active++
	h.mu.Unlock()
	got, err := h.Repairs.repairRegister(ctx, t)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.progress.Active--
	h.progress.Pending--
	if got >= Verified && err == nil {
		h.Lost.found(t.Addr)
	}
	if got == whole && err == nil {
		h.progress.Repaired++
		h.backlog = max(h.backlog-1, 0)
		delete(h.retry, t.Key)
		return
	}
	if ctx.Err() != nil {
		return
	}
	p := h.retry[t.Key]
	if p == nil {
		p = &pause{}
		h.retry[t.Key] = p
	}
	if p.sound = t.sound; p.sound != nil {
		p.sound.asked = slices.Clone(t.repair)
	}
	if got == Verified && err == nil {
		if !p.late {
			h.backlog = max(h.backlog-1, 0)
		}
		*p = pause{length: firstPause, until: h.Now().Add(firstPause), late: true, sound: p.sound}
		return
	}
	p.extend(h.Now())
	p.late, p.changed = false, got == changed
	p.short = errors.Is(err, errShort) || errors.As(err, new(*erasure.ShardsError))
	if p.full = full(err); p.full {
		h.room.short = true
	}
	p.blocked = got == blocked && err == nil || errorSeverity(err) < 0 && !errors.Is(err, ErrLost)
	if got == failed && err == nil {
		err = ErrChanged
	}
	if err != nil {
		h.progress.LastErr = err.Error()
	}
	if !p.blocked && !p.changed {
		h.progress.Failed++
		h.Logger.Info("failed to repair a record; will retry", "bucket", t.Addr.Bucket, "err", err)
	}
}

// ErrChanged reports that a register could not be verified although no operation failed.
var ErrChanged = errs.E("heal.register", errs.Conflict, "the object changed during the repair, or its damaged data has been overwritten")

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

// full reports whether any error in err's tree has the kind Full.
func full(err error) bool {
	switch e := err.(type) {
	case nil:
		return false
	case *errs.Error:
		return e.Kind == errs.Full || full(e.Err)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), full)
	case interface{ Unwrap() error }:
		return full(e.Unwrap())
	}
	return errs.Is(err, errs.Full)
}

// Idle reports whether the work lists have been read and were empty.
func (h *Passes) Idle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.backlog == 0 && !h.partial && h.progress.Passes > 0
}

// RetryAll clears all backoff state, so that the next pass retries every register.
func (h *Passes) RetryAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.retry)
}

// Snapshot returns the progress of the repair passes.
func (h *Passes) Snapshot() health.Progress { return h.Standing().Progress }

// standing is the part of the status that comes from the repair passes.
type standing struct {
	health.Progress
	Backlog     int
	MoreBacklog bool // Backlog is a lower bound
	Failing     int  // registers that could not be repaired although their drives are online
	Unread      bool // the work lists have not been read since the last repair request
}

// Standing returns the status of the repair passes.
func (h *Passes) Standing() standing {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := standing{Progress: h.progress}
	for _, r := range h.retry {
		switch {
		case r.blocked:
			s.Blocked++
		case !r.late && !r.changed:
			s.Failing++
		}
	}
	s.Backlog, s.Unread = h.backlog, h.progress.Passes == 0 || h.read != h.lists.asked.Load()
	if h.partial { // Clients take a backlog of zero to mean that healing has finished.
		s.Backlog, s.MoreBacklog = max(s.Backlog, 1), true
	}
	return s
}
