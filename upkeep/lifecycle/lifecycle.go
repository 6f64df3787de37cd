// Package lifecycle applies bucket lifecycle rules: it expires old versions and transitions them to
// other storage classes.
//
// Once a day, starting at midnight UTC, each process walks its drives (package sweep). It visits
// only buckets with rules, and only if an action can have become due since the last walk. Package
// bucket decides from the drive's rows which actions are due. Package object applies each action in
// a round that does nothing if the record has changed since that decision. Once a key is found to
// change, the rounds check only what each action depends on (object.Basis).
//
// Actions run on behalf of the bucket. No policy is evaluated, and locked versions are kept.
package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Store applies lifecycle actions. object.Store implements it.
type Store interface {
	// BucketsWithLifecycle returns the buckets that have enabled rules, according to the local state.
	BucketsWithLifecycle() []object.Bucket
	// LatestBucket returns a bucket, including every change that any node acknowledged before the
	// call.
	LatestBucket(ctx context.Context, name string) (object.Bucket, error)
	Expire(ctx context.Context, list []object.Expiry) ([]object.Expired, []error)
	Transition(ctx context.Context, a metadata.Address, known metadata.Ballot, seq uint64, class string, pace func(context.Context, int) error) (done bool, size int64, err error)
	AbortUpload(ctx context.Context, b object.Bucket, key, uploadID string) error
}

// Done counts applied lifecycle actions.
type Done struct {
	Versions, Bytes    int64 // permanently removed versions, excluding delete markers
	Markers            int64 // delete markers that were removed
	Marked             int64 // objects that got a delete marker
	Transitions, Moved int64 // versions that changed class, and the bytes that were re-encoded
	Uploads            int64 // aborted multipart uploads
	Locked             int64 // versions that are due but locked
	Failed             int64 // keys for which an action failed
}

// Plus returns the sum.
func (d Done) Plus(o Done) Done {
	return Done{Versions: d.Versions + o.Versions, Bytes: d.Bytes + o.Bytes, Markers: d.Markers + o.Markers, Marked: d.Marked + o.Marked,
		Transitions: d.Transitions + o.Transitions, Moved: d.Moved + o.Moved, Uploads: d.Uploads + o.Uploads, Locked: d.Locked + o.Locked, Failed: d.Failed + o.Failed}
}

// state is the lifecycle progress that is stored on each drive.
type state struct {
	Day  int64  // the day of the last walk, or on which the drive was first seen
	Mark string // fingerprint of the rules and layout for which the Next field is valid
	// Next is the earliest time at which an action becomes due, according to the last walk. It is
	// zero if nothing will ever be due. If a version becomes current again after the walk, an
	// action on that version may be delayed until this time.
	Next time.Time
	sweep.Walk
	Done Done // counts of the last walk
}

// Aging applies lifecycle rules to the drives of one process.
type Aging struct {
	*work.Env
	store Store
	day   bucket.Day
	ahead func() time.Duration // how far the clock is ahead of other processes
	began time.Time            // when the Aging was created

	// The fields below are used only by the walking goroutine.
	sweep *sweep.Sweep[state, metadata.RegisterRow]
	ruled []object.Bucket // sorted by ID
	mark  string
	clock clockWatch
	wrong bool            // the clock is ahead, and a warning was logged
	over  map[uint16]bool // whether each other drive has finished today's walk

	total work.Total[Done]
}

// NewAging returns an Aging. If the store is nil, the Aging does nothing. The last argument is a
// function that returns how far the clock is ahead of the clocks of other processes.
func NewAging(e *work.Env, store Store, day bucket.Day, ahead func() time.Duration) *Aging {
	a := &Aging{Env: e, store: store, day: day, ahead: ahead, began: e.Now()}
	a.sweep = sweep.NewSweep(e, work.JobAging, func(s *state) *sweep.Walk { return &s.Walk }, sweep.Within(a.spans), a)
	return a
}

// Every returns the interval at which to check for a new day.
func (a *Aging) Every() time.Duration {
	return min(a.Env.Every, max(a.day.Begin(1).Sub(a.day.Begin(0))/20, time.Second/2))
}

// Work walks the local drives that are due, one at a time. It reads nothing if no bucket has rules.
func (a *Aging) Work(ctx context.Context) error {
	a.steady(a.Now()) // watch the clock from startup, even without rules
	l := a.Layout()
	if a.store == nil || l == nil || a.Paused() || !a.rules(l) {
		return nil
	}
	return errs.Wrap("lifecycle.Work", a.sweep.Scan(ctx, a.Open()))
}

// rules reloads the buckets that have rules, and reports whether there are any.
func (a *Aging) rules(l *placement.Layout) bool {
	a.ruled, a.mark = a.enabledRules(l)
	return len(a.ruled) > 0
}

// enabledRules returns the buckets with rules, sorted by ID, and a fingerprint of the rules and the
// layout.
func (a *Aging) enabledRules(l *placement.Layout) (list []object.Bucket, mark string) {
	list = a.store.BucketsWithLifecycle()
	slices.SortFunc(list, func(x, y object.Bucket) int { return cmp.Compare(x.ID, y.ID) })
	h := fnv.New128a()
	for i := range list {
		b := &list[i]
		fmt.Fprintf(h, "%d %d %s\n", b.ID, b.Versioning, b.Config.Document(bucket.LifecycleDocument)) //nolint:errcheck // a hash never fails
	}
	return list, fmt.Sprintf("%d %x", l.Number(), h.Sum(nil))
}

