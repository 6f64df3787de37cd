package object

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// This file implements the undo window of a bucket (see bucket.UndoWindow).
//
// A period starts at an upper bound of both lock time and the wall clock's time, and ends by the
// earlier of the two, so neither clock can shorten it. Reading them needs no leader. Removals
// consider only the window in force: a pending change takes effect when the leader stores its
// result.
//
// A new window is stored, then fenced, and only then started. Its start is therefore later than
// every write that did not know of it.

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
}

// UndoWindows changes and maintains the undo windows of a Store's buckets.
type UndoWindows struct{ s *Store }

// NewUndoWindows returns the UndoWindows of s.
func NewUndoWindows(s *Store) UndoWindows { return UndoWindows{s} }

// periodStart returns the time from which a period that starts now counts, in Unix seconds.
func (u UndoWindows) periodStart() int64 {
	latest := u.s.correctedNow()
	if locks, ok := u.s.c.Locks.(boundedClock); ok {
		latest = locks.Latest(latest, undoCover)
	} else if lockTime := u.s.c.Locks.Now(); lockTime.After(latest) {
		latest = lockTime
	}
	return lockSeconds(latest.Add(undoMargin))
}

// periodNow returns the time by which periods end.
func (u UndoWindows) periodNow() time.Time {
	now := retentionClock(u).Now()
	if locks, ok := u.s.c.Locks.(boundedClock); ok {
		if earliest := locks.Earliest(); earliest.Before(now) {
			return earliest
		}
	}
	return now
}

// cover makes lock time run for another undoCover. If lock time has stopped and no window has
// started, it restarts from the wall clock.
func (u UndoWindows) cover(ctx context.Context, op string) error {
	if u.s.drives == nil { // A draft must not change the real lock clock.
		return nil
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
	if err := u.checkRequest(ctx, op, q); err != nil {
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

func (u UndoWindows) checkRequest(ctx context.Context, op string, q bucket.UndoRequest) error {
	if q.Days > bucket.MaxUndoDays {
		return errs.E("object."+op, errs.Invalid, fmt.Sprintf("an undo window must be between 1 and %d days", bucket.MaxUndoDays))
	}
	required := upgrade.UndoWindow
	if q.Strict != nil && *q.Strict {
		if q.Days == 0 {
			return errs.E("object."+op, errs.Invalid, "a disabled undo window cannot be strict; specify at least 1 day")
		}
		required = upgrade.StrictUndoWindow
	}
	if err := u.s.requireFeature(op, required); err != nil {
		return err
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
		return w.Request(bucket.UndoRequest{Days: w.Days}, 0).Document(), nil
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
	return w.Advance(u.periodNow().Unix(), u.periodStart(), lockSeconds(u.s.correctedNow()))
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

// ResetHistories records that versions or delete markers of any bucket may have been lost. Maintain
// then starts the history of each strict window again. ResetHistories needs a leader, but no drives.
func (u UndoWindows) ResetHistories(ctx context.Context) error {
	for _, b := range u.s.control.Buckets() {
		if b.Config.UndoWindow().CompleteFrom == 0 {
			continue
		}
		err := u.s.control.ChangeBucketConfig(ctx, b.ID, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
			return c.UndoWindow().ResetHistory().Document(), nil
		})
		if err != nil && !errs.Is(err, errs.NotFound) {
			return errs.Wrap("object.ResetHistories", err)
		}
	}
	return nil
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
			v.NoncurrentSince = r.windows.periodStart()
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
	since := v.NoncurrentSince
	if current || !w.IsStarted() {
		since = r.windows.periodStart()
	}
	until := time.Unix(w.ProtectsUntil(since), 0).UTC()
	now := r.windows.periodNow()
	if !until.After(now) {
		return nil
	}

	message := "Access Denied because the bucket's undo window protects this version until " + until.Format(time.RFC3339)
	if current {
		message += " at the earliest. The window starts when the version is overwritten, or deleted without a version ID"
	}
	return fail("lock", &Failure{Reason: ErrLocked, VersionID: versionIDOf(v), RetainUntil: until, LockTime: now, Message: message})
}
