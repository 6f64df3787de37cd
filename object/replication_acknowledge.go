package object

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
)

// This file stores the outcomes of replication transfers in the marks of versions.

// Outcome is the result of an attempt to deliver a mark.
type Outcome uint8

// The outcomes of a delivery.
const (
	Delivered  Outcome = iota + 1 // the destination has the state that was read with the mark
	Failed                        // a retry will not help; the mark stays pending with Ack.Failure
	InProgress                    // the attempt is still running, or was interrupted; store Ack.Note
	Dropped                       // the bucket no longer has a rule for the mark; remove it
	Started                       // Ack.Attempt is about to send requests that are harmful if they arrive late
	Stalled                       // several attempts have failed; store Ack.Failure as Mark.Problem
	Present                       // the destination has the replica already
	Absent                        // the destination is missing the replica; set Mark.Missing
	Skipped                       // the rule ignores the relayed version; remove the mark
	Overruled                     // the operator has resolved a conflict for the source; send the change
	Yielded                       // the operator has resolved a conflict for the destination; clear the mark
)

// Ack reports an Outcome for one mark.
type Ack struct {
	Seq         uint64 // of the version; 0 for a deletion
	Destination string
	Last        metadata.Ballot // Mark.Last, as it was read before the attempt
	Outcome     Outcome
	Failure     string
	Note        string // if not empty, replaces Mark.Note
	// Unordered means that the destination applies requests in the order of their arrival. If the
	// mark has changed since it was read, this delivery may have overwritten a newer one, so the
	// mark becomes pending again.
	Unordered bool
	// LatestOnly means that the destination keeps one version per key. Newer versions do not wait for
	// this one, so its data may have overwritten them even if its mark is unchanged.
	LatestOnly bool
	SentData   bool   // the attempt sent the whole version, and not only its tags and lock
	Rule       string // ID of the replication rule, for events
	// Attempt identifies an attempt that is stored with the outcome Started. Any other outcome ends the
	// attempt. Unanswered means that one of its requests may still take effect.
	Attempt    uint64
	Unanswered bool
	Content    Content // what the attempt sends
	// Request replaces Content if the attempt can affect only its own version. MayRepeat keeps it in the
	// key's check even if all requests were answered.
	Request   VersionRequest
	MayRepeat bool
	// Hiding is set if the attempt may have added an object to a destination that orders versions itself.
	Hiding *Hiding
	// Written is set if the attempt has changed or confirmed the destination's current object. Conflict is
	// the object because of which the attempt has failed.
	Written  *WrittenCopy
	Conflict CopyID
}

// KeyAcks holds up to MaxAcks outcomes for one key. A round stores at most one notification event,
// so it must hold only one outcome if HasReplicationEvents is true.
type KeyAcks struct {
	Address metadata.Address
	Acks    []Ack
}

// MaxAcks is the maximum number of versions that one round acknowledges or marks.
const MaxAcks = 64

// Acknowledge stores outcomes. The keys must be distinct, and their rounds are batched. It returns
// one error, possibly nil, for each key. A mark is cleared only if it has not changed.
func (r Replicator) Acknowledge(ctx context.Context, list []KeyAcks) []error {
	const op = "Acknowledge"
	failures := make([]error, len(list))
	r.s.updateBatch(len(list), func(i int, turn *metadata.Turn) {
		loc, _, err := r.locate(ctx, op, list[i].Address)
		if failures[i] = err; err != nil {
			return
		}
		loc.turn = turn
		var q metadata.Query
		for _, a := range list[i].Acks {
			if q.Seqs = append(q.Seqs, a.Seq); a.Hiding != nil {
				q.Seqs = append(q.Seqs, a.Hiding.Nearest)
			}
		}
		slices.Sort(q.Seqs)
		q.Seqs = slices.DeleteFunc(slices.Compact(q.Seqs), func(seq uint64) bool { return seq == 0 })
		now := r.s.now()
		apply := func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
			if base == nil {
				return nil, noChange{}
			}
			e := markEdit{base: base, r: rs, c: emptyChange(base)}
			m := marking{loc: loc, ballot: round.ballot, now: now, rules: loc.bucket.Config.Replication()}
			for _, a := range list[i].Acks {
				if err := e.acknowledge(&a, &m); err != nil {
					return nil, err
				}
			}
			return e.change()
		}
		_, failures[i] = r.s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{Query: q}, apply)
	})
	return failures
}

