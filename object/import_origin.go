package object

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Origin holds the attributes that an imported version keeps from its source store, and its
// position among the versions of its key. Ordinary clients must not be able to set it. An import
// sends no event. See docs/internals/decisions/0027-version-identity.md.
type Origin struct {
	// VersionID is the version's ID in the source, or NullVersion. It is opaque. The caller must not
	// import an ID that the key already has. In an unversioned bucket, it must be NullVersion.
	VersionID string
	// ModTime is the modification time that clients see. It does not affect the order of versions.
	ModTime time.Time
	// ETag is opaque: conditions compare it, but it counts as an MD5 only if it equals the one that
	// the write computes. If empty, it is computed from the data.
	ETag string
	// Lock is stored as it is, even if it has expired. The default retention does not apply.
	Lock Lock
	// Older and Newer are the IDs of the stored versions directly below and above the new one. Older
	// is empty if the new version becomes the oldest, and Newer if it becomes the current version.
	// If the two are not adjacent at the commit, the write fails with ErrNeighborsChanged, so a
	// repeated attempt cannot create a duplicate. They are ignored in an unversioned bucket.
	Older, Newer string
	// Replica is set for a version that another Ostraka site replicates to this one. It then gives
	// the position, and Older and Newer are ignored. Unlike an import, such a write sends events and
	// gets the bucket's default retention if it has no active retention of its own. It fails with
	// ErrReplicaExists if the key has the version; use Replicator.Update then.
	Replica *Replica
	// Replicates, if set, selects the replication rules that mark the new version, among those that
	// match it. It must not block.
	Replicates func(*bucket.ReplicationRule) bool
}

const (
	maxOriginETag = 128
	// importGap is the distance in sequence numbers between versions that are imported in order. It
	// leaves room for versions that arrive later.
	importGap = 1 << 32
	// insertGap is the greatest distance between such a late version and the version below it.
	insertGap = 1 << 16
	// minTimedSeq is below every sequence number that nextSeq takes from a clock (it corresponds to
	// 1988), and above those of 134 million imported versions.
	minTimedSeq = 1 << 59
)

// isImportedNull reports whether v is an imported null version. It has no foreign ID, and is
// recognized by its sequence number.
func isImportedNull(v *metadata.Version) bool {
	return v.ID == (metadata.VersionID{}) && v.Seq > importGap && v.Seq < minTimedSeq
}

// hasImportedTime reports whether v has the modification time that another store listed. A null
// version that overwrote an imported one rarely has whole milliseconds; such a false match only shows
// a more precise time.
func hasImportedTime(v *metadata.Version) bool {
	return v.ForeignID != "" || isImportedNull(v) && v.ModTime%int64(time.Millisecond) == 0
}

// check rejects values that a record cannot store. It runs before the body is read.
func (g *Origin) check(ctx context.Context, s *Store, op string, loc *keyLocation) error {
	if err := checkNotWarehouse(op, loc.bucket); err != nil {
		return err
	}
	switch {
	case !validForeignID(g.VersionID), g.VersionID != NullVersion && loc.bucket.Versioning == Unversioned:
		return fail(op, &Failure{Reason: ErrInvalidVersionID, Bucket: loc.bucket.Name, Key: string(loc.key), VersionID: g.VersionID})
	case len(g.ETag) > maxOriginETag || strings.ContainsFunc(g.ETag, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '"' }):
		return errs.E("object."+op, errs.Invalid, "the imported version's original ETag is invalid")
	case !g.ModTime.After(time.Unix(0, 0)) || g.ModTime.Year() > 2200:
		return errs.E("object."+op, errs.Invalid, "the version's original modification time is out of range")
	case g.Replica != nil && !g.Replica.valid():
		return errs.E("object."+op, errs.Invalid,
			"the replica has an invalid sequence number or origin, or an invalid change timestamp for its tags, retention or legal hold")
	case g.Replica != nil && loc.bucket.Versioning != Enabled:
		return errs.E("object."+op, errs.Invalid, "replication requires versioning to be enabled on the destination bucket")
	case g.Lock.IsSet() && loc.bucket.Versioning != Enabled:
		return errs.E("object."+op, errs.Invalid, "a locked version can only be imported into a bucket with versioning enabled")
	}
	if err := s.checkNotBehind(ctx, op); err != nil {
		return err
	}
	return g.checkTimes(ctx, s, op, loc)
}

