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

// Set requests a window of the given length for the named bucket. Zero days disables the window. A
// window that is shorter than the one in force becomes the pending change.
func (u UndoWindows) Set(ctx context.Context, name string, days int) error {
	const op = "SetUndoWindow"
	if days < 0 || days > bucket.MaxUndoDays {
		return errs.E("object."+op, errs.Invalid, fmt.Sprintf("an undo window must be between 1 and %d days", bucket.MaxUndoDays))
	}
	if err := u.s.requireFeature(op, upgrade.UndoWindow); err != nil {
		return err
	}
	if err := u.s.checkNotBehind(ctx, op); err != nil {
		return err
	}
	b, err := u.s.LatestBucket(ctx, name)
	if err != nil {
		return err
	}
	if !b.ObjectLock || b.Versioning != Enabled { // Object Lock keeps versioning enabled.
		return errs.E("object."+op, errs.Precondition, "an undo window requires Object Lock: enable Object Lock on the bucket first")
	}

	if days != 0 {
		if err := u.cover(ctx, op); err != nil {
			return err
		}
	}
	var next bucket.UndoWindow
	err = u.s.ChangeBucketConfig(ctx, b, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
		next = c.UndoWindow().Request(uint32(days), u.periodStart())
		return next.Document(), nil
	})
	if err != nil || !next.IsEnabled() || next.IsStarted() {
		return err
	}
	return u.advance(ctx, b) // After a failure, Maintain starts the window.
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
		return w.Request(w.Days, 0).Document(), nil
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
			err = u.advance(ctx, b)
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func (u UndoWindows) advanced(w bucket.UndoWindow) bucket.UndoWindow {
	return w.Advance(u.periodNow().Unix(), u.periodStart())
}

// advance starts the window of b, which must be fenced, or applies its pending change if it is due.
func (u UndoWindows) advance(ctx context.Context, b Bucket) error {
	// The write is the commit point. It is repeated on top of a concurrent cancellation.
	var was, next bucket.UndoWindow
	err := u.s.ChangeBucketConfig(ctx, b, bucket.UndoWindowDocument, func(c *bucket.Config) ([]byte, error) {
		was = c.UndoWindow()
		next = u.advanced(was)
		return next.Document(), nil
	})
	if err == nil && next.Days < was.Days {
		u.s.log.Info("a pending change of an undo window has taken effect", "bucket", b.Name, "days", next.Days, "previous", was.Days)
	}
	return err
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
