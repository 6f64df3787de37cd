package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file protects the copies from a source that has lost its data. A copy is a local version
// that was imported, and it is missing if the source no longer lists it. A source that has lost its
// data looks like one whose objects were all deleted, and the import may then have the only copies.
// A pass therefore handles a bucket in three steps (syncKeys):
//
//  1. It copies the new keys, and counts the missing copies. It postpones each key in which it
//     would delete or replace a copy (removalGate).
//  2. If more than half of the copies are missing, it records a hold, and leaves the postponed keys
//     as they are (mustHold).
//  3. Otherwise it synchronizes the postponed keys, and deletes no more missing copies than it has
//     counted.
//
// A hold ends when the operator confirms the deletions, or when the source lists all copies again.

// defaultMaxPostponed is the value of pass.maxPostponed outside tests.
const defaultMaxPostponed = 10000

// hold describes deletions that wait for the operator's confirmation.
type hold struct {
	Pass    uint64 `json:"pass"`    // the pass that found them, which identifies the hold
	Missing int64  `json:"missing"` // the copies that the source no longer lists
	Copies  int64  `json:"copies"`  // all copies at that time
	// NewSource, if set, is the identity of the store that has replaced the pinned source; see pin.go.
	NewSource string `json:"new_source,omitempty"`
}

// id returns the value by which a confirmation refers to the hold. It includes the bucket's ID,
// because a later import counts its passes from the start.
func (h *hold) id(bucketID uint64) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", bucketID, h.Pass, h.NewSource))
	return hex.EncodeToString(digest[:8])
}

// explain returns the state of a bucket with a hold, and the way out of it.
func (h *hold) explain(remoteName, bucketName string) string {
	if h.NewSource != "" {
		return fmt.Sprintf("the remote no longer identifies itself as the store that the bucket %s was copied from, and lacks %d of the %d copies, "+
			"so none is deleted or replaced; check the remote's URL and credentials; "+
			"to make the copies equal to this store, run `ostraka admin import confirm-deletions %s %[1]s`; "+
			"to keep them, run `ostraka admin import cancel %[4]s %[1]s --release`", bucketName, h.Missing, h.Copies, remoteName)
	}
	return fmt.Sprintf("the remote no longer lists %d of the %d copies in the bucket %s, so none is deleted or replaced; "+
		"if they were deleted on purpose, run `ostraka admin import confirm-deletions %s %[3]s`; "+
		"to keep them, run `ostraka admin import cancel %[4]s %[3]s --release`", h.Missing, h.Copies, bucketName, remoteName)
}

// unconfirmedHold returns the hold of a bucket. It returns nil if there is none, if the bucket was
// handed over to clients, or if the operator has confirmed the hold.
func unconfirmedHold(j *job, r *record) *hold {
	if r.Hold == nil || r.handedOver() {
		return nil
	}
	confirmed := j.Options[r.BucketID].Confirmed
	if r.Hold.Pass == confirmed.Pass {
		return nil
	}
	return r.Hold
}

// mustHold reports whether the deletion of missing copies needs a confirmation. previous is the bucket's
// hold, or nil, and confirmed is the last hold that the operator has confirmed.
func mustHold(missing, copies int64, previous *hold, confirmed hold) bool {
	if previous == nil {
		return isMoreThanHalf(missing, copies)
	}
	if previous.Pass != confirmed.Pass {
		// The hold is unconfirmed. A source that is half restored must not cause the deletion of
		// the other half.
		return missing > 0
	}

	// The confirmation does not cover a second loss among the remaining copies.
	covered := min(previous.Missing, confirmed.Missing)
	return missing > covered && isMoreThanHalf(missing-covered, copies-covered)
}

func isMoreThanHalf(part, total int64) bool { return 2*part > total }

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

