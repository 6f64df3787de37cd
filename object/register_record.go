package object

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file computes the changes that requests make to a record. The functions do no I/O, and read
// clocks only through the round. They are called from decide callbacks, which an update may run
// several times, on different base states.
//
// A record's state contains the current version. Each noncurrent version is a separate row, and a
// round sees only the rows that it has requested. Versions are ordered by sequence number. The null
// version is the one that was written while versioning was not enabled; a key has at most one.

// versionRows holds the version rows that were read with a record.
type versionRows []metadata.Version

// bySeq returns the row with the given sequence number, or nil.
func (r versionRows) bySeq(seq uint64) *metadata.Version {
	for i := range r {
		if r[i].Seq == seq {
			return &r[i]
		}
	}
	return nil
}

// below returns the newest row with a sequence number below seq.
func (r versionRows) below(seq uint64) *metadata.Version {
	var best *metadata.Version
	for i := range r {
		if r[i].Seq < seq && (best == nil || r[i].Seq > best.Seq) {
			best = &r[i]
		}
	}
	return best
}

// findVersion returns the version with the given ID, which is either current or in r. If the
// required row is not in r, missingSeq is its sequence number. Otherwise it is 0.
func findVersion(st *metadata.State, r versionRows, id metadata.VersionID) (v *metadata.Version, missingSeq uint64) {
	if st == nil || st.Current == nil {
		return nil, 0
	}
	if st.Current.ID == id {
		return st.Current, 0
	}

	seq := st.NullSeq
	if id != (metadata.VersionID{}) {
		seq = seqOf(id)
	}
	if seq == 0 || seq >= st.Current.Seq {
		return nil, 0
	}

	v = r.bySeq(seq)
	if v == nil {
		return nil, seq
	}
	if v.ID != id {
		return nil, 0
	}
	return v, 0
}

// emptyChange returns a no-op change, which leaves base as it is. Callers use it as the starting
// point for their own change.
func emptyChange(base *metadata.State) *metadata.Change {
	if base == nil {
		return &metadata.Change{NextSeq: 1}
	}
	return &metadata.Change{
		Current: base.Current,
		Older:   base.Older,
		NullSeq: base.NullSeq,
		NextSeq: max(base.NextSeq, 1),
	}
}

// checkVersioningCurrent returns an error if the record has versioned entries although this process
// believes that the bucket is unversioned. That means that versioning has been enabled, which is
// irreversible, and the local state is out of date. Proceeding would discard versions that must be
// kept.
func checkVersioningCurrent(base *metadata.State, state Versioning) error {
	current := currentOf(base)
	hasVersions := current != nil && (base.Older > 0 || current.ID != (metadata.VersionID{}))
	if state == Unversioned && hasVersions {
		return errs.E("object", errs.Unavailable, "versioning was enabled on the bucket, but this node has not received the change yet")
	}
	return nil
}

// nextSeq returns the sequence number for a version that is written at a time (see
// metadata.SeqTime). It is at least next, so the order within this store does not depend on clocks.
// It is also at least the time in nanoseconds, so numbers do not restart after a tombstone is
// dropped, and concurrent writes at two sites are ordered by time. The random part keeps two sites
// from choosing the same number.
func nextSeq(next uint64, at time.Time, salt [8]byte) uint64 {
	random := uint64(binary.BigEndian.Uint16(salt[:]))
	micros := uint64(max(at.UnixMicro(), 0))
	timed := micros*1000 + random%1000
	inRange := micros < maxReplicaNumber/1000-1
	if inRange && timed >= next {
		return timed
	}
	return next + random
}

