package lifecycle

import (
	"time"

	"github.com/ostraka/ostraka/upkeep/work"
)

// Lifecycle actions depend on the wall clock, and deletions are irreversible. A clock that is
// wrongly ahead, for example after a boot, is usually corrected soon. Actions therefore run only
// after the wall clock has kept pace with the monotonic clock for a while, and never while it is
// far ahead of the clocks of other processes.

// clockWatch detects jumps of the wall clock.
type clockWatch struct {
	wall   time.Time     // the wall time at the first observation or the last jump
	passed time.Duration // the same moment on the monotonic clock
}

// stableFor reports whether the wall clock has not jumped for at least the duration in the last
// argument. The other arguments are the current readings of the wall clock and the monotonic clock.
func (s *clockWatch) stableFor(wall time.Time, passed, minStable time.Duration) bool {
	wall = wall.Round(0) // strip the monotonic reading, which Sub would otherwise use
	jump := wall.Sub(s.wall) - (passed - s.passed)
	wentBack := passed < s.passed // A clock without a monotonic reading was set back.
	if s.wall.IsZero() || jump.Abs() > work.ClockSkew || wentBack {
		s.wall, s.passed = wall, passed
	}
	return passed-s.passed >= minStable
}

// clockIsStable reports whether the wall clock can be trusted. The argument is its current reading.
func (a *Worker) clockIsStable(now time.Time) bool {
	return a.clock.stableFor(now, now.Sub(a.created), a.day.Begin(1).Sub(a.day.Begin(0))/24)
}

// maxClockLead is how far the clock may be ahead of the others. It bounds the error in the start of
// a day.
const maxClockLead = time.Hour

// clockAgrees reports whether this process's clock is ahead of the clocks of the other processes by
// no more than the constant maxClockLead.
func (a *Worker) clockAgrees() bool {
	ahead := a.ahead()
	if wrong := ahead > maxClockLead; wrong != a.clockIsAhead {
		if a.clockIsAhead = wrong; wrong {
			a.Logger.Warn("this node's clock is ahead of the other nodes; lifecycle rules are paused until you correct it", "ahead", ahead.Round(time.Minute))
		}
	}
	return !a.clockIsAhead
}
