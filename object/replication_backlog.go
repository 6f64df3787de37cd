package object

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Replicator gives the sender of replication access to the marks in object records.
type Replicator struct {
	s     *Store
	since time.Time // see Backdated
}

// NewReplicator returns the Replicator of s.
func NewReplicator(s *Store) Replicator { return Replicator{s: s} }

// Backdated returns a Replicator whose Mark and Resync count their marks as pending since the given time.
func (r Replicator) Backdated(since time.Time) Replicator { return Replicator{s: r.s, since: since} }

// Buckets returns the buckets that have replication rules.
func (r Replicator) Buckets() (list []Bucket) {
	for _, b := range r.s.control.Buckets() {
		if !b.Deleting && b.Config.Replication() != nil {
			list = append(list, b)
		}
	}
	return list
}

// Paused returns the reason why the replication of a bucket is paused, or "".
func (r Replicator) Paused(id uint64) string {
	b, _ := r.s.control.BucketByID(id)
	return b.Config.Paused()
}

// Refresh loads the latest buckets and layout from the control plane.
func (r Replicator) Refresh(ctx context.Context) error {
	return errs.Wrap("object.Refresh", r.s.control.Refresh(ctx))
}

// Fence makes the drives reject writes from processes that have an older epoch of b, and therefore
// possibly older replication rules.
func (r Replicator) Fence(ctx context.Context, b Bucket) error { return r.s.fence(ctx, b) }

// Keys returns a page of the keys that have any version, including all writes that passed the fence
// of b. Call Fence first.
func (r Replicator) Keys(ctx context.Context, b Bucket, after string) (keys []string, more bool, err error) {
	o := metadata.ScanOptions{Kind: metadata.KindObject, After: bytesOrNil(after), Limit: MaxListKeys, Fenced: true}
	page, err := r.s.scan(ctx, "Keys", &b, o, true)
	for i := range page.Items {
		keys = append(keys, string(page.Items[i].Address.Key))
	}
	return slices.Compact(keys), page.Truncated, err
}

// KeyBacklog lists what must still be replicated for one key.
type KeyBacklog struct {
	// Bucket is the zero value if the bucket was deleted. Its marks should then be dropped.
	Bucket Bucket
	// State is the ballot of the state that was read. Every change that was acknowledged before the
	// read has been delivered to a destination once no pending mark for it has First <= State.
	State metadata.Ballot
	// Deletion holds the pending marks for a deletion in an unversioned bucket. It precedes Versions.
	Deletion []Mark
	// Checks holds the unfinished checks of the key's copies.
	Checks []Check
	// Withheld lists the destinations to which the key's deletion was not sent, because its data was lost.
	Withheld []string
	// Versions holds the oldest versions that have a pending mark, oldest first.
	Versions []MarkedVersion
	// Totals summarizes all pending marks by destination, including those beyond Versions.
	// It omits the marks that Lost counts.
	Totals map[string]BacklogTotal
	// Lost counts, by destination, the versions for which MarkedVersion.IsLost is true.
	Lost map[string]int64

	copies []CopyState
}

// MarkedVersion is a version together with its replication state.
type MarkedVersion struct {
	Info
	Seq   uint64
	State ReplicationState
	// WrittenOff means that the operator has accepted the loss of the version's data.
	WrittenOff bool
}

func newMarkedVersion(loc *keyLocation, v *metadata.Version, isLatest bool, s ReplicationState) MarkedVersion {
	return MarkedVersion{
		Info:       infoOf(loc.bucket, string(loc.key), v, isLatest),
		Seq:        v.Seq,
		State:      s,
		WrittenOff: isDataWrittenOff(v),
	}
}

// IsLost reports whether v was written off, and could not be sent to a destination. Its mark stays
// pending, so that a repair can release it, but does not hold back the watermark. v may be nil.
func (v *MarkedVersion) IsLost(destination string) bool {
	return v != nil && v.WrittenOff && v.State.Mark(destination).hasFailedToSendData()
}

// BacklogTotal summarizes the pending marks of one key for one destination.
type BacklogTotal struct {
	Count, Failed, Bytes int64
	Relayed, Missing     int64 // the marks that have these flags
	MissingChanged       int64 // the missing marks that are not relayed
	Oldest               Mark  // the mark with the lowest First
}

// countVersion adds the pending marks of v to Totals or Lost.
func (k *KeyBacklog) countVersion(v *MarkedVersion) {
	for i, m := range v.State.Marks {
		if !v.IsLost(m.Destination) {
			k.count(v.State.Marks[i:i+1], v.Size)
			continue
		}
		if k.Lost == nil {
			k.Lost = map[string]int64{}
		}
		k.Lost[m.Destination]++
	}
}

func (k *KeyBacklog) count(marks []Mark, size int64) {
	for _, m := range marks {
		if !m.Pending() {
			continue
		}
		t := k.Totals[m.Destination]
		if t.Count == 0 || m.First.Less(t.Oldest.First) {
			t.Oldest = m
		}
		if t.Count, t.Bytes = t.Count+1, t.Bytes+size; m.Failure != "" {
			t.Failed++
		}
		if m.Relayed {
			t.Relayed++
		}
		if m.Missing {
			t.Missing++
		}
		if m.Missing && !m.Relayed {
			t.MissingChanged++
		}
		k.Totals[m.Destination] = t
	}
}

