package importer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	maxProblems    = 100  // listed per bucket
	maxBucketNotes = 20   // about objects, per bucket
	listAhead      = 2000 // versions by which the listing runs ahead, so that workers do not wait for a page
)

// bucketPass is the part of a pass that concerns one bucket.
type bucketPass struct {
	*pass
	name  string
	local bucket.Bucket
	// losses holds the notes about the settings that this pass has not copied.
	losses []string
	// replication is the translation of the source's replication rules, or nil if this pass has none.
	replication *replicationPlan

	saving sync.Mutex // serializes save, and guards saved
	saved  *record

	mu     sync.Mutex // guards the fields below
	record *record
	// failure is the error that record.Status.Error describes, if it occurred in this process.
	failure error
	// listed is the position of the listing. pending holds, by Key.Position, the position before each key
	// that is in progress, and before the first key with a problem.
	listed  cursor
	pending map[uint64]cursor
	stuck   uint64 // the position of the first key with a problem, or 0
	// postponing means that the walk has postponed a key. A resumed pass must then count from the first key.
	postponing bool
}

func newBucketPass(p *pass, b bucket.Bucket, r *record) *bucketPass {
	if r.Pass != p.job.Pass {
		r.Pass, r.Cursor, r.Status.State = p.job.Pass, cursor{}, adminapi.BucketQueued
		r.Status.Versions, r.Status.Bytes, r.Status.ProblemCount, r.Status.Problems, r.Status.Error = 0, 0, 0, nil, ""
	}
	return &bucketPass{pass: p, name: b.Name, local: b, record: r}
}

// change calls f with the record locked.
func (b *bucketPass) change(f func(r *record)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(b.record)
}

// snapshot returns a copy of the record.
func (b *bucketPass) snapshot() *record {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := *b.record
	r.Status.Problems, r.Status.Notes, r.Settings = slices.Clone(r.Status.Problems), slices.Clone(r.Status.Notes), maps.Clone(r.Settings)
	if r.Status.State == adminapi.BucketCopying && b.pending != nil {
		if r.Cursor = b.listed; len(b.pending) > 0 {
			r.Cursor = b.pending[slices.Min(slices.Collect(maps.Keys(b.pending)))]
		}
		if b.postponing {
			r.Cursor = cursor{}
		}
	}
	return &r
}

// save stores the record if it has changed.
func (b *bucketPass) save(ctx context.Context) error {
	b.saving.Lock()
	defer b.saving.Unlock()
	next := b.snapshot()
	if state := next.Status.State; state == adminapi.BucketQueued || state == adminapi.BucketCopying || state == adminapi.BucketComparing {
		next.Status.Error = b.currentOutage()
	}
	if reflect.DeepEqual(next, b.saved) {
		return nil
	}
	err := records.Update(ctx, b.documents(), b.name, func(stored *record) (*record, error) {
		if stored == nil || stored.handedOver() || stored.BucketID != next.BucketID || stored.Pass > next.Pass {
			return nil, errSuperseded
		}
		return next, nil
	})
	if err == nil {
		b.saved = next
	}
	return err
}

// note records once that an attribute of some objects was not kept.
func (b *bucketPass) note(text string) {
	b.change(func(r *record) { r.Status.Notes = addNote(r.Status.Notes, text) })
}

func addNote(notes []string, text string) []string {
	if text == "" || len(notes) >= maxBucketNotes || slices.Contains(notes, text) {
		return notes
	}
	return append(notes, text)
}

func (r *record) addProblem(p adminapi.KeyProblem) {
	if r.Status.ProblemCount++; len(r.Status.Problems) < maxProblems {
		r.Status.Problems = append(r.Status.Problems, p)
	}
}