// pushVersion returns a change that makes v the current version, following the rules of the
// bucket's versioning state. It sets v's ID, Seq and ModTime (see nextModTime).
func pushVersion(
	base *metadata.State, r versionRows, v *metadata.Version, state Versioning, salt [8]byte, now time.Time, round *roundState,
) (*metadata.Change, error) {
	if err := cmp.Or(checkVersioningCurrent(base, state), round.slowClock); err != nil {
		return nil, err
	}
	c := emptyChange(base)
	olderBefore := c.Older
	previous := c.Current
	replacesPrevious := state != Enabled && previous != nil && c.NullSeq == previous.Seq

	v.Seq = c.NextSeq
	if state == Enabled {
		v.Seq = nextSeq(c.NextSeq, metadata.SeqTime(round.ballot, now), salt)
	}
	c.NextSeq = v.Seq + 1
	now = round.arrivalTime(now)
	modTime, err := nextModTime(base, r, replacesPrevious, now, round)
	if err != nil {
		return nil, err
	}
	v.ModTime = modTime
	round.stampArrival(v, previous, now)

	if state == Enabled {
		v.ID = newVersionID(v.Seq, salt)
	} else {
		// Without versioning, v becomes the null version and replaces the existing one.
		v.ID = metadata.VersionID{}
		if replacesPrevious {
			c.Dead, err = round.releaseData(previous)
		} else if c.NullSeq != 0 {
			err = dropNoncurrentNull(c, r, round)
		}
		if err != nil {
			return nil, err
		}
		c.NullSeq = v.Seq
	}

	if previous != nil && !replacesPrevious {
		// The previous version becomes noncurrent. Its upload must be marked completed first,
		// because a retried completion looks only at the current version.
		if err := round.requireCompleted(previous); err != nil {
			return nil, err
		}
		c.Put = append(c.Put, *previous)
		c.Older++
	}
	c.Current = v
	if err := checkVersionCount(olderBefore, c, v); err != nil {
		return nil, err
	}
	return c, nil
}

// checkVersionCount rejects a change that adds the version v to a key whose history a repair or a move
// could then not copy. The last place is reserved for a delete marker, so that the object can be deleted.
func checkVersionCount(olderBefore uint64, c *metadata.Change, v *metadata.Version) error {
	limit := uint64(record.MaxVersions)
	if v.Kind != metadata.VersionDeleteMarker {
		limit--
	}
	if c.Older > olderBefore && c.Older > limit {
		return fail("addVersion", &Failure{Reason: ErrTooManyVersions})
	}
	return nil
}

// dropNoncurrentNull extends c so that it removes the null version, which must be noncurrent.
func dropNoncurrentNull(c *metadata.Change, r versionRows, round *roundState) error {
	row := r.bySeq(c.NullSeq)
	if row == nil {
		return &needRow{c.NullSeq}
	}
	dead, err := round.releaseData(row)
	if err != nil {
		return err
	}
	c.Dead = dead
	c.Drop = append(c.Drop, row.Seq)
	c.Older--
	return nil
}

// deleteCurrent implements a DELETE without a version ID. It removes the object in an unversioned
// bucket, and adds a delete marker otherwise. It returns noChange{} if an unversioned key does not
// exist.
func deleteCurrent(
	base *metadata.State, r versionRows, marker *metadata.Version, state Versioning, salt [8]byte, now time.Time, round *roundState,
) (*metadata.Change, error) {
	if state != Unversioned {
		return pushVersion(base, r, marker, state, salt, now, round)
	}
	if base == nil || base.Current == nil {
		return nil, noChange{}
	}
	if err := checkVersioningCurrent(base, state); err != nil {
		return nil, err
	}
	return removeVersion(base, r, base.Current, round)
}

// removeVersion permanently removes v, which must be base's current version or in r.
func removeVersion(base *metadata.State, r versionRows, v *metadata.Version, round *roundState) (*metadata.Change, error) {
	dead, err := round.releaseData(v)
	if err == nil && !v.IsLive() && round.undoWindow().Strict {
		err = round.checkMarker(base, r, v, v.Seq)
	}
	if err != nil {
		return nil, err
	}
	c := emptyChange(base)
	c.Dead = dead
	if v.Seq == c.NullSeq {
		c.NullSeq = 0
	}
	if v.Seq != c.Current.Seq {
		c.Drop = append(c.Drop, v.Seq)
		c.Older--
		return c, nil
	}

	// The newest noncurrent version, if there is one, becomes current.
	c.Current = nil
	if c.Older > 0 {
		if round.hasSearched && round.query.Below < v.Seq {
			return nil, needNewestRow{}
		}
		next := r.below(v.Seq)
		if round.hasSearched && next.IsLive() && !slices.Contains(round.requestedRows, next.Seq) {
			return nil, &needRow{next.Seq} // The rows of a page are incomplete.
		}
		if next == nil {
			return nil, fmt.Errorf("internal error: the object should have %d older versions, but none was found", c.Older)
		}
		promoted := *next
		promoted.NoncurrentSince = 0
		promoted.NoncurrentLag = 0
		c.Current = &promoted
		c.Drop = append(c.Drop, next.Seq)
		c.Older--
	}
	return c, nil
}

// replaceInPlace returns a change that replaces the version with the same sequence number.
func replaceInPlace(base *metadata.State, changed *metadata.Version) *metadata.Change {
	c := emptyChange(base)
	if c.Current.Seq == changed.Seq {
		c.Current = changed
	} else {
		c.Put = append(c.Put, *changed)
	}
	return c
}