// locate locates a record, even if its bucket was deleted.
func (r Replicator) locate(ctx context.Context, op string, a metadata.Address) (loc *keyLocation, exists bool, err error) {
	if loc, err = r.s.locateByBucketID(ctx, op, a.Bucket, a.Key); err == nil && loc == nil {
		loc, err = r.s.locateInDeletedBucket(op, a)
	} else {
		exists = true
	}
	if err == nil {
		loc.unmarked = true
	}
	return loc, exists, err
}

// Backlog reads the pending marks of a key from a quorum. It returns up to limit of the versions for
// which want returns true. want may be nil.
func (r Replicator) Backlog(ctx context.Context, a metadata.Address, limit int, want func(*MarkedVersion) bool) (KeyBacklog, error) {
	const op = "Backlog"
	loc, exists, err := r.locate(ctx, op, a)
	if err != nil {
		return KeyBacklog{}, err
	}
	for attempt := range maxAttempts {
		view, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true})
		if err != nil {
			return KeyBacklog{}, err
		}
		k := KeyBacklog{Totals: map[string]BacklogTotal{}}
		if exists {
			k.Bucket = loc.bucket
		}
		st := view.State
		if st == nil {
			return k, nil
		}
		k.State = st.ID
		deletion, err := parseReplication(st.Backlog.Deletion)
		if err != nil {
			return k, errs.Wrap("object."+op, err)
		}
		k.Deletion = slices.DeleteFunc(deletion.Marks, func(m Mark) bool { return !m.Pending() })
		k.Checks, k.Withheld = deletion.Checks, deletion.withheld
		k.copies = deletion.copies
		for i := range k.Checks {
			k.count([]Mark{k.Checks[i].promotion()}, 0)
		}
		if k.count(k.Deletion, 0); st.Current == nil || st.Backlog.Pending == 0 {
			return k, nil
		}
		// The count of pending versions ends the first attempt early, which is exact only if the
		// record does not change. Later attempts read all versions.
		var found uint64
		paged, err := r.eachVersion(ctx, loc, st, func(v *metadata.Version) (bool, error) {
			s, err := parseReplication(v.Replication)
			if err != nil || !s.pending() {
				return true, err
			}
			found++
			m := newMarkedVersion(loc, v, v == st.Current, s)
			k.countVersion(&m)
			if want == nil || want(&m) {
				if k.Versions = append(k.Versions, m); len(k.Versions) > limit {
					k.Versions = k.Versions[1:]
				}
			}
			return attempt > 0 || found < st.Backlog.Pending, nil
		})
		slices.Reverse(k.Versions)
		switch {
		case err != nil && r.s.isStaleLocation(loc, err):
			continue
		case err != nil:
			return k, errs.Wrap("object."+op, err)
		case paged && attempt == 0:
			again, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true})
			if err != nil {
				return k, err
			}
			if again.State == nil || again.State.ID != st.ID {
				continue
			}
		}
		if found < st.Backlog.Pending {
			err = r.recount(ctx, op, loc, st.ID, found)
		}
		return k, err
	}
	return KeyBacklog{}, errs.E("object."+op, errs.Busy, "the layout changed during every attempt to read the versions")
}

// Newest examines the versions of a key from the current one down to the sequence number oldest. It
// returns the newest version that has a mark for the destination, or nil, and the sequence number of the
// newest version that has been delivered there, or 0.
func (r Replicator) Newest(
	ctx context.Context, a metadata.Address, destination string, oldest uint64,
) (marked *MarkedVersion, delivered uint64, err error) {
	const op = "Newest"
	loc, _, err := r.locate(ctx, op, a)
	if err != nil {
		return nil, 0, err
	}
	view, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true})
	if err != nil || currentOf(view.State) == nil {
		return nil, 0, err
	}
	_, err = r.eachVersion(ctx, loc, view.State, func(v *metadata.Version) (bool, error) {
		s, err := parseReplication(v.Replication)
		mark := s.Mark(destination)
		if mark != nil && mark.Relayed {
			if rule := selectingRule(loc, destination, v); rule == nil || rule.Replicas != bucket.ForwardReplicas {
				mark = nil // The version will not be sent.
			}
		}
		if mark != nil && marked == nil {
			marked = new(newMarkedVersion(loc, v, v == view.State.Current, s))
		}
		if mark != nil && mark.Delivered {
			delivered = v.Seq
		}
		return delivered == 0 && v.Seq > oldest, err
	})
	return marked, delivered, errs.Wrap("object."+op, err)
}

// eachVersion calls f for the versions of st, newest first, until it returns false. paged reports
// whether version rows were read, which may belong to a later state.
func (r Replicator) eachVersion(
	ctx context.Context, loc *keyLocation, st *metadata.State, f func(*metadata.Version) (bool, error),
) (paged bool, err error) {
	if more, err := f(st.Current); !more || err != nil || st.Older == 0 {
		return false, err
	}
	return true, r.s.eachOlder(ctx, loc, st, f)
}

// recount corrects a count of pending versions that is too high, if the record is still in the state
// in which they were counted.
func (r Replicator) recount(ctx context.Context, op string, loc *keyLocation, state metadata.Ballot, pending uint64) error {
	loc.recounted = true
	apply := func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		if base == nil || base.ID != state {
			return nil, noChange{}
		}
		c, backlog := emptyChange(base), base.Backlog
		backlog.Pending, c.Backlog = pending, &backlog
		return c, nil
	}
	_, err := r.s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{}, apply)
	return err
}
