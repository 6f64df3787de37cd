package lifecycle

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Rules are evaluated at the lifecycle time. It equals the wall clock, except after a forward jump
// of more than MaxJump, or a step. It is then held: it advances only with running time, until the
// operator confirms the jump or corrects the clock.
//
// A step is a forward jump of more than wallclock.Tolerance that the process sees against its
// monotonic clock. These jumps are no steps: a suspension that the kernel reports, a jump during
// startupTime, and the return of a clock that was set back. After a restart, a step would look like
// downtime, so the stored time includes its delay.
//
// Downtime looks like a jump, so each process stores the time on its drives. It does so even
// without rules, because a rule can be added while the clock is ahead. A process that is held, or
// has no stored time, adopts the latest time on any drive of the cluster. A node that was offline
// for long therefore needs no operator, and a confirmation reaches every node.

// MaxJump is the longest downtime or suspension that needs no confirmation.
const MaxJump = 30 * 24 * time.Hour

// startupTime is the running time during which a jump counts as downtime. A machine without a
// battery boots with the time of its shutdown, until it reaches a time server.
const startupTime = time.Hour

const (
	saveEvery     = 6 * time.Hour // limits the running time that a restart counts as downtime
	saveHeldEvery = time.Hour     // limits the running time that a restart loses while the time is held
	adoptEvery    = time.Minute   // the interval at which a held process reads the other drives
)

// storedTime is the state of work.JobAgingTime.
type storedTime struct {
	Time time.Time
	// Delay is how far the wall clock was ahead of Time. It is zero unless the time was held.
	Delay time.Duration `json:",omitzero"`
}

// lifecycleClock computes the lifecycle time from readings of the wall clock and of the process's
// running time. It is safe for concurrent use.
type lifecycleClock struct {
	mu      sync.Mutex    // guards the fields below
	time    time.Time     // the latest trusted time; zero until it has been loaded
	running time.Duration // the running time at that moment
	// origin is the trusted wall time minus the running and the suspended time. It changes only when
	// the wall clock is set. After startupTime, it decreases only if the clock is more than MaxJump
	// behind.
	origin time.Time
	// storedDelay is the greatest storedTime.Delay that was adopted since the clock was last trusted.
	storedDelay time.Duration
}

// read returns the lifecycle time, which is never after wall, and the time to store. Both are zero
// until the clock has been raised. suspended is the result of suspendedTime.
func (c *lifecycleClock) read(wall time.Time, running, suspended time.Duration) (now, trusted time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall = wall.Round(0) // Comparisons must not use the monotonic reading.
	origin := wall.Add(-running - suspended)
	if running < startupTime || c.origin.IsZero() {
		c.origin = origin
	}
	if c.time.IsZero() {
		return time.Time{}, time.Time{}
	}

	expected := c.time.Add(running - c.running)
	hasStepped := origin.Sub(c.origin) > wallclock.Tolerance
	jump := wall.Sub(expected)
	isUncorrected := c.storedDelay > 0 && jump > c.storedDelay-wallclock.Tolerance
	switch {
	case jump > MaxJump, (hasStepped || isUncorrected) && jump > wallclock.Tolerance:
		return expected, expected
	case jump < -MaxJump:
		// If the clock is wrong, its correction must not count as a jump. See setBack.
		c.origin = time.Time{}
		return wall, expected
	}
	c.time = wall
	c.running = running
	c.storedDelay = 0
	if origin.After(c.origin) {
		c.origin = origin
	}
	return wall, wall
}

// raise moves the trusted time forward to t.
func (c *lifecycleClock) raise(t time.Time, running time.Duration) {
	c.adopt(storedTime{Time: t}, running)
}

// adopt raises the trusted time to a stored one. If that was held, the time stays held until the
// clock is corrected or confirmed.
func (c *lifecycleClock) adopt(stored storedTime, running time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.time.IsZero() || stored.Time.After(c.time.Add(running-c.running)) {
		c.time = stored.Time.Round(0)
		c.running = running
		c.storedDelay = max(c.storedDelay, stored.Delay)
	}
}

// setBack moves the trusted time back to wall. A time in the future would hide the next jump.
func (c *lifecycleClock) setBack(wall time.Time, running time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wall.Round(0).Before(c.time.Add(running - c.running)) {
		c.time = wall.Round(0)
		c.running = running
	}
}

// timeAt returns the lifecycle time for a reading of the wall clock, or zero if it is not known yet.
func (a *Worker) timeAt(wall time.Time) time.Time {
	now, _ := a.time.read(wall, wall.Sub(a.created), suspendedTime())
	return now
}

