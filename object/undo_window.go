package object

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file implements the undo window of a bucket (see bucket.UndoWindow).
//
// A period starts at an upper bound of both lock time and the wall clock's time, and ends once it has
// passed on both, so neither clock can shorten it. The start also records how far lock time is behind,
// so that earlier downtime does not extend the period. Reading the clocks needs no leader. Removals
// consider only the window in force: a pending change takes effect when the leader stores its
// result.
//
// A new window is stored, then fenced, and only then started. Its start is therefore later than
// every write that did not know of it. The same holds for the start of a strict window's history.

const (
	// undoCover is how far ahead lock time is covered while a bucket has an undo window. If there is
	// no leader for this long, lock time stops, and versions stay protected for longer.
	undoCover = 7 * 24 * time.Hour
	// undoMargin is added to the start of each period. It allows for a round that commits late, and
	// for the delay with which a process learns lock time.
	undoMargin = time.Minute
)

// boundedClock is a LockClock whose time may differ between processes. See lockclock.Clock.Latest.
type boundedClock interface {
	Latest(wall time.Time, margin time.Duration) time.Time
	Earliest() time.Time
	Lag(wall time.Time, margin time.Duration) time.Duration
	Confirm(ctx context.Context) error
}

// UndoWindows changes and maintains the undo windows of a Store's buckets.
type UndoWindows struct{ s *Store }

// NewUndoWindows returns the UndoWindows of s.
func NewUndoWindows(s *Store) UndoWindows { return UndoWindows{s} }

// periodStart returns the time from which a period that starts now counts.
func (u UndoWindows) periodStart() bucket.UndoTime {
	wall := u.s.correctedNow()
	latest := wall
	var lag time.Duration
	if locks, ok := u.s.c.Locks.(boundedClock); ok {
		latest = locks.Latest(wall, undoCover)
		lag = locks.Lag(wall, undoCover)
	} else if lockTime := u.s.c.Locks.Now(); lockTime.After(wall) {
		latest = lockTime
	} else {
		lag = wall.Sub(lockTime)
	}
	return bucket.NewUndoTime(lockSeconds(latest.Add(undoMargin)), int64(lag/time.Second))
}

// periodNow returns the time by which periods end.
func (u UndoWindows) periodNow() bucket.UndoTime {
	lockTime := u.s.c.Locks.Now()
	if locks, ok := u.s.c.Locks.(boundedClock); ok {
		lockTime = locks.Earliest()
	}
	return bucket.UndoTime{Wall: u.s.correctedNow().Unix(), Lock: lockTime.Unix()}
}

// Expect returns the wall clock's time at which a period ends, if there is no further downtime.
func (u UndoWindows) Expect(end bucket.UndoTime) time.Time { return u.periodNow().Expect(end) }

// LockLag returns how far lock time is behind the wall clock. Retentions end that much after their date.
func (u UndoWindows) LockLag() time.Duration { return u.s.correctedNow().Sub(u.s.c.Locks.Now()) }

// ConfirmClock lets this process learn how far lock time is behind. Until it has succeeded once, the
// periods that start in this process are extended by all earlier downtime.
func (u UndoWindows) ConfirmClock(ctx context.Context) error {
	if locks, ok := u.s.c.Locks.(boundedClock); ok {
		return locks.Confirm(ctx)
	}
	return nil
}

// cover makes lock time run for another undoCover. If lock time has stopped and no window has
// started, it restarts from the wall clock.
func (u UndoWindows) cover(ctx context.Context, op string) error {
	if u.s.drives == nil { // A draft must not change the real lock clock.
		return nil
	}
	if err := u.ConfirmClock(ctx); err != nil {
		return errs.Wrap("object."+op, err)
	}
	for range 2 { // A restart can move lock time past the date of the first call.
		if err := u.s.c.Locks.Cover(ctx, u.s.c.Locks.Now().Add(undoCover)); err != nil {
			return errs.Wrap("object."+op, err)
		}
	}
	return nil
}

// Set applies the request q to the window of the named bucket. See bucket.UndoWindow.Request. The caller
// must have required proof of access to a server if q.Immediately is set.
func (u UndoWindows) Set(ctx context.Context, name string, q bucket.UndoRequest) error {
	const op = "SetUndoWindow"
	if err := u.Check(ctx, q); err != nil {
		return err
	}
	b, err := u.s.LatestBucket(ctx, name)
	if err != nil {
		return err
	}
	if !b.ObjectLock || b.Versioning != Enabled { // Object Lock keeps versioning enabled.
		return errs.E("object."+op, errs.Precondition, "an undo window requires Object Lock: enable Object Lock on the bucket first")
	}

	if q.Days != 0 {
		if err := u.cover(ctx, op); err != nil {
			return err
		}
	}
	var next bucket.UndoWindow
	err = u.s.ChangeBucketConfig(ctx, b, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
		next = c.UndoWindow().Request(q, u.periodStart())
		return next.Document(), nil
	})
	if err != nil || u.advanced(next) == next {
		return err
	}
	return u.advance(ctx, b, next) // After a failure, Maintain starts the window.
}

// Check returns an error if Set would reject q for any bucket.
func (u UndoWindows) Check(ctx context.Context, q bucket.UndoRequest) error {
	const op = "SetUndoWindow"
	if q.Days > bucket.MaxUndoDays {
		return errs.E("object."+op, errs.Invalid, fmt.Sprintf("an undo window must be between 1 and %d days", bucket.MaxUndoDays))
	}
	if q.Strict != nil && *q.Strict && q.Days == 0 {
		return errs.E("object."+op, errs.Invalid, "a disabled undo window cannot be strict; specify at least 1 day")
	}
	return u.s.checkNotBehind(ctx, op)
}

