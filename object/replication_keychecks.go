package object

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file stores the reasons why a key's copy at a replication destination may be wrong although no
// version is pending. See docs/internals/decisions/0028-replication-marks.md.

// Check is the state of one key at one destination. While it exists, the key stays in the drives' index
// of pending marks, and its tombstone is kept.
type Check struct {
	Destination string
	// Attempt identifies the attempt that is sending requests to a destination that applies them in the
	// order of their arrival, or is 0. If the sender crashes, the attempt remains.
	Attempt uint64
	// Doubted is the ballot under which the latest request with an unknown outcome was recorded, or zero.
	// Such a request can overwrite newer data later.
	Doubted metadata.Ballot
	// VersionRemoved means that a delete marker may be current only because a newer version was removed.
	// A repair must then not delete the key at the destination.
	VersionRemoved bool
	// Promoted is the sequence number of a version that has become current through the removal of a newer
	// one, or 0. A destination that keeps one version per key must receive it again.
	Promoted uint64
	// Requests lists up to MaxUnresolved requests that may still change single versions, oldest
	// first. Doubted also covers them.
	Requests []VersionRequest

	sending       Content         // of Attempt
	unresolved    []Content       // of the requests with an unknown outcome, oldest first
	promotedAt    metadata.Ballot // of the first promotion that has not been handled
	promotedSince time.Time
}

// MaxUnresolved limits the number of different contents that a check stores. It drops the oldest
// first.
const MaxUnresolved = 16

// Delayed returns the states that a delayed request can still produce. Any other state at the
// destination is the work of a client, and must not be repaired.
func (c *Check) Delayed() []Content {
	if c.Attempt == 0 {
		return c.unresolved
	}
	return append(slices.Clone(c.unresolved), c.sending)
}

// addUnresolved records a request with an unknown outcome.
func (c *Check) addUnresolved(content Content, at metadata.Ballot) {
	others := slices.DeleteFunc(slices.Clone(c.unresolved), func(o Content) bool { return o == content })
	c.Doubted, c.unresolved = at, append(others[max(len(others)-MaxUnresolved+1, 0):], content)
}

// NeedsVerification reports whether the copy must be verified once no attempt is running.
func (c *Check) NeedsVerification() bool { return c.Attempt != 0 || !c.Doubted.IsZero() }

// promotion returns a mark that holds back the watermark while a promotion is pending.
func (c *Check) promotion() Mark {
	return Mark{Destination: c.Destination, First: c.promotedAt, Last: c.promotedAt, Since: c.promotedSince}
}

func (c *Check) endPromotion() {
	c.Promoted, c.promotedAt, c.promotedSince = 0, metadata.Ballot{}, time.Time{}
}

func (c *Check) appendTo(b []byte) []byte {
	b = fields.AppendUint(fields.AppendString(b, 1, c.Destination), 2, c.Attempt)
	b = fields.AppendBool(record.PutBallot(b, 3, c.Doubted), 4, c.VersionRemoved)
	if c.Promoted != 0 {
		b = record.PutBallot(fields.AppendUint(b, 5, c.Promoted), 6, c.promotedAt)
		b = fields.AppendUint(b, 7, uint64(max(c.promotedSince.UnixMilli(), 0)))
	}
	if c.Attempt != 0 {
		b = fields.AppendMessage(b, 8, c.sending.appendTo)
	}
	for i := range c.unresolved {
		b = fields.AppendMessage(b, 9, c.unresolved[i].appendTo)
	}
	for i := range c.Requests {
		b = fields.AppendMessage(b, 10, c.Requests[i].appendTo)
	}
	return b
}

func (c *Check) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			c.Destination = f.String(maxNoteText)
		case 2:
			c.Attempt = f.Uint64()
		case 3:
			c.Doubted = f.Ballot()
		case 4:
			c.VersionRemoved = f.Bool()
		case 5:
			c.Promoted = f.Uint64()
		case 6:
			c.promotedAt = f.Ballot()
		case 7:
			c.promotedSince = time.UnixMilli(f.Int63()).UTC()
		case 8:
			f.Message(c.sending.unmarshal)
		case 9:
			var content Content
			f.Message(content.unmarshal)
			c.unresolved = append(c.unresolved, content)
		case 10:
			var q VersionRequest
			f.Message(q.unmarshal)
			c.Requests = append(c.Requests, q)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// Check returns the check for a destination, or an empty one.