// end records the outcome of a stage. An interrupted stage keeps its state, so that it is resumed.
func (b *bucketPass) end(ctx context.Context, success string, err error) {
	if ctx.Err() != nil {
		return
	}
	b.change(func(r *record) {
		r.Status.State, r.Cursor = success, cursor{}
		r.Offline = errors.Is(err, remote.ErrOffline)
		cause := ""
		if err != nil {
			r.Status.Error, b.failure = adminapi.Explain(err), err
			cause = r.Status.Error
		}
		if r.Hold != nil && errs.Is(err, errs.Precondition) { // A hold has its own finding.
			cause = ""
		}
		b.failures.set(failureKey{b.remote, b.name}, cause)
		if err != nil || r.Status.ProblemCount > 0 {
			r.Status.State = adminapi.BucketProblems
		}
		slices.SortFunc(r.Status.Problems, func(x, y adminapi.KeyProblem) int { return strings.Compare(x.Key, y.Key) })
	})
}

// releasable reports whether the outcome of a finish allows handing over the bucket.
func (b *bucketPass) releasable() bool {
	status := b.snapshot().Status
	return status.State == adminapi.BucketVerified || b.job.Force && status.State == adminapi.BucketProblems && status.Error == ""
}

// open returns the two buckets in their current state.
func (b *bucketPass) open(ctx context.Context) (_ *compare.Buckets, err error) {
	pair := &compare.Buckets{Storage: b.Storage, Local: b.local}
	if keys, _, err := extraKeys.Get(b.Control.State(), b.name); err != nil {
		return nil, err
	} else if keys != nil {
		pair.Extra = *keys
	}
	if pair.Source, err = b.source.OpenBucket(ctx, b.name); errs.Is(err, errs.NotFound) {
		return nil, errs.E(op, errs.NotFound, strings.TrimSuffix(errs.Public(err), ".")+
			"; to keep the local copy and continue the import without this bucket, run `ostraka admin import cancel "+b.remote+" "+b.name+" --release`")
	} else if err != nil {
		return nil, err
	}
	return pair, pair.CheckDistinct(ctx)
}

// copy makes the bucket's settings and keys equal to the source's, unless this pass has already done so.
func (b *bucketPass) copy(ctx context.Context) {
	if state := b.snapshot().Status.State; state == adminapi.BucketQueued || state == adminapi.BucketCopying {
		b.end(ctx, adminapi.BucketCopied, b.copyKeys(ctx))
	}
}

func (b *bucketPass) copyKeys(ctx context.Context) error {
	before := b.snapshot()
	b.change(func(r *record) {
		r.Status.State, r.Status.ProblemCount, r.Status.Problems, r.Status.Error = adminapi.BucketCopying, 0, nil, ""
	})
	pair, err := b.copySettings(ctx)
	if err != nil {
		return err
	}
	if before.Offline { // The source is back. Other failures last until the pass makes progress.
		b.failures.set(failureKey{b.remote, b.name}, "")
	}
	// A finish leaves changed attributes to verify, unless it is forced and may therefore skip that step.
	finishing := b.job.State == adminapi.ImportFinishing
	pair.Source.OmitAttributes = finishing && !b.job.Force
	c := &copier{Buckets: pair, progress: b, replication: b.replication, limiter: b.limiter, thorough: finishing && b.job.Force}
	if pair.Source.IsLive() {
		return b.syncKeys(ctx, c, before.Cursor)
	}
	return b.walk(ctx, pair, before.Cursor, c.syncKey)
}

// copySettings makes the bucket's settings equal to the source's, and aborts the uploads of earlier
// passes. It returns the two buckets.
func (b *bucketPass) copySettings(ctx context.Context) (*compare.Buckets, error) {
	pair, err := b.open(ctx)
	if err != nil {
		return nil, err
	}
	b.pinSource(ctx, pair.Source)
	run := &settingsRun{service: b.service, ctx: ctx, store: b.Declared(), source: pair.Source, options: b.job.Options[b.local.ID],
		from: b.source, settings: b.snapshot().Settings}
	if pair.Source.IsLive() {
		run.mayRemove = sync.OnceValues(func() (bool, error) { return b.mayRemoveSettings(ctx, pair) })
	}
	// MinIO suspends versioning only without replication rules, and so does this store.
	if pair.Source.Versioning == bucket.Suspended && run.local().Config.AwaitsReplicationStart() {
		if err := b.removeRules(ctx); err != nil {
			return nil, err
		}
	}
	err = run.run()
	b.losses = run.losses
	err = cmp.Or(err, run.updateClosed(err == nil))
	b.change(func(r *record) {
		r.Settings = run.settings
		for _, p := range run.problems() {
			r.addProblem(p)
		}
	})
	if err != nil {
		return nil, err
	}
	if err := b.storeProtections(ctx, run); err != nil {
		return nil, err
	}
	if pair.Local, err = b.Objects.LatestBucket(ctx, b.name); err != nil {
		return nil, err
	}
	return pair, b.abortUploads(ctx, pair.Local)
}