// describe copies the original attributes to v, and registers its retention with the lock clock.
func (g *Origin) describe(ctx context.Context, s *Store, op string, loc *keyLocation, v *metadata.Version) error {
	v.ModTime = g.ModTime.UnixNano()
	if g.ETag != "" && g.ETag != v.ETag {
		v.ETag = g.ETag
		v.ETagIsMD5 = false
	}
	if g.VersionID != NullVersion {
		v.ForeignID = g.VersionID
	}
	v.RetainMode, v.RetainUntil, v.LegalHold, v.HoldOff = g.Lock.RetainMode, lockSeconds(g.Lock.RetainUntil), g.Lock.LegalHold, g.Lock.HoldOff
	if g.Replica == nil && loc.bucket.Config.UndoWindow().IsEnabled() {
		// A rewind must be able to ignore the source's time, which an attacker may have chosen.
		v.Replication = (&ReplicationState{Arrived: s.now()}).encode()
	}
	if g.Replica != nil && v.IsLive() {
		if s.evadesDefaultRetention(&loc.bucket, &g.Lock) {
			v.RetainMode, v.RetainUntil = 0, 0
		}
		return s.retain(ctx, op, loc, v)
	}
	if v.RetainUntil == 0 {
		return nil
	}
	return errs.Wrap("object."+op, s.c.Locks.Cover(ctx, time.Unix(v.RetainUntil, 0)))
}

// insertion is the position at which an imported version is to be stored.
type insertion struct {
	op    string
	loc   *keyLocation
	older string            // Origin.Older
	newer *metadata.Version // nil if the version becomes current
	query metadata.Query    // selects both neighbors
	salt  [8]byte

	replica *Replica  // if set, replaces older and newer
	id      string    // the replica's version ID
	arrived time.Time // when the replica was received
}

// locate finds the version above the imported one.
func (g *Origin) locate(ctx context.Context, s *Store, op string, loc *keyLocation) (*insertion, error) {
	in := &insertion{op: op, loc: loc, older: g.Older, salt: newSalt()}
	loc.replicates = g.Replicates
	if g.Replica != nil {
		loc.unmarked = true // applyReplica marks the replica.
		return in, in.locateReplica(ctx, s, g)
	}
	if g.Newer == "" || loc.bucket.Versioning == Unversioned {
		return in, nil
	}
	var err error
	in.newer, _, err = s.resolveVersion(ctx, op, loc, g.Newer, metadata.ReadOptions{Unannotated: true})
	switch {
	case err != nil && !errs.Is(err, errs.Invalid):
		return nil, err
	case in.newer == nil:
		return nil, in.conflict()
	}
	in.query = metadata.Query{Seqs: []uint64{in.newer.Seq}, Below: in.newer.Seq}
	return in, nil
}

func (in *insertion) conflict() error {
	return fail(in.op, &Failure{Reason: ErrNeighborsChanged, Bucket: in.loc.bucket.Name, Key: string(in.loc.key)})
}

// apply returns the change that stores v between its neighbors. It sets v's Seq and ID.
func (in *insertion) apply(base *metadata.State, r versionRows, v *metadata.Version, round *roundState) (*metadata.Change, error) {
	if in.replica != nil {
		return in.applyReplica(base, r, v, round)
	}
	if in.loc.bucket.Versioning == Unversioned {
		modified := v.ModTime
		c, err := pushVersion(base, r, v, Unversioned, in.salt, time.Time{}, round)
		if err == nil {
			v.ModTime, v.Seq = modified, v.Seq+importGap
			c.NextSeq, c.NullSeq = v.Seq+1, v.Seq
		}
		return c, err
	}
	c := emptyChange(base)
	older := c.Current
	if in.newer != nil {
		if at := atSeq(base, r, in.newer.Seq); at == nil || at.ID != in.newer.ID {
			return nil, in.conflict()
		}
		older = r.below(in.newer.Seq)
	}
	floor, olderID := uint64(0), ""
	if older != nil {
		floor, olderID = older.Seq, versionIDOf(older)
	}
	if olderID != in.older || v.ForeignID == "" && c.NullSeq != 0 {
		return nil, in.conflict()
	}
	if in.newer == nil {
		v.Seq = c.NextSeq + importGap
	} else if v.Seq = floor + min((in.newer.Seq-floor)/2, insertGap); v.Seq == floor {
		return nil, errs.E("object."+in.op, errs.Precondition,
			"the version cannot be inserted at its position in the object's history; delete the newer versions and import them again")
	}
	if round.undoWindow().Strict { // The completion of an upload can be resumed long after Origin.describe.
		v.Replication = (&ReplicationState{Arrived: round.windows.s.now()}).encode()
	}
	return in.insert(c, v, round)
}