func (k *KeyBacklog) Check(destination string) Check {
	if i := slices.IndexFunc(k.Checks, func(c Check) bool { return c.Destination == destination }); i >= 0 {
		return k.Checks[i]
	}
	return Check{Destination: destination}
}

// changeCheck lets f change the check for a destination. It creates the check if necessary, and removes
// it if nothing is left to do.
func (s *ReplicationState) changeCheck(destination string, f func(*Check)) {
	i := slices.IndexFunc(s.Checks, func(c Check) bool { return c.Destination == destination })
	if i < 0 {
		i, s.Checks = len(s.Checks), append(s.Checks, Check{Destination: destination})
	}
	if f(&s.Checks[i]); !s.Checks[i].NeedsVerification() && s.Checks[i].Promoted == 0 {
		s.Checks = slices.Delete(s.Checks, i, i+1)
	}
}

// promoted records that v has become current through the removal of a newer version. key is the
// replication state of the key.
func (m *marking) promoted(v *metadata.Version, key *ReplicationState) error {
	for i := range key.Checks {
		key.Checks[i].VersionRemoved = true
	}
	s, err := parseReplication(v.Replication)
	if err != nil || !v.IsLive() {
		return err
	}
	for _, rule := range m.rulesOf(&s, v) {
		mark := s.Mark(rule.Destination())
		if s.Replica && rule.Replicas != bucket.ForwardReplicas && (mark == nil || mark.Relayed) {
			continue
		}
		key.changeCheck(rule.Destination(), func(c *Check) {
			if c.Promoted == 0 {
				c.promotedAt, c.promotedSince = m.ballot, m.now
			}
			c.Promoted = v.Seq
		})
	}
	return nil
}

// trackAttempt stores the start or the end of the attempt that a reports.
func (e *markEdit) trackAttempt(a *Ack, m *marking, mirror bool) error {
	if a.Request.Seq != 0 {
		return e.trackRequest(a, m)
	}
	removed := !mirror && atSeq(e.base, e.r, a.Seq) == nil
	return e.editCheck(a.Destination, func(c *Check) {
		// An attempt that has not ended belongs to a process that has crashed or is still sending. A
		// version that has been removed may arrive after the one that replaces it.
		if a.Outcome == Started && c.Attempt != 0 && c.Attempt != a.Attempt {
			c.addUnresolved(c.sending, m.ballot)
		}
		if a.Unanswered || a.Outcome == Started && removed {
			c.addUnresolved(a.Content, m.ballot)
		}
		if a.Outcome == Started {
			c.Attempt, c.sending, c.VersionRemoved = a.Attempt, a.Content, removed
		} else if c.VersionRemoved = c.VersionRemoved || removed; c.Attempt == a.Attempt {
			c.Attempt = 0
		}
	})
}

// editKey runs a round in which f edits the replication states of a key. seq is a version that f may
// edit, or 0.
func (r Replicator) editKey(ctx context.Context, a metadata.Address, seq uint64, f func(*markEdit, *marking) error) error {
	const op = "Check"
	loc, _, err := r.locate(ctx, op, a)
	if err != nil {
		return err
	}
	var q metadata.Query
	if seq != 0 {
		q.Seqs = []uint64{seq}
	}
	now := r.s.now()
	_, err = r.s.update(ctx, op, loc, a, metadata.Operation{Query: q}, func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
		if base == nil {
			return nil, noChange{}
		}
		e := markEdit{base: base, r: rs, c: emptyChange(base)}
		if err := f(&e, &marking{loc: loc, ballot: round.ballot, now: now, rules: loc.bucket.Config.Replication()}); err != nil {
			return nil, err
		}
		return e.change()
	})
	return err
}

