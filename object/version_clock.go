package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/wallclock"
)

// This file keeps a wrong clock from storing times that would do lasting harm. Lifecycle rules
// delete objects that a slow clock has dated, and a retention that a fast clock has dated cannot be
// shortened.

// maxLockTimeLead is how far lock time may be ahead of the wall clock before default retentions are
// rejected. A default retention counts from the later of the two.
const maxLockTimeLead = 24 * time.Hour

// CheckClock returns the verdict on this process's wall clock.
func (s *Store) CheckClock() wallclock.Status {
	if s.c.CheckClock == nil {
		return wallclock.Status{}
	}
	return s.c.CheckClock()
}

// correctedNow returns the wall clock's time, or that of most nodes if it is ahead of theirs.
func (s *Store) correctedNow() time.Time { return s.CheckClock().Correct(s.now()) }

// checkNotBehind returns an error if a write must not store the time, because the clock is slow. An
// import keeps the original times, so it continues.
func (s *Store) checkNotBehind(ctx context.Context, op string) error {
	clock := s.CheckClock()
	if !clock.IsBehind() || ctx.Value(importKey{}) != nil {
		return nil
	}
	return errWrongClock(op, "The request would store a wrong time, because "+clock.Problem()+". Correct the clock")
}

// checkDefaultRetention returns an error if b has a default retention, and it would get a wrong
// date.
func (s *Store) checkDefaultRetention(op string, b *Bucket) error {
	const effect = "The bucket's default retention would get a wrong date, because "
	if b.Config.Retention().Mode == 0 {
		return nil
	}
	if clock := s.CheckClock(); clock.IsWrong() {
		return errWrongClock(op, effect+clock.Problem()+". Correct the clock")
	}
	if lead := s.c.Locks.Now().Sub(s.now()); lead > maxLockTimeLead {
		return errWrongClock(op, effect+"the Object Lock clock is "+wallclock.Format(lead)+" ahead of the server's clock. "+
			"Check the server's clock. If it is right, run `ostraka admin clock set-back`")
	}
	return nil
}

func errWrongClock(op, message string) error {
	return fail(op, &Failure{Reason: ErrWrongClock, Message: message})
}

// retentionClock is the LockClock by which a Store judges retentions. Its time is the earlier of
// lock time and the wall clock's, so that neither can end a retention alone.
type retentionClock struct{ s *Store }

// Now implements LockClock.
func (c retentionClock) Now() time.Time {
	lockTime := c.s.c.Locks.Now()
	if wall := c.s.correctedNow(); wall.Before(lockTime) {
		return wall
	}
	return lockTime
}

// Cover implements LockClock.
func (c retentionClock) Cover(ctx context.Context, until time.Time) error {
	return c.s.c.Locks.Cover(ctx, until)
}

// Uncovered implements LockClock.
func (c retentionClock) Uncovered(until time.Time) { c.s.c.Locks.Uncovered(until) }

// checkNotPast returns an error if a new retention would already have expired.
func (s *Store) checkNotPast(op string, until time.Time) error {
	if until.IsZero() || lockSeconds(until) > s.now().Unix() {
		return nil
	}
	return fail(op, &Failure{Reason: ErrPastRetention, RetainUntil: until})
}
