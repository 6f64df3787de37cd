package importer

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/server/internal/feature/compare"
)

// A source that has lost its data looks like one whose objects were all deleted, and the import may then
// have the only copies. A pass therefore copies the new keys first, and postpones each key in which it
// would delete or replace a copy. If the source no longer lists more than half of the copies, the pass
// leaves those keys as they are, and records a hold. A hold ends when the operator confirms the deletions,
// or when the source lists all copies again.

// defaultMaxPostponed is the value of pass.maxPostponed outside tests.
const defaultMaxPostponed = 10000

// hold describes deletions that wait for the operator's confirmation.
type hold struct {
	Pass    uint64 `json:"pass"`    // the pass that found them, which identifies the hold
	Missing int64  `json:"missing"` // the copies that the source no longer lists
	Copies  int64  `json:"copies"`  // all copies at that time
}

// explain returns the state of a bucket with a hold, and the way out of it.
func (h *hold) explain(remoteName, bucketName string) string {
	return fmt.Sprintf("the remote no longer lists %d of the %d copies in the bucket %s, so none is deleted or replaced; "+
		"if they were deleted on purpose, run `ostraka admin import confirm-deletions %s %[3]s`; "+
		"to keep them, run `ostraka admin import cancel %[4]s %[3]s --release`", h.Missing, h.Copies, bucketName, remoteName)
}

// unconfirmedHold returns the hold of a bucket, unless there is none or the operator has confirmed it.
func unconfirmedHold(j *job, r *record) *hold {
	if r.Hold == nil || r.handedOver() || r.Hold.Pass == j.Options[r.BucketID].Confirmed.Pass {
		return nil
	}
	return r.Hold
}

// mustHold reports whether the deletion of missing copies needs a confirmation. previous is the bucket's
// hold, or nil, and confirmed is the last hold that the operator has confirmed.
func mustHold(missing, copies int64, previous *hold, confirmed hold) bool {
	switch {
	case previous == nil:
		return 2*missing > copies
	case previous.Pass != confirmed.Pass:
		return missing > 0 // A source that is half restored must not cause the deletion of the other half.
	}
	// The confirmation does not cover a second loss among the remaining copies.
	covered := min(previous.Missing, confirmed.Missing)
	return missing > covered && 2*(missing-covered) > copies-covered
}

// missingCopies counts the local versions of a resolved key whose IDs the source does not list.
func missingCopies(k *compare.Key) (n int64) {
	listed := make(map[string]bool, len(k.Source))
	for i := range k.Source {
		listed[k.Source[i].ID] = true
	}
	for i := range k.Local {
		if !listed[k.Local[i].VersionID] {
			n++
		}
	}
	return n
}

// removalGate decides whether a pass may delete or replace copies of a key. It is safe for concurrent use.
type removalGate struct {
	limit int // see pass.maxPostponed

	mu        sync.Mutex // guards the fields below
	copies    int64      // the local versions that the walk has found
	missing   int64      // those that the source no longer lists
	postponed []string   // up to limit+1 keys
	// open is set once the count has allowed the deletions. From then on, missing is the number of copies
	// that may still be deleted, so a source that is emptied later in the pass loses no more.
	open bool
}

// addCopies counts the local versions of a key.
func (g *removalGate) addCopies(k *compare.Key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copies += int64(len(k.Local))
}

// admit reports whether copies of a resolved key may be deleted or replaced now.
func (g *removalGate) admit(k *compare.Key) bool {
	missing := missingCopies(k)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open {
		if missing > g.missing {
			return false // The next pass counts again.
		}
		g.missing -= missing
		return true
	}
	g.missing += missing
	if len(g.postponed) <= g.limit {
		g.postponed = append(g.postponed, k.Name)
	}
	return false
}

// newHold returns the hold that a completed count requires, or nil. before is the record at the start of the
// walk.
func (b *bucketPass) newHold(g *removalGate, before *record) *hold {
	copies := g.copies
	// An interrupted pass may have copied new keys after the loss. They must not outnumber the missing ones.
	if total := cmp.Or(before.Copies, before.Status.TotalVersions); total > 0 && before.Hold == nil {
		copies = max(min(copies, total), g.missing)
	}
	confirmed := b.job.Options[b.local.ID].Confirmed
	if !mustHold(g.missing, copies, before.Hold, confirmed) {
		return nil
	}
	next := &hold{Pass: b.job.Pass, Missing: g.missing, Copies: g.copies}
	if previous := unconfirmedHold(b.job, before); previous != nil {
		next.Pass = previous.Pass
	}
	return next
}

