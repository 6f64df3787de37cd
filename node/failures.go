package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// BriefReturn is how long a drive must stay online before its next failure counts as a new one.
const BriefReturn = 10 * time.Minute

const (
	// A failed drive is reopened after firstReopenDelay. The delay doubles with each further failure.
	firstReopenDelay = 5 * time.Second
	maxReopenDelay   = 5 * time.Minute
	// A drive keeps failing if it has failed repeatedFailures times within failureWindow.
	repeatedFailures = 3
	failureWindow    = 24 * time.Hour
)

// failureHistory records the failures of the drive at one path, and decides when to reopen it. Its
// times come from the monotonic clock, so a change of the wall clock does not affect them.
type failureHistory struct {
	online time.Time     // when the drive last went online
	delay  time.Duration // the last delay, or 0
	// reopenAt is the time of the next attempt to open a drive that has failed. It is zero if the drive
	// is online, or is offline for another reason.
	reopenAt  time.Time
	failures  []time.Time // oldest first
	lastCause string
}

// wentOnline records that the drive was opened.
func (h *failureHistory) wentOnline(now time.Time) {
	h.online = now
	h.reopenAt = time.Time{}
}

// failed records that the drive failed while it was online.
func (h *failureHistory) failed(now time.Time, cause string) {
	if now.Sub(h.online) >= BriefReturn {
		h.delay = 0
	}
	h.failures = append(h.recent(now), now)
	h.lastCause = cause
	h.postpone(now)
}

// postpone schedules the next attempt to open the drive.
func (h *failureHistory) postpone(now time.Time) {
	h.delay = retry.Backoff{First: firstReopenDelay, Max: maxReopenDelay}.Next(h.delay)
	h.reopenAt = now.Add(h.delay)
}

// isPostponed reports whether the drive is offline because it has failed.
func (h *failureHistory) isPostponed() bool { return !h.reopenAt.IsZero() }

func (h *failureHistory) recent(now time.Time) []time.Time {
	first := slices.IndexFunc(h.failures, func(at time.Time) bool { return now.Sub(at) < failureWindow })
	if first < 0 {
		return nil
	}
	return h.failures[first:]
}

// problem describes a drive that keeps failing. For other drives, it returns "".
func (h *failureHistory) problem(now time.Time) string {
	if n := len(h.recent(now)); n >= repeatedFailures {
		return fmt.Sprintf("it went offline %d times within 24 hours, most recently because %s", n, h.lastCause)
	}
	return ""
}