// editCheck lets f change the key's check for a destination.
func (e *markEdit) editCheck(destination string, f func(*Check)) error {
	return e.edit(0, func(s *ReplicationState, _ *metadata.Version) { s.changeCheck(destination, f) })
}

// EndPromotion ends the promotion of a check that was read earlier. If resend is true, the promoted
// version becomes pending in its place.
func (r Replicator) EndPromotion(ctx context.Context, a metadata.Address, read Check, resend bool) error {
	return r.editKey(ctx, a, read.Promoted, func(e *markEdit, m *marking) error {
		var promotion Mark
		err := e.editCheck(read.Destination, func(c *Check) {
			if c.Promoted == read.Promoted {
				promotion = c.promotion()
				c.endPromotion()
			}
		})
		if err != nil || !resend || !promotion.Pending() {
			return err
		}
		return e.edit(read.Promoted, func(s *ReplicationState, _ *metadata.Version) {
			s.resend(read.Destination, m.ballot, m.now)
			s.inherit(&ReplicationState{Marks: []Mark{promotion}})
		})
	})
}

// EndVerification ends the verification of a check that was read earlier, unless a request has been
// sent since.
func (r Replicator) EndVerification(ctx context.Context, a metadata.Address, read Check) error {
	return r.editKey(ctx, a, 0, func(e *markEdit, _ *marking) error {
		return e.editCheck(read.Destination, func(c *Check) {
			if c.Attempt == read.Attempt && c.Doubted == read.Doubted {
				c.Attempt, c.Doubted, c.unresolved, c.Requests = 0, metadata.Ballot{}, nil, nil
			}
		})
	})
}

// DropCheck removes the check of a destination, unless the bucket has a rule for that destination.
func (r Replicator) DropCheck(ctx context.Context, a metadata.Address, destination string) error {
	return r.editKey(ctx, a, 0, func(e *markEdit, m *marking) error {
		if slices.Contains(m.rules.Destinations(), destination) {
			return nil
		}
		return e.editCheck(destination, func(c *Check) { *c = Check{} })
	})
}

// Expected returns the newest version that has a mark for a destination, and that mark. If there is no
// such version, it returns nil and the mark of the key's deletion, which may also be nil.
func (r Replicator) Expected(ctx context.Context, a metadata.Address, destination string) (*MarkedVersion, *Mark, error) {
	const op = "Expected"
	v, _, err := r.Newest(ctx, a, destination, 0)
	if err != nil {
		return nil, nil, err
	} else if v != nil {
		return v, v.State.Mark(destination), nil
	}
	loc, _, err := r.locate(ctx, op, a)
	if err != nil {
		return nil, nil, err
	}
	view, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true})
	if err != nil || view.State == nil {
		return nil, nil, err
	}
	s, err := parseReplication(view.State.Backlog.Deletion)
	return nil, s.Mark(destination), err
}

// Reopen makes a delivered mark pending again, because the destination's copy differs. seq is the
// version, or 0 for a deletion. If data is false, only the tags and the lock are sent. If failure is
// not empty, the mark fails with that reason, and nothing is sent until an operator retries it. Reopen does
// nothing if the mark has changed since it was read.
func (r Replicator) Reopen(ctx context.Context, a metadata.Address, seq uint64, read Mark, data bool, failure string) error {
	return r.editKey(ctx, a, seq, func(e *markEdit, m *marking) error {
		if failure != "" { // The copy is not known to be the sender's own, but a retry must replace it.
			if err := e.editCopy(read.Destination, m, (*CopyState).clear); err != nil {
				return err
			}
		}
		return e.edit(seq, func(s *ReplicationState, _ *metadata.Version) {
			switch mark := s.Mark(read.Destination); {
			case mark == nil || mark.Pending() || mark.Last != read.Last:
				return
			case data:
				s.resend(read.Destination, m.ballot, m.now)
			default:
				s.mark(read.Destination, m.ballot, m.now)
			}
			ack := Ack{Destination: read.Destination, Last: read.Last, Failure: failure}
			s.Mark(read.Destination).Failure = ack.reason()
			ack.backdate(s, m)
		})
	})
}