// Delay returns how far the lifecycle time is behind the wall clock. It is either 0 or more than
// wallclock.Tolerance. Delay does no I/O.
func (a *Worker) Delay() time.Duration {
	wall := a.Now()
	now := a.timeAt(wall)
	if now.IsZero() {
		return 0
	}
	return wall.Round(0).Sub(now)
}

// ConfirmJump sets the lifecycle time to the wall clock, and stores it on all reachable drives.
func (a *Worker) ConfirmJump(ctx context.Context) error {
	wall := a.Now()
	var failures []error
	stored := false
	for _, d := range a.reachableDrives() {
		err := work.Save(ctx, d, work.JobAgingTime, storedTime{Time: wall}) // The first success is the commit point.
		stored = stored || err == nil
		failures = append(failures, err)
	}
	if !stored {
		return &errs.Error{
			Op:   "lifecycle.ConfirmJump",
			Kind: errs.Unavailable,
			Msg:  "no drive could store the confirmation; check the drives with `ostraka doctor`",
			Err:  errors.Join(failures...),
		}
	}
	a.time.raise(wall, wall.Sub(a.created))
	return nil
}

// reachableDrives returns the online drives of all nodes.
func (a *Worker) reachableDrives() (list []node.Drive) {
	l := a.Layout()
	if l == nil {
		return nil
	}
	for _, d := range l.Drives() {
		if drive, ok := a.Drive(d.Num); ok && !a.Retired(d.Num) {
			list = append(list, drive)
		}
	}
	return list
}

// updateTime loads and stores the lifecycle time as necessary, and reports whether it is known.
func (a *Worker) updateTime(ctx context.Context) bool {
	if a.timeAt(a.Now()).IsZero() {
		a.adoptTime(ctx, a.Open())
	}
	isKnown := !a.timeAt(a.Now()).IsZero()
	if !isKnown || a.Delay() > 0 && work.Passed(a.Now(), a.timeAdopted, adoptEvery) {
		a.timeAdopted = a.Now()
		responses := a.adoptTime(ctx, a.reachableDrives())
		if a.timeAt(a.Now()).IsZero() {
			if !a.mayStartTime(responses) {
				return false
			}
			wall := a.Now()
			a.time.raise(wall, wall.Sub(a.created))
		}
	}

	if wall := a.Now(); a.clockIsStable(wall) && !a.Clock().IsWrong() {
		a.time.setBack(wall, wall.Sub(a.created))
	}
	a.saveTime(ctx)
	return true
}

// mayStartTime reports whether the lifecycle time may start at the wall clock, after the given
// number of drives have responded without a stored time.
func (a *Worker) mayStartTime(responses int) bool {
	l := a.Layout()
	members := 0
	for _, d := range l.Drives() {
		if work.Placed(l, d.Num) && !a.Retired(d.Num) {
			members++
		}
	}
	return 2*responses > members && !a.Clock().IsWrong()
}

// adoptTime raises the lifecycle time to the latest one on the drives. It returns the number of
// drives that have responded.
func (a *Worker) adoptTime(ctx context.Context, drives []node.Drive) (responses int) {
	for _, d := range drives {
		var stored storedTime
		if a.Load(ctx, d, work.JobAgingTime, &stored) != nil {
			continue
		}
		responses++
		if !stored.Time.IsZero() {
			a.time.adopt(stored, a.Now().Sub(a.created))
		}
	}
	return responses
}

// saveTime stores the lifecycle time on the local drives whose copies are outdated. Apart from the
// first copy after a start and changes of the delay, it waits for the maintenance window, so that disks
// can spin down.
func (a *Worker) saveTime(ctx context.Context) {
	wall := a.Now()
	_, trusted := a.time.read(wall, wall.Sub(a.created), suspendedTime())
	current := storedTime{Time: trusted, Delay: a.Delay()}
	interval := saveEvery
	if current.Delay > 0 {
		interval = saveHeldEvery
	}
	for _, d := range a.Open() {
		saved, ok := a.timeSaved[d.Num()]
		hasSameDelay := ok && (current.Delay-saved.Delay).Abs() <= wallclock.Tolerance
		if hasSameDelay && (trusted.Sub(saved.Time).Abs() < interval || !a.InWindow()) {
			continue
		}
		if err := work.Save(ctx, d, work.JobAgingTime, current); err != nil {
			a.Logger.Debug("failed to store the lifecycle time; will retry", "drive", d.Num(), "err", err)
			continue
		}
		a.timeSaved[d.Num()] = current
	}
}