// markEdit accumulates changes to the replication states in one record.
type markEdit struct {
	base    *metadata.State
	r       versionRows
	c       *metadata.Change
	changed bool
}

func (e *markEdit) change() (*metadata.Change, error) {
	if !e.changed {
		return nil, noChange{}
	}
	return e.c, nil
}

// edit lets f change the replication state of the version seq, or of the deletion if seq is 0. It
// does nothing if there is no such version.
func (e *markEdit) edit(seq uint64, f func(*ReplicationState, *metadata.Version)) error {
	var v *metadata.Version
	var encoded *[]byte
	if seq == 0 {
		if e.c.Backlog == nil {
			e.c.Backlog = new(e.base.Backlog)
		}
		encoded = &e.c.Backlog.Deletion
	} else {
		if v = versionRows(e.c.Put).bySeq(seq); v == nil {
			at := atSeq(e.base, e.r, seq)
			switch {
			case at == nil:
				return nil
			case seq == e.c.Current.Seq:
				v = new(*e.c.Current)
				e.c.Current = v
			default:
				e.c.Put = append(e.c.Put, *at)
				v = &e.c.Put[len(e.c.Put)-1]
			}
		}
		encoded = &v.Replication
	}
	s, err := parseReplication(*encoded)
	if err != nil {
		return err
	}
	f(&s, v)
	next := s.encode()
	e.changed = e.changed || string(next) != string(*encoded)
	*encoded = next
	return nil
}

// acknowledge applies a to the mark that it refers to. In an unversioned bucket, that mark may have
// moved to an overwrite or a deletion.
func (e *markEdit) acknowledge(a *Ack, m *marking) error {
	current := e.base.Current
	mirror := a.Seq == 0 || m.loc.bucket.Versioning == Unversioned && checkVersioningCurrent(e.base, Unversioned) == nil
	if a.Attempt != 0 {
		if err := e.trackAttempt(a, m, mirror); err != nil || a.Outcome == Started {
			return err
		}
	}
	if err := e.trackCopy(a, m); err != nil {
		return err
	}
	seqs := []uint64{a.Seq}
	if mirror {
		if seqs = []uint64{0}; current != nil {
			seqs = append(seqs, current.Seq)
		}
	}
	expected := false // the destination was still waiting for the version's data
	for _, seq := range seqs {
		err := e.edit(seq, func(s *ReplicationState, v *metadata.Version) {
			mark := s.Mark(a.Destination)
			if mark == nil || mark.Last.Less(a.Last) {
				return
			}
			expected = !mark.Delivered
			if seq == a.Seq && mark.Pending() && !a.Last.Less(mark.First) {
				e.report(a, m, mark, v)
			}
			a.applyTo(s, m, seq == a.Seq && !a.Last.Less(mark.data))
		})
		if err != nil {
			return err
		}
	}
	if a.Hiding != nil {
		return e.resendMarkers(a, m)
	}
	if mirror || expected && !a.LatestOnly || !a.SentData || !a.mayOverwrite() || current == nil || current.Seq <= a.Seq {
		return nil
	}
	// Another process may have delivered newer versions, which this one now hides at the destination.
	return e.edit(current.Seq, func(s *ReplicationState, _ *metadata.Version) {
		mark := s.Mark(a.Destination)
		if mark == nil {
			return
		}
		overtaken := !expected || mark.Delivered
		if s.resend(a.Destination, m.ballot, m.now); overtaken {
			a.backdate(s, m)
		}
	})
}

// backdate makes a mark that the attempt has revived hold back the watermark as the attempt did.
func (a *Ack) backdate(s *ReplicationState, m *marking) {
	s.inherit(&ReplicationState{Marks: []Mark{{Destination: a.Destination, First: a.Last, Since: m.now}}})
}

// mayOverwrite reports whether the attempt may have replaced a newer state at the destination.
func (a *Ack) mayOverwrite() bool {
	return a.Unordered && (a.Outcome == Delivered || a.Outcome == InProgress)
}