// syncKeys makes the keys of a live source's bucket equal, unless that would delete most of the copies.
func (b *bucketPass) syncKeys(ctx context.Context, c *copier, from cursor) error {
	before := b.snapshot()
	gate := &removalGate{limit: b.maxPostponed, copies: from.Versions}
	c.mayRemove = func(k *compare.Key) bool {
		b.change(func(*record) { b.postponing = true })
		return gate.admit(k)
	}
	err := b.walk(ctx, c.Buckets, from, func(ctx context.Context, k *compare.Key, read *int64) (*admin.KeyProblem, error) {
		gate.addCopies(k)
		return c.syncKey(ctx, k, read)
	})
	if err != nil {
		return err
	}

	if h := b.newHold(gate, before); h != nil {
		if before.Hold == nil || before.Hold.Pass != h.Pass {
			b.Logger.Warn("an import holds back deletions: the remote no longer lists most of a bucket's copies",
				"remote", b.remote, "bucket", b.name, "missing", h.Missing, "copies", h.Copies)
		}
		b.change(func(r *record) { r.Hold = h })
		return errs.E(op, errs.Precondition, h.explain(b.remote, b.name))
	}

	gate.open = true
	if len(gate.postponed) > gate.limit {
		b.change(func(r *record) { // The second walk finds the problems with keys again.
			r.Status.ProblemCount = before.Status.ProblemCount
			r.Status.Problems = before.Status.Problems
		})
		err = b.walk(ctx, c.Buckets, from, c.syncKey)
	} else {
		err = b.syncPostponed(ctx, c, gate.postponed)
	}
	if err != nil {
		return err
	}

	locked := c.locked.Load()
	b.change(func(r *record) {
		r.Copies = r.Status.TotalVersions + locked
		if r.Hold == nil || locked == 0 || unconfirmedHold(b.job, r) != nil {
			r.Hold = nil
			return
		}
		// The confirmation still covers the copies that cannot be deleted yet.
		r.Hold = &hold{Pass: r.Hold.Pass, Missing: locked, Copies: r.Copies}
	})
	return nil
}

// syncPostponed makes the given keys equal to the source's current ones.
func (b *bucketPass) syncPostponed(ctx context.Context, c *copier, names []string) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var workers sync.WaitGroup
	for _, name := range names {
		if ctx.Err() != nil {
			break
		}
		b.slots <- struct{}{}
		workers.Go(func() {
			defer func() { <-b.slots }()
			read := int64(0)
			problem, err := c.reloadAndSync(ctx, name, &read)
			b.addRead(-read) // The walk has counted the bytes of the key.
			if err != nil {
				stop(err)
			} else if problem != nil {
				b.change(func(r *record) { r.addProblem(*problem) })
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// mayRemoveSettings reports whether the pass may remove the settings that the source no longer has. A bucket
// that was created again has lost them together with its objects. Settings are copied before the keys, so
// this needs a listing of its own.
func (b *bucketPass) mayRemoveSettings(ctx context.Context, pair *compare.Buckets) (bool, error) {
	gate := new(removalGate)
	err := pair.Walk(ctx, compare.WalkOptions{
		Workers: cap(b.slots),
		Queue:   listAhead,
		Listed:  func(*compare.Key) bool { return true },
		Visit: func(ctx context.Context, k *compare.Key) error {
			gate.addCopies(k)
			err := pair.Resolve(ctx, k)
			if err == nil && missingCopies(k) > 0 {
				gate.admit(k)
			}
			if compare.EndsWalk(ctx, err) {
				return err
			}
			return nil // The copy reports the problem with the key.
		},
	})
	if err != nil {
		return false, errs.E(op, errs.Unavailable, admin.Explain(err))
	}
	return b.newHold(gate, b.snapshot()) == nil, nil
}

// confirmDeletions allows the next pass to delete the copies that a hold protects.
func (s *service) confirmDeletions(r *http.Request, q *admin.ImportConfirmRequest) (*admin.ImportList, error) {
	ctx := r.Context()
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	state := s.Control.State()
	b, exists := state.Bucket(q.Bucket)
	if !exists || !isImporting(state, q.Remote, &b) {
		return nil, errNotImporting(q.Bucket, q.Remote)
	}
	h := recordOf(state, q.Remote, &b).Hold
	switch {
	case h == nil:
		return nil, errs.E(op, errs.Precondition, "no deletions in the bucket "+q.Bucket+" need a confirmation")
	case q.Copies != 0 && h.Missing > q.Copies:
		return nil, errs.E(op, errs.Precondition,
			fmt.Sprintf("the remote now lacks %d copies instead of %d: review them, and confirm again", h.Missing, q.Copies))
	}
	err := jobs.Update(ctx, s.documents(), q.Remote, func(j *job) (*job, error) {
		if j == nil {
			return nil, errNoImport(q.Remote)
		}
		options := j.Options[b.ID]
		options.Confirmed = *h
		j.setOptions(b.ID, options)
		switch j.State {
		case admin.ImportCopying, admin.ImportWaiting:
			j.beginPass(admin.ImportCopying)
		case admin.ImportFailed:
			j.NextPass = time.Now().UTC() // See resumeFailed.
		}
		return j, nil
	})
	if err != nil {
		return nil, err
	}
	s.Logger.Warn("an operator confirmed the deletion of imported copies", "remote", q.Remote, "bucket", q.Bucket, "copies", h.Missing)
	s.runner.Wake()
	return s.report(q.Remote), nil
}

// checkNoHold returns an error if one of the named buckets, or of all buckets, waits for a confirmation.
func (s *service) checkNoHold(remoteName string, buckets []string) error {
	for _, x := range s.holds() {
		if x.remote == remoteName && (len(buckets) == 0 || slices.Contains(buckets, x.bucket)) {
			return errs.E(op, errs.Precondition, "cannot finish the import: "+x.explain(x.remote, x.bucket))
		}
	}
	return nil
}

// bucketHold is an unconfirmed hold, with its bucket.
type bucketHold struct {
	*hold
	remote, bucket string
}

// holds returns the unconfirmed holds of all imports, sorted by bucket.
func (s *service) holds() (list []bucketHold) {
	state := s.Control.State()
	for name, r := range records.All(state) {
		if r.Hold == nil {
			continue
		}
		b, exists := state.Bucket(name)
		j, _, _ := jobs.Get(state, r.Remote) // A damaged job does not run.
		if exists && j != nil && isImporting(state, r.Remote, &b) && unconfirmedHold(j, r) != nil {
			list = append(list, bucketHold{r.Hold, r.Remote, name})
		}
	}
	return list
}
