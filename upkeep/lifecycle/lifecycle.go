// Package lifecycle applies bucket lifecycle rules: it expires old versions and transitions them to
// other storage classes.
//
// Once a day, starting at midnight UTC, each process walks its drives (package sweep). It visits
// only buckets with rules, and only if an action can have become due since the last walk. Package
// bucket decides from the drive's rows which actions are due. Package object applies each action in
// a round that does nothing if the record has changed since that decision. Once a key is found to
// change, the rounds check only what each action depends on (object.Basis).
//
// Rules are evaluated at the lifecycle time, which does not follow a jump of the clock (time.go).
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

// Worker applies lifecycle rules to the drives of one process.
type Worker struct {
	*work.Env
	store   Store
	day     bucket.Day
	ahead   func() time.Duration // how far the clock is ahead of other processes
	created time.Time            // when the Worker was created
	time    lifecycleClock

	// The fields below are used only by the walking goroutine.
	sweep            *sweep.Sweep[state, metadata.RegisterRow]
	bucketsWithRules []object.Bucket // sorted by ID
	fingerprint      string
	clock            clockWatch
	clockIsAhead     bool                  // the clock is ahead, and a warning was logged
	finishedToday    map[uint16]bool       // whether each other drive has finished today's walk
	timeSaved        map[uint16]storedTime // the lifecycle time that was last stored on each local drive
	timeAdopted      time.Time             // when the drives of all nodes were last read for their lifecycle time

	total work.Total[Done]
}

// NewWorker returns a Worker. If the store is nil, the Worker does nothing. The last argument is a
// function that returns how far the clock is ahead of the clocks of other processes.
func NewWorker(e *work.Env, store Store, day bucket.Day, ahead func() time.Duration) *Worker {
	a := &Worker{Env: e, store: store, day: day, ahead: ahead, created: e.Now()}
	a.timeSaved = make(map[uint16]storedTime)
	a.sweep = sweep.NewSweep(e, work.JobAging, func(s *state) *sweep.Walk { return &s.Walk }, sweep.Within(a.spans), a)
	return a
}

// Every returns the interval at which to check for a new day.
func (a *Worker) Every() time.Duration {
	return min(a.Env.Every, max(a.day.Begin(1).Sub(a.day.Begin(0))/20, time.Second/2))
}

// Work walks the local drives that are due, one at a time. It reads no rows if no bucket has rules.
func (a *Worker) Work(ctx context.Context) error {
	a.clockIsStable(a.Now()) // watch the clock from startup, even without rules
	l := a.Layout()
	if a.store == nil || l == nil || !a.updateTime(ctx) || a.Paused() || !a.reloadRules(l) {
		return nil
	}
	return errs.Wrap("lifecycle.Work", a.sweep.Scan(ctx, a.Open()))
}

// reloadRules reloads the buckets that have rules, and reports whether there are any.
func (a *Worker) reloadRules(l *placement.Layout) bool {
	a.bucketsWithRules, a.fingerprint = a.enabledRules(l)
	return len(a.bucketsWithRules) > 0
}

// enabledRules returns the buckets with rules, sorted by ID, and a fingerprint of the rules and the
// layout.
func (a *Worker) enabledRules(l *placement.Layout) (list []object.Bucket, mark string) {
	list = a.store.BucketsWithLifecycle()
	slices.SortFunc(list, func(x, y object.Bucket) int { return cmp.Compare(x.ID, y.ID) })
	h := fnv.New128a()
	for i := range list {
		b := &list[i]
		fmt.Fprintf(h, "%d %d %s\n", b.ID, b.Versioning, b.Config.Document(bucket.LifecycleDocument))
	}
	return list, fmt.Sprintf("%d %x", l.Number(), h.Sum(nil))
}

// spans returns the key ranges that the rules can apply to.
func (a *Worker) spans() (list []sweep.Span) {
	for _, kind := range []metadata.RegisterKind{metadata.KindObject, metadata.KindUpload} {
		for i := range a.bucketsWithRules {
			if l := a.bucketsWithRules[i].Config.Lifecycle(); kind == metadata.KindObject || l.AbortsUploads() {
				list = append(list, sweep.Span{Kind: kind, Bucket: a.bucketsWithRules[i].ID, Prefix: []byte(l.Prefix())})
			}
		}
	}
	return list
}

// bucketOf returns the bucket with the given ID, or nil if it has no rules.
func (a *Worker) bucketOf(id uint64) *object.Bucket {
	i, ok := slices.BinarySearchFunc(a.bucketsWithRules, id, func(b object.Bucket, id uint64) int { return cmp.Compare(b.ID, id) })
	if !ok {
		return nil
	}
	return &a.bucketsWithRules[i]
}

