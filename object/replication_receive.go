package object

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file stores the versions that another Ostraka site replicates to this one. See
// docs/internals/decisions/0027-version-identity.md.

// Replica holds the part of an Origin that only replication sets.
type Replica struct {
	Seq    uint64 // the version's sequence number at the source, which gives its position
	Stamps Stamps
	Via    []string // see ReplicationState.Via
}

const (
	// MaxReplicaHops limits Replica.Via.
	MaxReplicaHops    = 32
	maxBucketIdentity = 64 // bytes
)

// maxReplicaNumber limits received sequence numbers and stamps, so that later ones cannot overflow.
const maxReplicaNumber = 1 << 63

func (r *Replica) valid() bool {
	return r.Seq != 0 && max(r.Seq, r.Stamps.Tags, r.Stamps.Retention, r.Stamps.Hold) < maxReplicaNumber &&
		len(r.Via) <= MaxReplicaHops && !slices.ContainsFunc(r.Via, func(id string) bool { return id == "" || len(id) > maxBucketIdentity })
}

// evadesDefaultRetention reports whether b has a default retention, and l has a retention that has
// already expired by either clock.
func (s *Store) evadesDefaultRetention(b *Bucket, l *Lock) bool {
	until := lockSeconds(l.RetainUntil)
	return b.Config.Retention().Mode != 0 && until != 0 && until <= max(s.now().Unix(), s.c.Locks.Now().Unix())
}

// locateReplica prepares in for a replica. It fails with ErrReplicaExists if the key already has the
// version.
func (in *insertion) locateReplica(ctx context.Context, s *Store, g *Origin) error {
	seq := g.Replica.Seq
	in.replica, in.id, in.arrived = g.Replica, g.VersionID, s.now()
	in.query.Seqs = []uint64{seq, seq + 1}
	if seq > 1 {
		in.query.Seqs = append(in.query.Seqs, seq-1)
	}
	if id, native := parseVersionID(g.VersionID); native && seqOf(id) == seq {
		return nil // The version can only be in the rows that the commit reads.
	}
	v, _, err := s.resolveVersion(ctx, in.op, in.loc, g.VersionID, metadata.ReadOptions{Unannotated: true})
	switch {
	case err != nil && !errs.Is(err, errs.Invalid):
		return err
	case v == nil:
		return nil
	case g.VersionID == NullVersion && (v.ModTime != g.ModTime.UnixNano() || v.ETag != g.ETag):
		return in.occupied()
	}
	return in.exists()
}

func (in *insertion) exists() error {
	return fail(in.op, &Failure{Reason: ErrReplicaExists, Bucket: in.loc.bucket.Name, Key: string(in.loc.key), VersionID: in.id})
}

func (in *insertion) occupied() error {
	return fail(in.op, &Failure{Reason: ErrReplicaConflict, Bucket: in.loc.bucket.Name, Key: string(in.loc.key), VersionID: in.id})
}

// applyReplica returns the change that stores v at its source's sequence number. If another version
// has that number, v is stored next to it. Both sites then order the two by ID.
func (in *insertion) applyReplica(base *metadata.State, r versionRows, v *metadata.Version, round *roundState) (*metadata.Change, error) {
	if round.slowClock != nil {
		return nil, round.slowClock
	}
	for _, seq := range in.query.Seqs {
		if at := atSeq(base, r, seq); at != nil && versionIDOf(at) == in.id {
			return nil, in.exists()
		}
	}
	c := emptyChange(base)
	v.Seq = in.replica.Seq
	if at := atSeq(base, r, v.Seq); at != nil && in.id < versionIDOf(at) {
		v.Seq--
	} else if at != nil {
		v.Seq++
	}
	if v.Seq == 0 || atSeq(base, r, v.Seq) != nil || in.id == NullVersion && c.NullSeq != 0 {
		return nil, in.occupied()
	}
	if id, native := parseVersionID(in.id); native && seqOf(id) == v.Seq {
		v.ID, v.ForeignID = id, ""
	}
	s := ReplicationState{Replica: true, Arrived: round.arrivalTime(in.arrived), Via: in.replica.Via, Stamps: in.replica.Stamps}
	(&marking{loc: in.loc, ballot: round.ballot, now: in.arrived, rules: in.loc.bucket.Config.Replication()}).arrived(&s, v)
	v.Replication = s.encode()
	return in.insert(c, v, round)
}

// ReplicaUpdate holds the mutable attributes of a version at another site.
type ReplicaUpdate struct {
	Tags   []metadata.Field
	Lock   Lock
	Stamps Stamps
	// ReleaseDenied, if set, fails an update that would remove a legal hold. BypassDenied does the same
	// for an update that would shorten or remove an active GOVERNANCE retention.
	ReleaseDenied, BypassDenied error
}

