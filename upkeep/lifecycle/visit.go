package lifecycle

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// record holds the state of a key or upload that is being evaluated.
type record struct {
	addr    metadata.Address
	group   placement.Group
	bucket  *object.Bucket
	isOwner bool // this drive is the first to process the key today
	state   *metadata.State
	// versions holds the key's versions, newest first. It includes noncurrent versions only if the
	// rules need them.
	versions []metadata.Version
	// changing is set once the record has changed during its evaluation. Its versions may then come
	// from several states, and actions no longer require an unchanged record. Other keys are spared
	// the additional rows that the commits must read for this.
	changing bool
	err      error // if set, no action can be applied
	// the result of expiring this key in a batch, or nil if the key was not batched
	batchResult *expired
}

// expired is the result of an expiry.
type expired struct {
	object.Expired
	err error
}

// expiry returns the expirations among the due actions, or nil if there are none.
func (r *record) expiry(due []bucket.Due) *object.Expiry {
	x := &object.Expiry{Address: r.addr, State: r.state.ID}
	for _, d := range slices.Backward(due) {
		switch d.Action {
		case bucket.Remove:
			x.Versions = append(x.Versions, r.versions[d.Version].Seq)
		case bucket.Expire:
			x.Current = true
		}
	}
	if len(x.Versions) == 0 && !x.Current {
		return nil
	}
	if r.changing {
		x.Basis = r.basis(due)
	}
	return x
}

// basis returns the facts on which the due actions depend.
func (r *record) basis(due []bucket.Due) *object.Basis {
	b := &object.Basis{State: r.state.ID, Versions: r.versions, Newer: map[uint64]int{}}
	for _, d := range due {
		if d.Newer > 0 {
			b.Newer[r.versions[d.Version].Seq] = d.Newer
		}
	}
	return b
}

// due returns the actions that are due for the key, and the time at which the next action may
// become due.
func (r *record) due(at time.Time, day bucket.Day) ([]bucket.Due, time.Time) {
	list := make([]bucket.Aged, len(r.versions))
	for i := range r.versions {
		list[i] = object.AgedOf(&r.versions[i])
	}
	return r.bucket.Config.Lifecycle().Due(string(r.addr.Key), list, r.bucket.Versioning != object.Unversioned, at, day)
}

// Visit applies the due actions for one page of registers. Only one member of a partition acts on
// each register at a time.
func (a *Worker) Visit(ctx context.Context, d node.Drive, s *state, rows []metadata.RegisterRow) error {
	wall := a.Now()
	if !a.clockIsStable(wall) {
		return sweep.ErrAgain
	}
	started := a.timeAt(wall) // the whole page is evaluated as of this time
	l := a.Layout()
	var list []*record
	for i := range rows {
		w := &rows[i]
		r := &record{addr: w.Address, group: l.Group(l.PartitionOf(w.Address.Bucket, w.Address.Key)), bucket: a.bucketOf(w.Address.Bucket)}
		if r.bucket == nil || w.Row == nil || w.Row.State.Current == nil || r.group.Position(d.Num()) < 0 {
			continue
		}
		r.state = &w.Row.State
		if w.Address.Kind == metadata.KindUpload {
			if at := a.abortTime(r); !at.IsZero() && at.After(started) {
				s.recordDueTime(at)
			} else if apply, _ := a.shouldApply(ctx, r.group, d); apply && !at.IsZero() {
				list = append(list, r)
			}
			continue
		}
		if err := a.loadVersions(ctx, r, d, w.Row.Decided); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			s.recordDueTime(started) // retry in the next walk
			if _, isOwner := a.shouldApply(ctx, r.group, d); isOwner {
				r.err = err // reported as a failure
				list = append(list, r)
			}
			continue
		}
		if r.state == nil || r.state.Current == nil {
			continue
		}
		due, next := r.due(started, a.day)
		if s.recordDueTime(next); len(due) > 0 {
			s.recordDueTime(started) // revisit the key in the next walk
			if apply, isOwner := a.shouldApply(ctx, r.group, d); apply {
				r.isOwner = isOwner
				list = append(list, r)
			}
		}
	}
	s.Done = s.Done.Plus(a.applyActions(ctx, list, started))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if a.Paused() {
		return sweep.ErrAgain
	}
	a.throttle(ctx, wall)
	return ctx.Err()
}