// Due reports whether to start a walk. A walk starts at the first check of each day, if any action
// can be due. A drive that is seen for the first time waits until the next day.
func (a *Worker) Due(ctx context.Context, d node.Drive, s *state) (bool, error) {
	a.finishedToday = map[uint16]bool{} // Other drives may have finished their walks since the last call.
	wall := a.Now()
	now := a.timeAt(wall)
	today := a.day.Of(now)
	switch {
	case s.Day == 0:
		next := *s
		next.Day = today
		if err := a.sweep.Save(ctx, d, &next); err != nil {
			return false, err
		}
		*s = next
		return false, nil
	case s.Day == today || s.Walking():
		return false, nil
	case a.nothingDue(s, now):
		s.Day = today
		return false, nil
	}
	return a.clockIsStable(wall) && a.clockAgrees(), nil
}

// nothingDue reports whether no action can be due on a drive at the lifecycle time now. If the last
// walk's start time is in the future, the clock was set back, and nothingDue does not trust the walk's
// result.
func (a *Worker) nothingDue(s *state, now time.Time) bool {
	return s.Mark == a.fingerprint && (s.Next.IsZero() || now.Before(s.Next)) && !s.Begun.After(a.Now().Add(work.ClockSkew))
}

// shouldApply reports whether drive d should apply the due actions of a partition. The partition's
// first online member is responsible for them. If d is that member, both results are true.
//
// Any other member acts only after the responsible member has finished today's walk. It then covers
// the rows that the responsible member is missing.
func (a *Worker) shouldApply(ctx context.Context, g placement.Group, d node.Drive) (apply, isOwner bool) {
	first, _ := sweep.Owner(a.Env, g)
	if first == nil || first.Num() == d.Num() {
		return first != nil, first != nil
	}
	finished, known := a.finishedToday[first.Num()]
	if !known {
		var s state
		now := a.timeAt(a.Now())
		finished = a.Load(ctx, first, work.JobAging, &s) == nil && !s.Walking() && (s.Day == a.day.Of(now) || a.nothingDue(&s, now))
		a.finishedToday[first.Num()] = finished
	}
	return finished, false
}

// Begin resets the state for a new walk.
func (a *Worker) Begin(s *state) {
	now := a.timeAt(a.Now())
	s.Day, s.Mark, s.Next, s.Done = a.day.Of(now), a.fingerprint, time.Time{}, Done{}
	for i := range a.bucketsWithRules {
		s.recordDueTime(a.bucketsWithRules[i].Config.Lifecycle().Soonest(now, a.day))
	}
}

// recordDueTime records a time at which an action may become due.
func (s *state) recordDueTime(t time.Time) {
	if !t.IsZero() && (s.Next.IsZero() || t.Before(s.Next)) {
		s.Next = t
	}
}

// May reports whether a walk may continue. Changed rules apply from the next page.
func (a *Worker) May(s *state) bool {
	a.NewPass()
	l := a.Layout()
	if a.Paused() || !a.clockIsStable(a.Now()) || !a.clockAgrees() || !a.reloadRules(l) {
		return false
	}
	if s.Mark != a.fingerprint {
		s.Mark = "" // the earlier pages were not evaluated against the new rules
	}
	return true
}

// End logs the result of a walk.
func (a *Worker) End(d node.Drive, s *state) {
	if s.Done != (Done{}) {
		a.Logger.Info("applied lifecycle rules", "drive", d.Num(), "removed", s.Done.Versions, "bytes", s.Done.Bytes, "markers_created", s.Done.Marked, "markers_removed", s.Done.Markers,
			"transitions", s.Done.Transitions, "uploads", s.Done.Uploads, "locked", s.Done.Locked, "failed", s.Done.Failed)
	}
}

// Total returns this process's counts since startup.
func (a *Worker) Total() Done { return a.total.Sum() }

// restRatio is the ratio of sleeping time to working time for a walk during the first half of a
// day. In the second half, a walk is limited only by the background rate limit.
const restRatio = 19

// throttle pauses a walk so that it uses only a small share of the time, unless there is a
// maintenance window.
func (a *Worker) throttle(ctx context.Context, started time.Time) {
	now := a.Now()
	today := a.day.Of(now)
	from, to := a.day.Begin(today), a.day.Begin(today+1)
	if half := from.Add(to.Sub(from) / 2); now.Before(half) && a.Window() == nil {
		retry.Sleep(ctx, min(restRatio*now.Sub(started), half.Sub(now)))
	}
}