// Update merges the attributes from another site into a version. Each attribute keeps the value with
// the later stamp, or the greater value if the stamps are equal. An active COMPLIANCE retention is
// never weakened: it takes a newer stamp instead and is marked, so that the sites converge on it. In
// a bucket with a default retention, an expired retention does not replace an active one.
func (r Replicator) Update(ctx context.Context, b Bucket, key, versionID string, u ReplicaUpdate) (Info, error) {
	const op = "UpdateReplica"
	if !(&Replica{Seq: 1, Stamps: u.Stamps}).valid() {
		return Info{}, errs.E("object."+op, errs.Invalid, "the replica has an invalid change timestamp for its tags, retention or legal hold")
	}
	if err := r.s.checkNotBehind(ctx, op); err != nil {
		return Info{}, err
	}
	loc, err := r.s.locate(ctx, op, b, key, true)
	if err != nil {
		return Info{}, err
	}
	loc.unmarked = true
	v, _, err := r.s.lookup(ctx, op, loc, &versionID, false)
	if err != nil {
		return Info{}, err
	}
	stored := func() (replicaTimes, error) { return timesOf(0, stampsOf(v), time.Time{}), nil }
	if err := r.s.checkReplicaTimes(op, loc, versionID, timesOf(0, u.Stamps, time.Time{}), stored); err != nil {
		return Info{}, err
	}
	if !u.Lock.RetainUntil.IsZero() {
		if err := r.s.c.Locks.Cover(ctx, u.Lock.RetainUntil); err != nil {
			return Info{}, errs.Wrap("object."+op, err)
		}
	}
	selector := versionSelector{versionID: &versionID, id: v.ID}
	now := r.s.now()
	expired := r.s.evadesDefaultRetention(&loc.bucket, &u.Lock)
	d, result := withResult(func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, Info, error) {
		at, err := selector.resolve(op, loc, base, rs, round)
		if err != nil {
			return nil, Info{}, err
		}
		next := *at
		m := marking{loc: loc, ballot: round.ballot, now: now, rules: loc.bucket.Config.Replication()}
		changed, err := u.mergeInto(&next, &m, round.locks.Now().Unix(), expired)
		info := infoOf(loc.bucket, key, &next, base.Current.Seq == next.Seq)
		if err != nil || !changed {
			return nil, info, cmp.Or[error](err, noChange{})
		}
		return replaceInPlace(base, &next), info, nil
	})
	o := metadata.Operation{Query: metadata.Query{Seqs: []uint64{v.Seq}}}
	done, err := r.s.update(ctx, op, loc, loc.objectAddress(), o, r.s.withEvent(ctx, loc, eventOfChange, scopeChanged, d))
	return result(done, err), err
}

// mergeInto merges u into v. lockTime is the time by which retentions expire, in Unix seconds. If
// expired is true, the retention of u replaces an active one only if it is longer.
func (u *ReplicaUpdate) mergeInto(v *metadata.Version, m *marking, lockTime int64, expired bool) (changed bool, err error) {
	s, err := parseReplication(v.Replication)
	if err != nil {
		return false, err
	}
	// take reports whether the received value wins. order compares it with the stored value.
	take := func(own *uint64, received uint64, order int) bool {
		if cmp.Or(cmp.Compare(received, *own), order) <= 0 {
			return false
		}
		*own, changed = received, true
		return true
	}
	byText := func(a, b metadata.Field) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Value, b.Value))
	}
	if take(&s.Stamps.Tags, u.Stamps.Tags, slices.CompareFunc(u.Tags, v.Tags, byText)) {
		v.Tags = u.Tags
	}
	if take(&s.Stamps.Hold, u.Stamps.Hold, holdRank(u.Lock.LegalHold, u.Lock.HoldOff)-holdRank(v.LegalHold, v.HoldOff)) {
		if v.LegalHold && !u.Lock.LegalHold && u.ReleaseDenied != nil {
			return false, u.ReleaseDenied
		}
		v.LegalHold, v.HoldOff = u.Lock.LegalHold, u.Lock.HoldOff
	}
	until, mode := lockSeconds(u.Lock.RetainUntil), u.Lock.RetainMode
	if take(&s.Stamps.Retention, u.Stamps.Retention, cmp.Or(cmp.Compare(mode, v.RetainMode), cmp.Compare(until, v.RetainUntil))) {
		switch active := v.RetainUntil > lockTime; {
		case active && v.RetainMode == bucket.Compliance && (mode != bucket.Compliance || until < v.RetainUntil):
			s.Stamps.Retention = m.stamp(s.Stamps.Retention)
			m.modified(&s, v)
		case active && expired && until <= v.RetainUntil:
		case active && until < v.RetainUntil && u.BypassDenied != nil:
			return false, u.BypassDenied
		default:
			v.RetainUntil, v.RetainMode = until, mode
		}
	}
	if changed {
		m.merged(&s, v)
	}
	v.Replication = s.encode()
	return changed, nil
}

func holdRank(on, off bool) int {
	switch {
	case on:
		return 2
	case off:
		return 1
	}
	return 0
}