// verify compares the bucket with the source, unless copying it has failed.
//
// Reading attributes is the most expensive part of a finish, and they rarely change. The first comparison
// therefore also copies them. Only if it had to, a second one must show that their writer has stopped.
func (b *bucketPass) verify(ctx context.Context) {
	if b.snapshot().Status.State == adminapi.BucketProblems {
		if b.releasable() { // A forced finish still copies as much as it can.
			problems, err := b.copyHiddenKeys(ctx)
			b.addProblems(problems)
			b.end(ctx, adminapi.BucketProblems, err)
		}
		return
	}
	b.change(func(r *record) {
		r.Status.State, r.Status.ProblemCount, r.Status.Problems, r.Status.Error = adminapi.BucketComparing, 0, nil, ""
	})
	hiddenProblems, err := b.copyHiddenKeys(ctx)
	if err != nil {
		b.end(ctx, adminapi.BucketProblems, err)
		return
	}
	b.addProblems(hiddenProblems)

	updated, err := b.compareKeys(ctx, !b.job.Force)
	if updated && err == nil && b.snapshot().Status.ProblemCount == 0 {
		_, err = b.compareKeys(ctx, false)
	}
	b.end(ctx, adminapi.BucketVerified, err)
}

// compareKeys records the keys that differ as problems. If update is set, it instead copies the keys that
// differ only in their attributes, and reports whether there were any.
func (b *bucketPass) compareKeys(ctx context.Context, update bool) (bool, error) {
	pair, err := b.open(ctx)
	if err == nil {
		pair.Local, err = b.Objects.LatestBucket(ctx, b.name)
	}
	if err != nil {
		return false, err
	}
	var updated atomic.Bool
	c := &copier{Buckets: pair, progress: b, replication: b.replication, limiter: b.limiter, thorough: true}
	c.mayRemove = func(*compare.Key) bool { return false } // The second comparison reports such a key.
	err = b.walk(ctx, pair, cursor{}, func(ctx context.Context, k *compare.Key, read *int64) (*adminapi.KeyProblem, error) {
		problem, err := pair.Check(ctx, k, false)
		if problem == nil || !update {
			return problem, err
		}
		if _, difference := k.ListingDifference(); difference != "" {
			return problem, nil
		}
		updated.Store(true)
		return c.syncKey(ctx, k, read)
	})
	return updated.Load(), err
}

// keyFunc processes one key. It adds to read the bytes that it has reported with bucketPass.addRead.
type keyFunc func(ctx context.Context, k *compare.Key, read *int64) (*adminapi.KeyProblem, error)

