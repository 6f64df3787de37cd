package object

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file applies lifecycle actions, using the same record updates as client requests. An action
// skips locked versions, and does nothing if the record has changed since the action was chosen,
// unless a Basis shows that the action is still due. Package bucket decides which actions are due,
// and package upkeep/lifecycle finds the affected keys.

// BucketsWithLifecycle returns the buckets that have enabled lifecycle rules. It omits buckets that
// are paused or being imported, whose rules wait.
func (s *Store) BucketsWithLifecycle() (list []Bucket) {
	for _, b := range s.control.Buckets() {
		if !b.Deleting && b.Config.RunsLifecycle() {
			list = append(list, b)
		}
	}
	return list
}

// LatestBucket returns a bucket, including every change that any node acknowledged before the call.
func (s *Store) LatestBucket(ctx context.Context, name string) (Bucket, error) {
	if err := s.control.Refresh(ctx); err != nil {
		return Bucket{}, errs.Wrap("object.LatestBucket", err)
	}
	return s.HeadBucket(ctx, name)
}

// AgedOf returns the attributes of v that lifecycle rules evaluate.
func AgedOf(v *metadata.Version) bucket.Aged {
	return bucket.Aged{
		Made: time.Unix(0, v.ModTime), Stored: storedAt(v), Size: v.Size, Class: v.Class, Marker: v.Kind == metadata.VersionDeleteMarker,
		Tagged: func(key, value string) bool { return slices.Contains(v.Tags, metadata.Field{Name: key, Value: value}) },
	}
}

// Expiry lists the versions of one key to expire, as decided from a particular state of its record.
type Expiry struct {
	Address metadata.Address
	State   metadata.Ballot // the ID of that state
	// Versions lists the sequence numbers of the versions to remove permanently, oldest first. They
	// are noncurrent versions, or a delete marker that is the only remaining version.
	Versions []uint64
	// Current, if true, also deletes the current version, like a DELETE without a version ID.
	Current bool
	// Basis, if set, allows noncurrent versions to be removed after the record has changed. Expiring
	// the current version or a lone delete marker always requires that no write has intervened.
	Basis *Basis
}

// Expired summarizes the result of an Expiry.
type Expired struct {
	Versions, Markers int   // permanently removed versions with data, and delete markers
	Bytes             int64 // size of the removed versions
	Marked            int   // current versions that got a delete marker
	Locked            int   // versions that were kept because they are locked or are waiting for replication
	Empty             bool  // the key has no versions left
}

var errAwaitingReplication = errs.E("object.Expire", errs.Busy, "the version has not been replicated yet")

// maxExpiredPerRound is the maximum number of versions removed in one round.
const maxExpiredPerRound = 100

// Expire applies the expirations in list, which must have distinct keys. Their first rounds are
// batched. A Conflict error means that the record has changed and must be evaluated again. Versions
// that were removed before an error are still reported.
func (s *Store) Expire(ctx context.Context, list []Expiry) ([]Expired, []error) {
	results, failures := make([]Expired, len(list)), make([]error, len(list))
	s.updateBatch(len(list), func(i int, turn *metadata.Turn) { results[i], failures[i] = s.expire(ctx, &list[i], turn) })
	return results, failures
}

func (s *Store) expire(ctx context.Context, x *Expiry, turn *metadata.Turn) (all Expired, err error) {
	const op = "Expire"
	loc, err := s.locateByBucketID(ctx, op, x.Address.Bucket, x.Address.Key)
	if loc == nil || err != nil {
		return all, err
	}
	loc.turn, loc.unmarked = turn, true // As on AWS, lifecycle actions are not replicated.
	e := &expiring{s: s, op: op, loc: loc, at: x.State, basis: x.Basis}
	for left := x.Versions; len(left) > 0; {
		n, err := e.versions(ctx, e.basis.batch(left))
		if err != nil {
			return e.all, err
		}
		left = left[n:]
	}
	switch {
	case e.skipped:
		err = e.conflict()
	case x.Current:
		err = e.current(ctx)
	}
	return e.all, err
}

// expiring holds the state of Expire for one key.
type expiring struct {
	s     *Store
	op    string
	loc   *keyLocation
	basis *Basis // may be nil

	at      metadata.Ballot // ID that the record's state has if no other write has intervened
	all     Expired
	skipped bool // a version was kept because it has changed
}