// spans returns the key ranges that the rules can apply to.
func (a *Aging) spans() (list []sweep.Span) {
	for _, kind := range []metadata.RegisterKind{metadata.KindObject, metadata.KindUpload} {
		for i := range a.ruled {
			if l := a.ruled[i].Config.Lifecycle(); kind == metadata.KindObject || l.AbortsUploads() {
				list = append(list, sweep.Span{Kind: kind, Bucket: a.ruled[i].ID, Prefix: []byte(l.Prefix())})
			}
		}
	}
	return list
}

// bucketOf returns the bucket with the given ID, or nil if it has no rules.
func (a *Aging) bucketOf(id uint64) *object.Bucket {
	i, ok := slices.BinarySearchFunc(a.ruled, id, func(b object.Bucket, id uint64) int { return cmp.Compare(b.ID, id) })
	if !ok {
		return nil
	}
	return &a.ruled[i]
}

// Due reports whether to start a walk. A walk starts at the first check of each day, if any action
// can be due. A drive that is seen for the first time waits until the next day.
func (a *Aging) Due(ctx context.Context, d node.Drive, s *state) (bool, error) {
	a.over = map[uint16]bool{} // Other drives may have finished their walks since the last call.
	now := a.Now()
	today := a.day.Of(now)
	switch {
	case s.Day == 0:
		next := *s
		next.Day = today
		if err := a.sweep.Keep(ctx, d, &next); err != nil {
			return false, err
		}
		*s = next
		return false, nil
	case s.Day == today || s.Walking():
		return false, nil
	case a.idle(s, now):
		s.Day = today
		return false, nil
	}
	return a.steady(now) && a.clockAgrees(), nil
}

// idle reports whether no action can be due on a drive yet. If the last walk's start time is in the
// future, the clock was set back, and idle does not trust the walk's result.
func (a *Aging) idle(s *state, now time.Time) bool {
	return s.Mark == a.mark && (s.Next.IsZero() || now.Before(s.Next)) && !s.Begun.After(now.Add(work.ClockSkew))
}

// mine reports whether drive d should apply the due actions of a partition. The partition's first
// online member is responsible for them. If d is that member, both results are true.
//
// Any other member acts only after the responsible member has finished today's walk. It then covers
// the rows that the responsible member is missing.
func (a *Aging) mine(ctx context.Context, g placement.Group, d node.Drive) (mine, own bool) {
	first, _ := sweep.Owner(a.Env, g)
	if first == nil || first.Num() == d.Num() {
		return first != nil, first != nil
	}
	over, known := a.over[first.Num()]
	if !known {
		var s state
		now := a.Now()
		over = a.Load(ctx, first, work.JobAging, &s) == nil && !s.Walking() && (s.Day == a.day.Of(now) || a.idle(&s, now))
		a.over[first.Num()] = over
	}
	return over, false
}

// Begin resets the state for a new walk.
func (a *Aging) Begin(s *state) {
	now := a.Now()
	s.Day, s.Mark, s.Next, s.Done = a.day.Of(now), a.mark, time.Time{}, Done{}
	for i := range a.ruled {
		s.next(a.ruled[i].Config.Lifecycle().Soonest(now, a.day))
	}
}

// next records a time at which an action may become due.
func (s *state) next(t time.Time) {
	if !t.IsZero() && (s.Next.IsZero() || t.Before(s.Next)) {
		s.Next = t
	}
}

// May reports whether a walk may continue. Changed rules apply from the next page.
func (a *Aging) May(s *state) bool {
	a.NewPass()
	l := a.Layout()
	if a.Paused() || !a.steady(a.Now()) || !a.clockAgrees() || !a.rules(l) {
		return false
	}
	if s.Mark != a.mark {
		s.Mark = "" // the earlier pages were not evaluated against the new rules
	}
	return true
}

// End logs the result of a walk.
func (a *Aging) End(d node.Drive, s *state) {
	if s.Done != (Done{}) {
		a.Logger.Info("applied lifecycle rules", "drive", d.Num(), "removed", s.Done.Versions, "bytes", s.Done.Bytes, "markers_created", s.Done.Marked, "markers_removed", s.Done.Markers,
			"transitions", s.Done.Transitions, "uploads", s.Done.Uploads, "locked", s.Done.Locked, "failed", s.Done.Failed)
	}
}

// Total returns this process's counts since startup.
func (a *Aging) Total() Done { return a.total.Sum() }

// restRatio is the ratio of sleeping time to working time for a walk during the first half of a
// day. In the second half, a walk is limited only by the background rate limit.
const restRatio = 19

// rest pauses a walk so that it uses only a small share of the time, unless there is a maintenance
// window.
func (a *Aging) rest(ctx context.Context, begun time.Time) {
	now := a.Now()
	today := a.day.Of(now)
	from, to := a.day.Begin(today), a.day.Begin(today+1)
	if half := from.Add(to.Sub(from) / 2); now.Before(half) && a.Window() == nil {
		retry.Sleep(ctx, min(restRatio*now.Sub(begun), half.Sub(now)))
	}
}