// insert adds v, whose Seq is set, to the empty change c.
func (in *insertion) insert(c *metadata.Change, v *metadata.Version, round *roundState) (*metadata.Change, error) {
	c.NextSeq = max(c.NextSeq, v.Seq+1)
	if v.ForeignID != "" {
		v.ID = newVersionID(v.Seq, in.salt)
	} else if v.ID == (metadata.VersionID{}) {
		c.NullSeq = v.Seq
	}
	noncurrent := v
	if c.Current == nil || c.Current.Seq < v.Seq {
		// As in pushVersion, the upload of the version that becomes noncurrent must be marked
		// completed.
		if err := round.requireCompleted(c.Current); err != nil {
			return nil, err
		}
		noncurrent, c.Current = c.Current, v
	}
	if noncurrent != nil {
		c.Put = append(c.Put, *noncurrent)
		c.Older++
		if err := checkVersionCount(c.Older-1, c, v); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// withEvent adds an event to the changes of d if the version is a replica.
func (in *insertion) withEvent(ctx context.Context, s *Store, event string, d decideFunc) decideFunc {
	if in.replica == nil {
		return d
	}
	return s.withEvent(ctx, in.loc, event, scopeNew, d)
}

// importObject commits v, whose data is w, as an imported version.
func (s *Store) importObject(
	ctx context.Context, op string, loc *keyLocation, w *stagedData, v *metadata.Version, o *PutOptions,
) (Info, error) {
	in, err := o.Origin.locate(ctx, s, op, loc)
	if err == nil {
		err = o.Origin.describe(ctx, s, op, loc, v)
	}
	if err != nil {
		w.abort()
		return Info{}, err
	}
	w.query = in.query
	done, err := w.commit(ctx, op, loc, in.withEvent(ctx, s, createdBy(op), func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if err := checkWrite(op, loc, &o.If, base); err != nil {
			return nil, err
		}
		next := *v
		return in.apply(base, r, &next, round)
	}))
	if err != nil {
		return Info{}, err
	}
	return infoOf(loc.bucket, string(loc.key), v, done.change.Current.Data == w.data), nil
}

// importMarker stores an imported delete marker.
func (s *Store) importMarker(ctx context.Context, op string, loc *keyLocation, o *DeleteOptions) (DeleteResult, error) {
	g := o.Origin
	if o.VersionID != nil || loc.bucket.Versioning == Unversioned || g.ETag != "" || g.Lock.IsSet() {
		return DeleteResult{}, errs.E("object."+op, errs.Invalid, "an imported delete marker requires a versioned bucket and cannot have an ETag or lock settings")
	}
	marker := metadata.Version{Kind: metadata.VersionDeleteMarker, Owner: o.Owner}
	if err := cmp.Or(g.check(ctx, s, op, loc), g.describe(ctx, s, op, loc, &marker)); err != nil {
		return DeleteResult{}, err
	}
	in, err := g.locate(ctx, s, op, loc)
	if err != nil {
		return DeleteResult{}, err
	}
	end, exceeded := s.admitMarker(ctx, loc, o)
	_, err = s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{Query: in.query, Grows: true},
		in.withEvent(ctx, s, "ObjectRemoved:DeleteMarkerCreated", func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
			next := marker
			c, err := in.apply(base, r, &next, round)
			if err != nil {
				return nil, err
			}
			deletesObject := currentOf(base).IsLive() && !c.Current.IsLive()
			if exceeded != nil && !deletesObject { // A success would tell the sender that the marker is stored.
				return nil, fail(op, exceeded)
			}
			return c, nil
		}))
	end(err == nil)
	return DeleteResult{Versioning: loc.bucket.Versioning, DeleteMarker: true, VersionID: g.VersionID}, err
}
