package replicate

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file protects the objects that clients write at a destination after a failover. A plain S3
// request replaces whatever it finds, so a change that has waited examines the destination's object
// first. If that object is another writer's, the key fails as a conflict until the operator chooses.

// failoverTime is the shortest time in which clients are assumed to move to the destination. A change
// that is sent sooner needs no additional request.
const failoverTime = 2 * time.Second

// hasFailed reports whether the last attempt to deliver a key has failed.
func (l *lane) hasFailed(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, failed := l.troubled[key]
	return failed
}

// isDestructiveBackfill reports whether a backfill may have queued the transfer, and the destination would
// not keep the object that it replaces.
func (t *Transfer) isDestructiveBackfill() bool {
	return t.latestOnly && t.Version != nil && (t.Mark.Resyncing() || t.Rule.Existing && t.Mark.IsNew())
}

// changedAt returns the time of the change. A backfill makes a version no newer, so its own time counts
// only if the destination keeps the replaced object as a noncurrent version.
func (t *Transfer) changedAt() time.Time {
	if t.isDestructiveBackfill() && t.Version.ModTime.Before(t.Mark.Since) {
		return t.Version.ModTime
	}
	return t.Mark.Since
}

// HasWaited reports whether clients may have moved to the destination since the change. An unordered
// destination must then examine its object first; see MayReplace and Conflict. Call it just before the
// write, because the transfer's earlier requests may have waited through an outage.
func (t *Transfer) HasWaited() bool {
	if t.Now == nil { // No lane has created the transfer.
		return false
	}
	// The age is negative if the clock has been set back, or if another node's clock has dated the mark.
	age := t.Now().Sub(t.changedAt())
	return t.isRetry || age.Abs() >= failoverTime || t.Copy.Conflict != object.CopyID{}
}

// MayReplace reports whether the object that has just been found at the destination is the sender's own
// copy, or is older than the change. modified and age are its modification time and its age by the
// destination's clock, both to within a second.
func (t *Transfer) MayReplace(found object.CopyID, modified time.Time, age time.Duration) bool {
	own := t.Copy.Own
	isHarmlessResync := t.Mark.Resyncing() && !t.isDestructiveBackfill()
	switch {
	case found == own:
		return true
	case found == t.Copy.Conflict:
		return false
	case own != object.CopyID{} && own.Size != found.Size && !isHarmlessResync:
		// No clock is needed to see that the copy was replaced. A different ETag alone is no proof,
		// because some stores report another one later.
		return false
	}

	// The destination's times omit fractions of a second. In doubt, the object is newer, unless the operator
	// has requested a resync that only hides it. That is meant to cover the objects from just before.
	margin := time.Second
	if isHarmlessResync {
		margin = -time.Second
	}
	return t.precedes(modified.Add(margin), age-margin, t.changedAt())
}

// Supersedes reports whether the object that has just been found above the transfer's version is the
// sender's own copy, or is older than that version. The arguments are as for MayReplace. The time of a
// retry or resync does not count, because it makes the version no newer.
func (t *Transfer) Supersedes(found object.CopyID, modified time.Time, age time.Duration) bool {
	v := t.Version
	if found != t.Copy.Own {
		return t.precedes(modified.Add(time.Second), age-time.Second, v.ModTime)
	}
	// A mirror's copy can arrive after a version without an ID was written, but not after one with an ID.
	// Such a late object is from a client that has restored the same data.
	return v.VersionID == object.NullVersion || age+failoverTime >= t.Now().Sub(v.ModTime)
}

// precedes reports whether an object at the destination was written before the given time of the source.
// Comparing ages tolerates clocks that differ, and comparing times tolerates a clock that has been set
// since. Both must agree.
func (t *Transfer) precedes(modified time.Time, age time.Duration, changed time.Time) bool {
	elapsed := t.Now().Sub(changed)
	return elapsed >= 0 && age >= elapsed && !modified.After(changed)
}

// Conflict returns the permanent error for a change that competes with the given object at the
// destination.
func (t *Transfer) Conflict(found object.CopyID, reason string) error {
	t.conflict = found
	return Permanent(object.ConflictPrefix + reason)
}

// ResolveConflicts applies the operator's choice to the conflicts of a destination, and returns the number
// of changes. If keepSource is true, they replace the objects for which they were listed. Otherwise, they
// are discarded. If key is not empty, it selects one key.
func (s *Sender) ResolveConflicts(ctx context.Context, b object.Bucket, destination, key string, keepSource bool) (int, error) {
	outcome := object.Yielded
	if keepSource {
		outcome = object.Overruled
	}

	var resolved atomic.Int64
	resolve := func(keys []string) error {
		return parallel.Try(len(keys), maxConcurrentReads, func(i int) error {
			n, err := s.resolveKey(ctx, addressOf(b.ID, keys[i]), destination, outcome)
			resolved.Add(int64(n))
			return err
		})
	}

	var err error
	if key == "" {
		err = s.eachIndexed(ctx, b, resolve)
	} else {
		err = resolve([]string{key})
	}
	return int(resolved.Load()), err
}

// resolveKey stores an outcome for the conflicts of one key, oldest first.
func (s *Sender) resolveKey(ctx context.Context, a metadata.Address, destination string, outcome object.Outcome) (resolved int, _ error) {
	const limit = object.MaxAcks - 1
	for after := uint64(0); ; {
		k, err := s.marks.Backlog(ctx, a, limit, func(v *object.MarkedVersion) bool {
			return v.Seq > after && v.State.Mark(destination).IsConflict()
		})
		if err != nil {
			return resolved, err
		}

		var acks []object.Ack
		if m := (&object.ReplicationState{Marks: k.Deletion}).Mark(destination); m.IsConflict() && after == 0 {
			acks = append(acks, object.Ack{Destination: destination, Last: m.Last, Outcome: outcome})
		}
		for i := range k.Versions {
			v := &k.Versions[i]
			acks = append(acks, object.Ack{Seq: v.Seq, Destination: destination, Last: v.State.Mark(destination).Last, Outcome: outcome})
			after = v.Seq
		}
		if len(acks) == 0 {
			return resolved, nil
		}

		if err := s.marks.Acknowledge(ctx, []object.KeyAcks{{Address: a, Acks: acks}})[0]; err != nil {
			return resolved, err
		}
		resolved += len(acks)
		if len(k.Versions) < limit {
			return resolved, nil
		}
	}
}