// walk calls f for the keys after from, and tracks the progress.
func (b *bucketPass) walk(ctx context.Context, pair *compare.Buckets, from cursor, f keyFunc) error {
	b.change(func(r *record) {
		r.Status.Versions, r.Status.Bytes = from.Versions, from.Bytes
		b.listed, b.pending, b.stuck = from, map[uint64]cursor{}, 0
	})
	ranges := []remote.Range{{After: from.Key}}
	if b.job.State == adminapi.ImportFinishing && from.Key == "" {
		ranges = rangesOf(b.snapshot().Splits)
	}
	w := &bucketWalk{bucketPass: b, pair: pair, visit: f, seen: from, parallel: len(ranges) > 1}
	err := w.run(ctx, ranges)
	if err != nil {
		return err
	}
	if pair.Source.CurrentOnly() {
		b.note(compare.CurrentOnlyNote)
	}
	seen := w.seen
	// Without attributes in the listing, a comparison requests each version.
	took := pair.Source.ListingTime() + pair.Source.Latency*time.Duration(w.unlistedAttributes)/time.Duration(cap(b.slots))
	b.change(func(r *record) {
		r.Status.TotalVersions, r.Status.TotalBytes, r.Status.Counted = seen.Versions, seen.Bytes, true
		if w.parallel || pair.Source.OmitAttributes {
			return // The durations of these listings do not predict that of a comparison.
		}
		r.CompareSeconds = max(took.Seconds(), 0.001) * float64(max(seen.Versions, 1)) / float64(max(seen.Versions-from.Versions, 1))
		if from.Key == "" {
			r.Splits = w.splits.choose()
		}
	})
	return nil
}

// checkPermissions records a problem if the source would hide tags or locks from the import.
func (b *bucketPass) checkPermissions(ctx context.Context, pair *compare.Buckets, v *remote.Version) error {
	err := pair.Source.CheckPermissions(ctx, v, pair.Local.ObjectLock)
	if errs.Is(err, errs.Denied) && !errors.Is(err, remote.ErrOffline) {
		b.change(func(r *record) { r.addProblem(adminapi.KeyProblem{Problem: errs.Public(err)}) })
		return nil
	}
	return err
}

func (b *bucketPass) keyDone(position uint64, versions, bytes int64, problem *adminapi.KeyProblem) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.record.Status.Versions += versions
	b.record.Status.Bytes += bytes
	if problem != nil {
		b.record.addProblem(*problem)
		if b.stuck == 0 || position < b.stuck { // A resumed pass must find the problems again.
			position, b.stuck = b.stuck, position
		}
	}
	delete(b.pending, position)
}

// addRead reports data that was read for a key in progress.
func (b *bucketPass) addRead(bytes int64) { b.change(func(r *record) { r.Status.Bytes += bytes }) }

// addCopied reports a version that was stored.
func (b *bucketPass) addCopied(bytes int64) {
	b.failures.set(failureKey{b.remote, b.name}, "")
	b.change(func(r *record) {
		r.Status.CopiedVersions++
		r.Status.CopiedBytes += bytes
	})
}

// count lists the source bucket to learn its size, unless that is known. After an error, it stays unknown.
func (b *bucketPass) count(ctx context.Context) {
	if b.snapshot().Status.Counted {
		return
	}
	source, err := b.source.OpenBucket(ctx, b.name)
	if err != nil {
		return
	}
	source.MinIO = false // The attributes are not needed, and would slow the listing.
	var versions, bytes int64
	for list, err := range source.Keys(ctx, "") {
		if err != nil {
			return
		}
		n, size := (&compare.Key{Source: list}).Size()
		versions, bytes = versions+n, bytes+size
	}
	b.change(func(r *record) {
		if !r.Status.Counted {
			r.Status.TotalVersions, r.Status.TotalBytes, r.Status.Counted = versions, bytes, true
		}
	})
}

// copyQuota sets the source's quota. It is set last, so that it cannot reject the copies.
func (b *bucketPass) copyQuota(ctx context.Context) error {
	bytes, err := b.source.BucketQuota(ctx, b.name)
	if errs.Is(err, errs.Denied) {
		b.note("the quota was not copied: the credentials of the remote lack the permission admin:GetBucketQuota")
		return nil
	}
	if err != nil {
		return err
	}
	local, _ := b.Control.State().Bucket(b.name)
	limit := local.Config.Quota().Bytes
	switch {
	case limit == bytes:
		return nil
	case b.remote == volumeName: // The local quota comes from an earlier attempt, not from the operator.
	case bytes == 0:
		return nil
	case limit > 0 && limit < bytes && !b.job.Options[b.local.ID].Overwrite:
		b.note("the local quota was kept, because it is lower than the remote's")
		return nil
	}
	return b.Declared().Quotas.SetBucket(ctx, b.name, bytes)
}