// removalGate decides whether a pass may delete or replace copies of a key. It is safe for
// concurrent use.
//
// The gate starts closed: it admits no key, but remembers the keys and counts their missing copies.
// If that count requires no hold, the pass opens the gate. The open gate admits the deletion of at
// most as many missing copies as it has counted, so a source that is emptied later in the pass
// causes no further deletions.
type removalGate struct {
	limit int // see pass.maxPostponed

	mu     sync.Mutex // guards the fields below
	open   bool
	copies int64 // the local versions that the walk has found
	// missing counts up while the gate is closed, as the number of missing copies. It counts down
	// while the gate is open, as the number of those that may still be deleted.
	missing   int64
	postponed []string // up to limit+1 keys; see overflowed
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
	if !g.open {
		g.missing += missing
		if !g.overflowed() {
			g.postponed = append(g.postponed, k.Name)
		}
		return false
	}

	if missing > g.missing {
		return false // The next pass counts again.
	}
	g.missing -= missing
	return true
}

// overflowed reports whether more than limit keys were postponed, so that the list of them may be
// incomplete. The caller must hold g.mu, unless no walk is running.
func (g *removalGate) overflowed() bool { return len(g.postponed) > g.limit }

// newHold returns the hold that a completed count requires, or nil. before is the record at the start of the
// walk, and newSource is the result of changedSource.
func (b *bucketPass) newHold(g *removalGate, before *record, newSource string) *hold {
	copies := copiesBeforeLoss(g, before)
	confirmed := b.job.Options[b.local.ID].Confirmed
	if newSource == "" && !mustHold(g.missing, copies, before.Hold, confirmed) {
		return nil
	}

	next := &hold{Pass: b.job.Pass, Missing: g.missing, Copies: g.copies, NewSource: newSource}
	if previous := unconfirmedHold(b.job, before); previous != nil {
		next.Pass = previous.Pass // The hold continues, so it keeps its identity.
	}
	return next
}

// copiesBeforeLoss returns the number of copies that the missing ones are compared with. An
// interrupted pass may have copied new keys after the loss, and they must not outnumber the missing
// copies. Unless the bucket already has a hold, the total of an earlier pass is therefore a limit.
func copiesBeforeLoss(g *removalGate, before *record) int64 {
	earlierTotal := cmp.Or(before.Copies, before.Status.TotalVersions)
	if earlierTotal > 0 && before.Hold == nil {
		return max(min(g.copies, earlierTotal), g.missing)
	}
	return g.copies
}

// syncKeys makes the keys of a live source's bucket equal, unless that would delete most of the copies.
func (b *bucketPass) syncKeys(ctx context.Context, c *copier, from cursor) error {
	before := b.snapshot()
	gate := &removalGate{limit: b.maxPostponed, copies: from.Versions}
	c.mayRemove = func(k *compare.Key) bool {
		b.change(func(*record) { b.postponing = true })
		return gate.admit(k)
	}

	// The gate is closed, so this walk postpones each key that needs its permission.
	countAndSync := func(ctx context.Context, k *compare.Key, read *int64) (*adminapi.KeyProblem, error) {
		gate.addCopies(k)
		return c.syncKey(ctx, k, read)
	}
	err := b.walk(ctx, c.Buckets, from, countAndSync)
	if err != nil {
		return err
	}

	newSource, err := b.changedSource(ctx, c.Source)
	if err != nil {
		return err
	}
	if h := b.newHold(gate, before, newSource); h != nil {
		b.recordHold(h, before)
		return errs.E(op, errs.Precondition, h.explain(b.remote, b.name))
	}

	gate.open = true
	if gate.overflowed() {
		err = b.walkAgain(ctx, c, from, before)
	} else {
		err = b.syncPostponed(ctx, c, gate.postponed)
	}
	if err != nil {
		return err
	}

	b.recordDeletionsDone(c.locked.Load())
	return nil
}

// recordHold puts a hold into the bucket's record, and logs it if it is new. before is the record
// at the start of the walk.
func (b *bucketPass) recordHold(h *hold, before *record) {
	isNew := before.Hold == nil || before.Hold.Pass != h.Pass
	if isNew {
		b.Logger.Warn("an import holds back deletions: the remote is another store, or no longer lists most of a bucket's copies",
			"remote", b.remote, "bucket", b.name, "missing", h.Missing, "copies", h.Copies)
	}
	b.change(func(r *record) { r.Hold = h })
}

