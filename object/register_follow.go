package object

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
)

// This file handles changes of a bucket's epoch or a partition's members during a request. Drives
// report both as errs.Stale, which is never returned to callers.

// retryBudget limits how long one step of a request keeps retrying while it waits for a partition
// to change epochs.
type retryBudget struct {
	since   time.Time // zero until the first wait
	counted time.Time // the time up to which the wait has been charged to shared
	try     int
	shared  *sharedRetryBudget // the budget of a multi-step request, or nil
}

// sharedRetryBudget is a retry budget shared by all steps of a request. It is charged for the time
// during which at least one step is retrying, including the attempts between pauses. Overlapping
// periods count once.
type sharedRetryBudget struct {
	mu    sync.Mutex // guards the fields below
	spent time.Duration
	until time.Time // the end of the last charged period
}

// left deducts the period between from and now from the budget, and returns the time that remains.
func (w *sharedRetryBudget) left(from, now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if from.Before(w.until) {
		from = w.until
	}
	if now.After(from) {
		w.spent += now.Sub(from)
		w.until = now
	}
	return maxRetryWait - w.spent
}

const (
	maxRetryWait = 10 * time.Second // an epoch change normally takes a few milliseconds
	maxPause     = 128 * time.Millisecond
)

// left returns the step's remaining budget. The first call starts the clock.
func (w *retryBudget) left(now time.Time) time.Duration {
	if w.since.IsZero() {
		w.since, w.counted = now, now
	}
	left := maxRetryWait - now.Sub(w.since)
	if w.shared != nil {
		left = min(left, w.shared.left(w.counted, now))
		w.counted = now
	}
	return left
}

// pause sleeps with exponential backoff. It returns false if the budget is exhausted or ctx is
// done.
func (w *retryBudget) pause(ctx context.Context) bool {
	left := w.left(time.Now())
	if left <= 0 {
		return false
	}
	d := min(retry.Backoff{First: time.Millisecond, Max: maxPause}.Delay(w.try), left)
	w.try++
	defer func() { w.left(time.Now()) }() // charge the pause even if the next attempt succeeds
	return retry.Sleep(ctx, d)
}

// isStaleLocation reports whether err occurred because loc has an outdated layout or bucket epoch:
// either a drive returned Stale, or too few members of a superseded epoch responded.
func (s *Store) isStaleLocation(loc *keyLocation, err error) bool {
	switch errs.KindOf(err) {
	case errs.Stale:
		return true
	case errs.Unknown:
		if metadata.SentBallot(err).IsZero() {
			return false
		}
	case errs.Unavailable:
	default:
		return false
	}
	l := s.control.Layout()
	return l.Number() != loc.layout.Number() && l.Group(loc.group.Partition).Epoch != loc.group.Epoch
}

// follow updates loc after drives rejected a request as stale; cause is their error. If no newer
// state is available yet, for example while the partition's members are being changed, follow
// pauses. It returns an Unavailable error when the retry budget is exhausted.
func (s *Store) follow(ctx context.Context, op string, loc *keyLocation, write bool, w *retryBudget, cause error) error {
	was := *loc
	if err := s.refresh(ctx, op, loc, write); err != nil {
		return err
	}
	if loc.layout.Number() != was.layout.Number() || loc.bucket.Epoch != was.bucket.Epoch {
		s.stats.followed.Add(1)
		return nil
	}
	if w.pause(ctx) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return errs.Wrap("object."+op, err)
	}
	return errs.As("object."+op, errs.Unavailable, cause)
}

// refresh updates loc from the control plane. It asks the leader unless other nodes have provided a
// newer state. If loc does not change, the caller should wait.
func (s *Store) refresh(ctx context.Context, op string, loc *keyLocation, write bool) error {
	var refreshErr error
	if !s.advancedLocally(ctx, loc) {
		refreshErr = s.control.Refresh(ctx)
	}
	if ctx.Err() != nil {
		return errs.Wrap("object."+op, ctx.Err())
	}
	return s.reload(ctx, op, loc, write, refreshErr)
}

// reload updates loc from the local state. refreshErr is the error of a preceding request to the
// leader.
func (s *Store) reload(ctx context.Context, op string, loc *keyLocation, write bool, refreshErr error) error {
	l, err := s.layout(op) // Read the layout before the bucket, as locate does.
	if err != nil {
		return err
	}
	b, ok := s.control.Bucket(loc.bucket.Name)
	switch {
	case !ok && refreshErr != nil:
		return errs.Wrap("object."+op, refreshErr)
	case !ok || b.ID != loc.bucket.ID:
		return fail(op, &Failure{Reason: ErrNoSuchBucket, Bucket: loc.bucket.Name})
	case write && b.Deleting:
		return errs.E("object."+op, errs.Busy, "the bucket is being deleted")
	}
	if loc.writes {
		if err := checkWritable(ctx, op, b, string(loc.key)); err != nil {
			return err
		}
	}
	next := newKeyLocation(l, b, loc.key)
	next.writes = loc.writes
	next.beganInDeletion = loc.beganInDeletion
	next.ignoresDeletion = loc.ignoresDeletion
	next.retryBudget = loc.retryBudget
	next.turn = loc.turn
	next.annotations = loc.annotations
	next.unmarked, next.recounted = loc.unmarked, loc.recounted
	next.replicates = loc.replicates
	next.defaults, next.checked = loc.defaults, loc.checked
	was := loc.bucket.Config
	*loc = *next
	return s.reapplyDefaults(ctx, op, loc, was)
}