// applyTo changes the mark in s. sameData means that the attempt concerned the data that the mark
// still requires.
func (a *Ack) applyTo(s *ReplicationState, m *marking, sameData bool) {
	mark := s.Mark(a.Destination)
	unchanged, cleared := mark.Last == a.Last, !mark.Pending()
	if sameData && mark.Pending() {
		if a.Note != "" && len(a.Note) <= MaxMarkNote {
			mark.Note = a.Note
		}
		mark.Delivered = mark.Delivered || a.Outcome == Delivered
	}
	switch {
	case a.Outcome == Delivered && unchanged:
		// The mark of a deletion stays too, so that a late transfer of the object can revive it.
		mark.clear()
	case a.Outcome == Present && unchanged && mark.Relayed:
		mark.clear()
		mark.Delivered = true
	case a.Outcome == Present && unchanged: // A client's change of the replica can now be sent.
		mark.Missing = false
	case a.Outcome == Absent && unchanged && mark.Pending():
		mark.Missing, mark.Problem = true, ""
	case a.Outcome == Skipped && unchanged && mark.Relayed:
		s.remove(a.Destination)
	case a.Outcome == Overruled && unchanged && mark.IsConflict():
		mark.Failure = ""
	case a.Outcome == Yielded && unchanged && mark.IsConflict():
		mark.clear()
		mark.Delivered = true // Older versions must not be sent in its place.
		mark.Note = yieldedNote
	case a.Outcome == Stalled && mark.Pending():
		mark.Problem = a.reason()
	case a.Outcome == Delivered && mark.Pending() && !a.Last.Less(mark.First):
		mark.First = metadata.Ballot{Counter: a.Last.Counter, Proposer: a.Last.Proposer + 1}
		mark.Problem = ""
	case a.fails(mark):
		mark.Failure, mark.Problem, mark.Missing = a.reason(), "", false
	case a.Outcome == Dropped && unchanged && !a.isConfigured(m):
		s.remove(a.Destination)
	}
	switch {
	case unchanged || !a.mayOverwrite():
		return
	case sameData:
		s.mark(a.Destination, m.ballot, m.now)
	default:
		s.resend(a.Destination, m.ballot, m.now)
	}
	if cleared {
		a.backdate(s, m)
	}
}

// fails reports whether the outcome makes the mark fail. A conflict concerns the data, so it also applies
// if the tags or the lock have changed during the attempt. The next attempt would otherwise look like an
// operator's retry.
func (a *Ack) fails(mark *Mark) bool {
	if a.Outcome != Failed || !mark.Pending() {
		return false
	}
	isDataPending := !a.Last.Less(mark.data) && !a.Last.Less(mark.First)
	return mark.Last == a.Last || a.Conflict != CopyID{} && isDataPending
}

func (a *Ack) reason() string {
	return strings.ToValidUTF8(a.Failure[:min(len(a.Failure), maxMarkFailure)], "")
}

// isConfigured reports whether the bucket has a rule under which the mark can be delivered.
func (a *Ack) isConfigured(m *marking) bool {
	if a.Seq == 0 {
		return m.rules.MirrorsDeletion(a.Destination, string(m.loc.key))
	}
	return m.rules.RuleFor(a.Destination, "", tagTest(new(metadata.Version))) != nil
}

// EventReplication describes the transfer that a replication event reports.
type EventReplication struct {
	Rule        string // ID of the replication rule
	Destination string // as returned by bucket.ReplicationRule.Destination
	Deletion    bool   // of a delete marker, or of the deletion of an unversioned object
	Since       time.Time
	Failure     string
}

// HasReplicationEvents reports whether a notification rule of b selects replication events for key.
func HasReplicationEvents(b Bucket, key string) bool {
	n := b.Config.Notification()
	return n.Asks(bucket.ReplicatedEvent, key) != nil || n.Asks(bucket.ReplicationFailedEvent, key) != nil
}

// report adds the notification event for a to the change. v is nil for a deletion.
func (e *markEdit) report(a *Ack, m *marking, mark *Mark, v *metadata.Version) {
	b, key := &m.loc.bucket, string(m.loc.key)
	event := Event{Name: bucket.ReplicatedEvent, Time: m.now, Bucket: b.Name, Owner: b.Owner,
		Replication: &EventReplication{Rule: a.Rule, Destination: a.Destination, Deletion: !v.IsLive(), Since: mark.Since}}
	switch {
	case a.fails(mark) && mark.Failure == "":
		event.Name, event.Replication.Failure = bucket.ReplicationFailedEvent, a.reason()
	case a.Outcome != Delivered:
		return
	}
	if !event.route(b.Config.Notification(), key) {
		return
	}
	if v == nil {
		v = new(metadata.Version)
	}
	event.Metadata = eventMetadata(v)
	event.Versions = []EventVersion{{ID: eventVersionID(b.Versioning, v), Size: v.Size, ETag: v.ETag}}
	e.c.Tell = event.encode()
}