// round runs the update d, and records the resulting state. d is not called for an empty record.
func (e *expiring) round(ctx context.Context, o metadata.Operation, scope eventScope, d decideFunc) (outcome, error) {
	e.s.prepareRemoval(ctx, e.loc)
	d = e.s.withEvent(ctx, e.loc, "LifecycleExpiration:Delete", scope, d)
	out, err := e.s.update(ctx, e.op, e.loc, e.loc.objectAddress(), o, func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if currentOf(base) == nil {
			return nil, e.conflict()
		}
		return d(base, r, round)
	})
	switch {
	case err != nil || out.change == nil:
	case out.view.State.Prev != e.at:
		e.at = metadata.Ballot{} // another writer has changed the record
	default:
		e.at = out.view.State.ID
		e.all.Empty = out.view.State.Current == nil
	}
	return out, err
}

func (e *expiring) conflict() error {
	return errs.E("object."+e.op, errs.Conflict, "the key changed concurrently")
}

// expiredBatch is the result of a round that removes versions.
type expiredBatch struct {
	Expired
	handled int  // number of versions that were removed or kept
	skipped bool // as in expiring
}

// versions removes versions in one round. It returns how many of them it has handled, which is at
// least one. The others need another round.
func (e *expiring) versions(ctx context.Context, seqs []uint64) (handled int, err error) {
	d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, expiredBatch, error) {
		switch {
		case base.ID != e.at && (e.basis == nil || base.Older == 0):
			return nil, expiredBatch{}, e.conflict()
		case base.Older == 0:
			return e.removeLoneMarker(base, round, seqs)
		}
		return e.removeNoncurrent(base, r, round, seqs)
	})
	out, err := e.round(ctx, metadata.Operation{Query: e.basis.query(seqs)}, scopeRemoved, d)
	batch := result(out, err)
	e.skipped = e.skipped || batch.skipped
	e.all.Locked += batch.Locked
	e.all.Versions += batch.Versions
	e.all.Markers += batch.Markers
	e.all.Bytes += batch.Bytes
	return batch.handled, err
}

// removeLoneMarker removes the only version of base, which must be the delete marker in seqs.
func (e *expiring) removeLoneMarker(base *metadata.State, round *roundState, seqs []uint64) (*metadata.Change, expiredBatch, error) {
	batch := expiredBatch{handled: 1}
	if base.Current.Kind != metadata.VersionDeleteMarker || !slices.Equal(seqs, []uint64{base.Current.Seq}) {
		return nil, batch, e.conflict()
	}
	if awaitsDelivery(base.Current) {
		batch.Locked++
		return nil, batch, noChange{}
	}
	batch.Markers++
	c, err := removeVersion(base, nil, base.Current, round)
	return c, batch, err
}

// removeNoncurrent removes those of the given versions that are still due. It works strictly in
// order, because removing a successor first would make a version look changed.
func (e *expiring) removeNoncurrent(
	base *metadata.State, r versionRows, round *roundState, seqs []uint64,
) (*metadata.Change, expiredBatch, error) {
	var batch expiredBatch
	c := emptyChange(base)
	keepsMarkers := false // A marker that is kept also keeps the markers above it.
	for ; batch.handled < len(seqs); batch.handled++ {
		seq := seqs[batch.handled]
		v := r.bySeq(seq)
		if v == nil || e.basis != nil && !e.basis.stillDue(base, r, seq, base.ID == e.at) {
			batch.skipped = true
			continue
		}
		dead, err := round.releaseData(v)
		if err == nil && !v.IsLive() && round.undoWindow().IsEnabled() {
			if keepsMarkers {
				batch.Locked++
				continue
			}
			// A version that this round removes still counts. The key's next evaluation removes the marker.
			err = round.checkMarker(base, r, v, r.lastOfLeadingMarkers(seqs[batch.handled:]))
			keepsMarkers = errors.Is(err, ErrLocked)
		}
		switch {
		case errors.Is(err, ErrLocked), awaitsDelivery(v):
			batch.Locked++
			continue
		case err != nil && len(c.Drop) > 0:
			// The version's upload must first be marked completed, or the rows below the marker must be
			// read, so leave it for the next round.
			return c, batch, nil
		case err != nil:
			return nil, batch, err
		}
		c.Dead, c.Drop = append(c.Dead, dead...), append(c.Drop, seq)
		c.Older--
		if seq == c.NullSeq {
			c.NullSeq = 0
		}
		if v.Kind == metadata.VersionDeleteMarker {
			batch.Markers++
		} else {
			batch.Versions++
			batch.Bytes += v.Size
		}
	}
	if len(c.Drop) == 0 {
		return nil, batch, noChange{}
	}
	return c, batch, nil
}