// walkAgain synchronizes the keys after from in a second walk, because too many were postponed to
// remember them. before is the record at the start of the first walk.
func (b *bucketPass) walkAgain(ctx context.Context, c *copier, from cursor, before *record) error {
	b.change(func(r *record) { // The second walk finds the problems with keys again.
		r.Status.ProblemCount = before.Status.ProblemCount
		r.Status.Problems = before.Status.Problems
	})
	return b.walk(ctx, c.Buckets, from, c.syncKey)
}

// recordDeletionsDone updates the number of copies and the hold after the postponed keys were
// synchronized. locked is the number of missing copies whose lock has prevented their deletion.
func (b *bucketPass) recordDeletionsDone(locked int64) {
	b.change(func(r *record) {
		r.Copies = r.Status.TotalVersions + locked

		hasConfirmedHold := r.Hold != nil && unconfirmedHold(b.job, r) == nil
		if !hasConfirmedHold || locked == 0 {
			r.Hold = nil
			return
		}
		// The confirmation still covers the copies that cannot be deleted yet.
		r.Hold = &hold{Pass: r.Hold.Pass, Missing: locked, Copies: r.Copies}
	})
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
		b.slots <- struct{}{} // Wait for a concurrency slot.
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
				gate.admit(k) // The gate is closed, so this only counts the missing copies.
			}
			if compare.EndsWalk(ctx, err) {
				return err
			}
			return nil // The copy reports the problem with the key.
		},
	})
	if err != nil {
		return false, errs.E(op, errs.Unavailable, adminapi.Explain(err))
	}

	newSource, err := b.changedSource(ctx, pair.Source)
	if err != nil {
		return false, errs.E(op, errs.Unavailable, adminapi.Explain(err))
	}
	needsHold := b.newHold(gate, b.snapshot(), newSource) != nil
	return !needsHold, nil
}

// confirmDeletions allows the next pass to delete the copies that a hold protects.
func (s *service) confirmDeletions(r *http.Request, q *adminapi.ImportConfirmRequest) (*adminapi.ImportList, error) {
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
	case q.HoldID != "" && q.HoldID != h.id(b.ID):
		return nil, errs.E(op, errs.Precondition,
			"the remote now lacks other copies, or leads to another store: review the deletions, and confirm again")
	case (q.Copies != 0 || q.HoldID != "") && h.Missing > q.Copies:
		return nil, errs.E(op, errs.Precondition,
			fmt.Sprintf("the remote now lacks %d copies instead of %d: review them, and confirm again", h.Missing, q.Copies))
	}

	err := jobs.Update(ctx, s.documents(), q.Remote, func(j *job) (*job, error) {
		if j == nil {
			return nil, errNoImport(q.Remote)
		}
		j.confirmHold(b.ID, h)
		return j, nil
	})
	if err != nil {
		return nil, err
	}

	s.Logger.Warn("an operator confirmed the deletion of imported copies", "remote", q.Remote, "bucket", q.Bucket, "copies", h.Missing)
	s.runner.Wake()
	return s.report(q.Remote), nil
}

// confirmHold records the operator's confirmation of a bucket's hold, and schedules the pass that
// deletes the copies.
func (j *job) confirmHold(bucketID uint64, h *hold) {
	options := j.Options[bucketID]
	options.Confirmed = *h
	j.setOptions(bucketID, options)

	switch j.State {
	case adminapi.ImportCopying, adminapi.ImportWaiting:
		j.beginPass(adminapi.ImportCopying)
	case adminapi.ImportFailed:
		j.NextPass = time.Now().UTC() // See resumeFailed.
	}
}

// checkNoHold returns an error if one of the named buckets waits for a confirmation. If buckets is
// empty, it checks all buckets of the import.
func (s *service) checkNoHold(remoteName string, buckets []string) error {
	for _, h := range s.holds() {
		isSelected := len(buckets) == 0 || slices.Contains(buckets, h.bucket)
		if h.remote == remoteName && isSelected {
			return errs.E(op, errs.Precondition, "cannot finish the import: "+h.explain(h.remote, h.bucket))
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
		importing := exists && j != nil && isImporting(state, r.Remote, &b)
		if importing && unconfirmedHold(j, r) != nil {
			list = append(list, bucketHold{hold: r.Hold, remote: r.Remote, bucket: name})
		}
	}
	return list
}
