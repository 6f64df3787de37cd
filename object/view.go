package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// A view shows a bucket as it was at an earlier time. Each key has the version that a rewind by arrival
// times would restore. Nothing is stored for a view: a strict undo window keeps every version and delete
// marker that it needs. A read therefore checks the window before it starts, and again after it has
// chosen its versions, because the window may have released some of them in between.

// ViewDelay is how far a view's time must be in the past. A write is dated in its consensus round (see
// roundState.arrivalTime), which can then take 60 seconds to pin its shards, and 10 to commit.
const ViewDelay = 90 * time.Second

// ErrViewUnavailable means that a bucket has no view at the requested time.
var ErrViewUnavailable = &Reason{"InvalidRequest", errs.Invalid, "The bucket has no view at this time"}

// ViewRange returns the earliest and the latest time at which b has a view. ok is false if it has none.
func (s *Store) ViewRange(b Bucket) (earliest, latest time.Time, ok bool) {
	wall := s.correctedNow()
	// Versions are released by the earlier of the two clocks, but either may have been set back since.
	now := wall
	if lockTime := s.c.Locks.Now(); lockTime.After(now) {
		now = lockTime
	}
	earliest, ok = b.Config.UndoWindow().HistoryFrom(now)
	latest = wall.Add(-ViewDelay).Truncate(time.Second).UTC()
	return earliest, latest, ok && !earliest.After(latest)
}

// CheckView returns ErrViewUnavailable, with the valid range in its message, unless the bucket has a
// view at the given time.
func (s *Store) CheckView(ctx context.Context, handle Bucket, at time.Time) error {
	const op = "CheckView"
	b, err := s.bucket(ctx, op, handle, false)
	if err != nil {
		return err
	}
	if clock := s.CheckClock(); clock.IsBehind() {
		return errWrongClock(op, "The valid times of views are unknown, because "+clock.Problem()+". Correct the clock")
	}
	earliest, latest, ok := s.ViewRange(b)
	if ok && !at.Before(earliest) && !at.After(latest) {
		return nil
	}

	f := &Failure{Reason: ErrViewUnavailable, Bucket: b.Name}
	switch {
	case !b.Config.UndoWindow().Strict:
		f.Message = "The bucket has no views, because it has no strict undo window"
	case earliest.IsZero():
		f.Message = "The bucket has no views yet, because its strict undo window is starting"
	case !ok:
		f.Message = "The bucket has no views yet. Its history is complete from " + earliest.Format(time.RFC3339) +
			", and the view of that time becomes available at " + earliest.Add(ViewDelay).Format(time.RFC3339)
	default:
		f.Message = "The time of the view must be between " + earliest.Format(time.RFC3339) + " and " + latest.Format(time.RFC3339)
	}
	return fail(op, f)
}

// recheckView is like CheckView for a request that has read more than once. Only its first read has
// shown that the local settings were current, and the window can be shortened at any moment.
func (s *Store) recheckView(ctx context.Context, op string, b Bucket, at time.Time) error {
	if s.c.Freshness != nil {
		if err := s.c.Freshness.Prove(ctx); err != nil {
			return errs.Wrap("object."+op, err)
		}
	}
	return s.CheckView(ctx, b, at)
}

// lookupSelected is like lookup for the version that o selects by its ID or by its time.
func (s *Store) lookupSelected(
	ctx context.Context, op string, loc *keyLocation, o *GetOptions, withInline bool,
) (*metadata.Version, *metadata.View, error) {
	if o.At.IsZero() {
		return s.lookup(ctx, op, loc, o.VersionID, withInline)
	}
	if err := s.CheckView(ctx, loc.bucket, o.At); err != nil {
		return nil, nil, err
	}

	options := loc.lookupOptions(withInline)
	record, err := s.read(ctx, op, loc, loc.objectAddress(), options)
	if err != nil {
		return nil, nil, err
	}
	v, known := currentAt(record.State, o.At)
	if known {
		err = s.CheckView(ctx, loc.bucket, o.At)
	} else {
		v, record, err = s.readOlderAt(ctx, op, loc, record.State, o.At, options)
	}
	if err != nil {
		return nil, nil, err
	}
	if !v.IsLive() { // A view has no delete markers, just as it has no other versions.
		return nil, nil, fail(op, missingVersionFailure(loc.bucket.Name, string(loc.key), nil, nil))
	}
	return v, record, nil
}

// readOlderAt returns the noncurrent version of st that was current at the given time, or nil. If that
// version is an object, readOlderAt reads all of its fields, and also returns the result of that read.
func (s *Store) readOlderAt(
	ctx context.Context, op string, loc *keyLocation, st *metadata.State, at time.Time, options metadata.ReadOptions,
) (v *metadata.Version, record *metadata.View, err error) {
	listed, err := s.findOlderAt(ctx, op, loc, st, at)
	if err == nil && listed.IsLive() {
		v, record, err = s.readVersion(ctx, op, loc, listed.ID, options)
	}
	if err == nil {
		err = s.recheckView(ctx, op, loc.bucket, at)
	}
	if err == nil && listed.IsLive() && v == nil {
		err = errs.E("object."+op, errs.Unavailable, "the version was removed while the view was read")
	}
	return v, record, err
}

// currentAt returns the version of st that was current at the given time, or nil if the key had none.
// known is false if the result depends on the noncurrent versions. st may be nil.
func currentAt(st *metadata.State, at time.Time) (v *metadata.Version, known bool) {
	current := currentOf(st)
	if current == nil || createdBefore(current, at) {
		return current, true
	}
	return nil, st.Older == 0
}

// findOlderAt returns the noncurrent version of st that was current at the given time, or nil. Only the
// fields that listings need are set.
func (s *Store) findOlderAt(ctx context.Context, op string, loc *keyLocation, st *metadata.State, at time.Time) (*metadata.Version, error) {
	var wait retryBudget
	for {
		v, err := s.findOlder(ctx, loc, st, func(v *metadata.Version) bool { return createdBefore(v, at) })
		if err == nil || !s.isStaleLocation(loc, err) {
			return v, errs.Wrap("object."+op, err)
		}
		if err := s.follow(ctx, op, loc, false, &wait, err); err != nil {
			return nil, err
		}
	}
}