// current deletes the current version, like a DELETE without a version ID.
func (e *expiring) current(ctx context.Context) error {
	b := &e.loc.bucket
	salt := newSalt()
	d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, *metadata.Version, error) {
		switch {
		case base.ID != e.at:
			return nil, nil, e.conflict()
		case awaitsDelivery(base.Current):
			return nil, nil, errAwaitingReplication
		}
		marker := &metadata.Version{Kind: metadata.VersionDeleteMarker, Owner: b.Owner}
		c, err := deleteCurrent(base, r, marker, b.Versioning, salt, e.s.now(), round)
		// In a suspended bucket, the marker also replaces a noncurrent null version.
		if err == nil && slices.ContainsFunc(c.Drop, func(seq uint64) bool { return awaitsDelivery(r.bySeq(seq)) }) {
			err = errAwaitingReplication
		}
		return c, base.Current, err
	})
	out, err := e.round(ctx, metadata.Operation{Grows: b.Versioning == Enabled}, scopeCurrent, d)
	was := result(out, err)
	switch {
	case errors.Is(err, ErrLocked), errors.Is(err, errAwaitingReplication):
		e.all.Locked++
		return nil
	case err != nil || out.change == nil:
		return err
	case b.Versioning == Unversioned || b.Versioning == Suspended && was.ID == (metadata.VersionID{}):
		e.all.Versions++
		e.all.Bytes += was.Size
	}
	if b.Versioning != Unversioned {
		e.all.Marked++
	}
	return nil
}

// Transition changes the storage class of a version, and re-encodes its data if the new class has a
// different profile. Its errors are those of Recode. known is the ID of the state on which the
// transition was decided. Transition does nothing if the record has changed since, or if the
// version is replaced, appended to or retagged while its data is being written.
//
// If ctx has a Basis (see WithBasis), the transition must also be due by it at the commit. known may
// then be zero, which allows other changes to the record.
func (s *Store) Transition(ctx context.Context, a metadata.Address, known metadata.Ballot, seq uint64, class string, pace func(context.Context, int) error) (done bool, size int64, err error) {
	const op = "Transition"
	class, ok := normalClass(class)
	if !ok {
		return false, 0, errs.E("object."+op, errs.Invalid, "unknown storage class")
	}
	loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
	if loc == nil || err != nil {
		return false, 0, err
	}
	basis, _ := ctx.Value(basisKey{}).(*Basis)
	query := basis.query([]uint64{seq})
	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{Query: query})
	if err != nil || view.State == nil || view.State.ID != known && (basis == nil || !known.IsZero()) {
		return false, 0, err
	}
	v := atSeq(view.State, versionRows(view.Versions), seq)
	if !v.IsLive() {
		return false, 0, nil
	}
	next, current := *v, view.State.Current.Seq == seq
	next.Class = class
	r := &recoding{s: s, op: op, loc: loc, v: &next, originalClass: v.Class, pace: pace, query: query}
	r.stillValid = func(base *metadata.State, rs versionRows, at *metadata.Version) bool {
		return sameWrite(at, v) && (base.Current.Seq == seq) == current && slices.Equal(at.Tags, v.Tags) &&
			(basis == nil || basis.stillDue(base, rs, seq, view.State.ID == basis.State))
	}
	if basis != nil {
		if i, _ := basis.index(seq); !r.stillValid(view.State, versionRows(view.Versions), v) || basis.Versions[i].Class != v.Class {
			return false, 0, nil
		}
	}
	if err = r.run(ctx); err == nil && !r.referenced {
		err = r.changeClass(ctx)
	}
	if errs.Is(err, errs.Conflict) {
		return false, r.size, nil
	}
	return err == nil, r.size, err
}

// changeClass changes the class of a version whose data already has the new class's profile.
func (r *recoding) changeClass(ctx context.Context) error {
	_, err := r.s.update(ctx, r.op, r.loc, r.loc.objectAddress(), metadata.Operation{Query: r.query},
		r.s.withEvent(ctx, r.loc, eventOfChange, scopeChanged, func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
			at, err := r.checkUnchanged(base, rs, round)
			if err != nil {
				return nil, err
			}
			next := *at
			next.Class = r.v.Class
			return replaceInPlace(base, &next), nil
		}))
	return err
}