// Cancel cancels the pending change of the named bucket's window. It fails with the kind
// Precondition if there is none.
func (u UndoWindows) Cancel(ctx context.Context, name string) error {
	b, err := u.s.LatestBucket(ctx, name)
	if err != nil {
		return err
	}
	return u.s.ChangeBucketConfig(ctx, b, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
		w := c.UndoWindow()
		if !w.IsChanging() {
			return nil, errs.E("object.CancelUndoWindowChange", errs.Precondition,
				"the bucket's undo window has no pending change; `ostraka admin undo-window list` shows the window in force")
		}
		return w.Request(bucket.UndoRequest{Days: w.Days}, bucket.UndoTime{}).Document(), nil
	})
}

// Maintain keeps lock time running while any bucket has a window, starts the windows that have not
// started, and applies the pending changes that are due. The leader calls it periodically.
func (u UndoWindows) Maintain(ctx context.Context) error {
	const op = "MaintainUndoWindows"
	buckets := slices.DeleteFunc(slices.Clone(u.s.control.Buckets()), func(b Bucket) bool {
		return b.Deleting || !b.Config.UndoWindow().IsEnabled()
	})
	if len(buckets) == 0 {
		return nil
	}
	if err := u.cover(ctx, op); err != nil {
		return err
	}

	var failures []error
	for _, b := range buckets {
		w := b.Config.UndoWindow()
		if u.advanced(w) == w {
			continue
		}
		err := u.s.fenceSettings(ctx, op, b)
		if err == nil {
			err = u.advance(ctx, b, w)
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func (u UndoWindows) advanced(w bucket.UndoWindow) bucket.UndoWindow {
	return w.Advance(u.periodNow(), u.periodStart())
}

// advance stores the steps that are due for the window of b, which every writer must enforce. If the
// window has changed since it was fenced, advance leaves it to the next call of Maintain.
func (u UndoWindows) advance(ctx context.Context, b Bucket, fenced bucket.UndoWindow) error {
	// The write is the commit point.
	var was, next bucket.UndoWindow
	err := u.s.ChangeBucketConfig(ctx, b, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
		was = c.UndoWindow()
		next = was
		if was == fenced {
			next = u.advanced(was)
		}
		return next.Document(), nil
	})
	if err == nil && was.IsChanging() && !next.IsChanging() {
		u.s.log.Info("a pending change of an undo window has taken effect",
			"bucket", b.Name, "days", next.Days, "previous", was.Days, "strict", next.Strict)
	}
	return err
}

// HistoryFrom returns the earliest time for which the history of b is complete and still protected. It
// reads only b and the clock. The result can be a second later than the present. HistoryFrom fails with
// kind Precondition if the window is not strict, and Unavailable if no such time is known at present.
func (u UndoWindows) HistoryFrom(b Bucket) (time.Time, error) {
	const op = "object.HistoryFrom"
	w := b.Config.UndoWindow()
	if !w.Strict {
		return time.Time{}, errs.E(op, errs.Precondition, "the bucket has no strict undo window, so its history may be incomplete")
	}
	if clock := u.s.CheckClock(); clock.IsBehind() {
		return time.Time{}, errs.E(op, errs.Unavailable, "the start of the bucket's history is unknown, because "+clock.Problem())
	}
	from, ok := w.HistoryFrom(u.s.now())
	if !ok {
		return time.Time{}, errs.E(op, errs.Unavailable,
			"the bucket's history has not started yet; it starts within a minute once there is a leader and enough drives are online")
	}
	return from, nil
}

// undoWindow returns the window of the request's bucket.
func (r *roundState) undoWindow() bucket.UndoWindow {
	if r.bucket == nil {
		return bucket.UndoWindow{}
	}
	return r.bucket.Config.UndoWindow()
}

// stampNoncurrent stores the time in the versions that c makes noncurrent, or adds as noncurrent.
// Every change of a record passes through it.
func (r *roundState) stampNoncurrent(base *metadata.State, rs versionRows, c *metadata.Change) {
	if !r.undoWindow().IsEnabled() {
		return
	}
	for i := range c.Put {
		v := &c.Put[i]
		if was := atSeq(base, rs, v.Seq); v.IsLive() && (was == nil || was.Seq == r.currentSeq) {
			start := r.windows.periodStart()
			v.NoncurrentSince = start.Wall
			v.NoncurrentLag = start.Lag()
		}
	}
}

// checkUndoWindow returns an error if the bucket's window protects v.
func (r *roundState) checkUndoWindow(v *metadata.Version) error {
	w := r.undoWindow()
	if !w.IsEnabled() || !v.IsLive() {
		return nil
	}
	current := v.Seq == r.currentSeq
	since := bucket.NewUndoTime(v.NoncurrentSince, v.NoncurrentLag)
	if current || !w.IsStarted() {
		since = r.windows.periodStart()
	}
	end := w.ProtectsUntil(since)
	now := r.windows.periodNow()
	if now.Reached(end) {
		return nil
	}

	until := now.Expect(end)
	message := "Access Denied because the bucket's undo window protects this version until " + until.Format(time.RFC3339)
	switch {
	case current:
		message += " at the earliest. The window starts when the version is overwritten, or deleted without a version ID"
	case until.Sub(time.Unix(end.Lock, 0)) >= undoMargin:
		message += ". The window lasts until " + time.Unix(end.Lock, 0).UTC().Format(time.RFC3339) +
			" on the Object Lock clock, which is behind because it stops during downtime"
	}
	return fail("lock", &Failure{Reason: ErrLocked, VersionID: versionIDOf(v), Message: message})
}