// loadVersions loads the versions of a key. If the key's row is decided, it reads them from drive
// d. Otherwise it reads them from a quorum.
func (a *Worker) loadVersions(ctx context.Context, r *record, d node.Drive, decided bool) error {
	members := []node.Drive{d}
	if !decided {
		view, err := a.Meta.Read(ctx, r.group, r.addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		if err != nil || view.State == nil || view.State.Current == nil {
			r.state = nil
			return err
		}
		r.state = view.State
		members = nil // Any member may have the state.
	}
	r.versions = []metadata.Version{*r.state.Current}
	if r.state.Older == 0 || r.state.Current.IsLive() && !r.bucket.Config.Lifecycle().LooksBack() {
		return nil
	}
	// A busy key must expire too. If it has changed, the deletion checks the facts that it relies on.
	walk := a.Versions(r.group, r.addr, &metadata.View{State: r.state}, work.ExistingThroughout)
	walk.Members = members
	walk.Listed = true
	r.versions = nil
	err := walk.Each(ctx, func(v *metadata.Version) error {
		r.versions = append(r.versions, *v)
		return nil
	})
	r.changing = r.changing || walk.Changed()
	return err
}

// abortTime returns when an upload is due to be aborted, or zero for never.
func (a *Worker) abortTime(r *record) time.Time {
	cur := r.state.Current
	at, _ := r.bucket.Config.Lifecycle().Aborts(string(r.addr.Key), time.Unix(0, cur.ModTime), a.day)
	switch {
	case cur.Status == metadata.UploadOpen, cur.Status == metadata.UploadAborting, at.IsZero():
		return at
	case cur.Status == metadata.UploadCompleting:
		// wait an extra day: the completion is running or was interrupted
		return at.Add(a.day.Begin(1).Sub(a.day.Begin(0)))
	}
	return time.Time{}
}

// applyActions applies the actions that are due at the given time, and returns their counts.
func (a *Worker) applyActions(ctx context.Context, list []*record, at time.Time) (done Done) {
	for batch := range slices.Chunk(list, metadata.MaxMany) {
		if a.Paused() || a.Pace.Take(ctx, len(batch)*work.NominalBytes) != nil {
			break
		}
		batch = a.refreshBuckets(ctx, batch)
		a.expireBatch(ctx, batch, at)
		done = done.Plus(work.Count(&a.total, a.Concurrency, batch, func(r *record) (done Done) {
			err := r.err
			switch {
			case err != nil:
			case r.addr.Kind == metadata.KindUpload:
				err = a.abortUpload(ctx, r, at, &done)
			default:
				err = a.applyToKey(ctx, r, at, &done)
			}
			if err != nil && ctx.Err() == nil {
				done.Failed++
				a.Logger.Debug("failed to apply a lifecycle action; will retry", "bucket", r.bucket.Name, "err", err)
			}
			return done
		}))
	}
	return done
}

// refreshBuckets reloads each record's bucket so that it includes all acknowledged configuration
// changes, and removes the records whose bucket no longer has rules. The reload is needed because
// only gateways are notified of such changes; storage-only processes are not.
func (a *Worker) refreshBuckets(ctx context.Context, list []*record) []*record {
	type lookup struct {
		bucket object.Bucket
		err    error
	}
	known := map[uint64]*lookup{}
	return slices.DeleteFunc(list, func(r *record) bool {
		x := known[r.bucket.ID]
		if x == nil {
			x = new(lookup)
			x.bucket, x.err = a.store.LatestBucket(ctx, r.bucket.Name)
			known[r.bucket.ID] = x
		}
		if x.err != nil {
			r.err = x.err
			return errors.Is(r.err, object.ErrNoSuchBucket)
		}
		same := x.bucket.ID == r.bucket.ID
		r.bucket = &x.bucket
		return !same || !x.bucket.Config.RunsLifecycle()
	})
}

// expireBatch expires, in batched rounds, the keys that have no transition due. It stores each
// result in record.batchResult.
func (a *Worker) expireBatch(ctx context.Context, list []*record, at time.Time) {
	var batched []*record
	var expiries []object.Expiry
	for _, r := range list {
		if r.err != nil || r.addr.Kind == metadata.KindUpload {
			continue
		}
		due, _ := r.due(at, a.day)
		if x := r.expiry(due); x != nil && !slices.ContainsFunc(due, func(x bucket.Due) bool { return x.Action == bucket.Transition }) {
			batched, expiries = append(batched, r), append(expiries, *x)
		}
	}
	result, failures := a.store.Expire(ctx, expiries)
	for i, r := range batched {
		r.batchResult = &expired{result[i], failures[i]}
	}
}

var errUploadRetained = errs.E("lifecycle.abortUpload", errs.Busy, "cannot abort an upload yet: its parts are kept after a loss of records")

func (a *Worker) abortUpload(ctx context.Context, r *record, now time.Time, done *Done) error {
	if len(a.refreshBuckets(ctx, []*record{r})) == 0 || r.err != nil {
		return r.err
	}
	if at := a.abortTime(r); at.IsZero() || at.After(now) {
		return nil
	}
	// The lost records may include the completion of this upload.
	if kept, err := a.RetainsShards(ctx, nil, r.group); err != nil || kept {
		return cmp.Or(err, errUploadRetained)
	}
	err := a.store.AbortUpload(ctx, *r.bucket, string(r.addr.Key), hex.EncodeToString(r.addr.Upload[:]))
	if errors.Is(err, object.ErrNoSuchUpload) {
		return nil // the upload has already finished
	}
	if err == nil {
		done.Uploads++
	}
	return err
}

// maxEvaluations limits how often a key is reevaluated after a concurrent change or a partial
// result.
const maxEvaluations = 8

// applyToKey applies the actions that are due for one key. It rereads the record after each change.
func (a *Worker) applyToKey(ctx context.Context, r *record, at time.Time, done *Done) error {
	var failures []error
	locked := 0
	defer func() {
		if r.isOwner { // otherwise the partition's first online member has counted the locked versions
			done.Locked += int64(locked)
		}
	}()
	tried := map[uint64]bool{} // versions whose transition was attempted
	// A client can create versions that are due as fast as they are transitioned. Those that follow
	// the second evaluation wait for the next walk.
	newest := ^uint64(0)
	for n := 0; ; n++ {
		due, _ := r.due(at, a.day)
		if r.batchResult == nil && len(due) > 0 {
			// recheck the rules, because the previous action may have taken hours
			if len(a.refreshBuckets(ctx, []*record{r})) == 0 || r.err != nil {
				return errors.Join(append(failures, r.err)...)
			}
			due, _ = r.due(at, a.day)
		}
		i := slices.IndexFunc(due, func(x bucket.Due) bool {
			seq := r.versions[x.Version].Seq
			return x.Action == bucket.Transition && !tried[seq] && seq <= newest
		})
		if i >= 0 {
			v := &r.versions[due[i].Version]
			moved, err := a.transition(object.WithBasis(ctx, r.basis(due)), r, v, due[i].Class, done)
			if err != nil {
				failures = append(failures, err)
			}
			if moved || err != nil { // otherwise the record had changed
				tried[v.Seq] = true
				// a transition does not count toward maxEvaluations; the number of versions limits
				// transitions
				n--
			}
		} else {
			x := r.expiry(due)
			if x == nil {
				break
			}
			result := r.batchResult
			if r.batchResult = nil; result == nil {
				all, failures := a.store.Expire(ctx, []object.Expiry{*x})
				result = &expired{all[0], failures[0]}
			}
			*done = done.Plus(Done{Versions: int64(result.Versions), Bytes: result.Bytes, Markers: int64(result.Markers), Marked: int64(result.Marked)})
			locked = result.Locked
			if result.err != nil && !errs.Is(result.err, errs.Conflict) {
				return errors.Join(append(failures, result.err)...)
			}
			if result.err == nil && (result.Empty || result.Versions+result.Markers+result.Marked == 0) {
				// the key is empty, or the remaining versions are locked
				break
			}
		}
		if ctx.Err() != nil || a.Paused() {
			return ctx.Err()
		}
		if n == maxEvaluations {
			return errs.E("lifecycle.key", errs.Busy, "the object changed during every attempt to apply lifecycle rules")
		}
		if err := a.loadVersions(ctx, r, nil, false); err != nil || r.state == nil {
			return errors.Join(append(failures, err)...)
		}
		r.changing, newest = true, min(newest, r.state.Current.Seq)
	}
	return errors.Join(failures...)
}

func (a *Worker) transition(ctx context.Context, r *record, v *metadata.Version, class string, done *Done) (moved bool, err error) {
	known := r.state.ID
	if r.changing {
		known = metadata.Ballot{}
	}
	err = a.Rewriting(ctx, v.Size, func(ctx context.Context, pace func(context.Context, int) error) (err error) {
		var size int64
		moved, size, err = a.store.Transition(ctx, r.addr, known, v.Seq, class, pace)
		if done.Moved += size; moved {
			done.Transitions++
		}
		return err
	})
	return moved, err
}
