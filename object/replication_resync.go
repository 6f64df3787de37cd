package object

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file makes stored versions pending for replication, without a change by a client.

// MarkScope selects the versions that Replicator.Mark marks.
type MarkScope uint8

// The scopes of Replicator.Mark.
const (
	MarkFailed   MarkScope = iota + 1 // versions and deletions whose delivery has failed
	MarkExisting                      // versions that match a rule and were never marked; replicas only if the rule relays them
)

// remarking describes a change to the marks that a key has for one destination.
type remarking struct {
	destination string
	newestOnly  bool // consider only the newest version that has a mark
	// selects selects the versions to change. v is nil for a deletion, and mark if there is none.
	selects func(loc *keyLocation, s *ReplicationState, mark *Mark, v *metadata.Version) bool
	change  func(s *ReplicationState, b metadata.Ballot, now time.Time)
}

// selectingRule returns the enabled rule that selects v for a destination, or nil. v may be nil.
func selectingRule(loc *keyLocation, destination string, v *metadata.Version) *bucket.ReplicationRule {
	if v == nil {
		return nil
	}
	for _, r := range loc.bucket.Config.Replication().Match(string(loc.key), tagTest(v)) {
		if r.Destination() == destination && (v.IsLive() || r.DeleteMarkers) {
			return r
		}
	}
	return nil
}

// Mark makes versions of a key pending for a destination, and returns their number. Versions that
// are written during the call are marked by their own commits.
func (r Replicator) Mark(ctx context.Context, a metadata.Address, destination string, scope MarkScope) (marked int, err error) {
	return r.remark(ctx, a, remarking{destination: destination,
		selects: func(loc *keyLocation, s *ReplicationState, mark *Mark, v *metadata.Version) bool {
			if scope == MarkFailed {
				return mark != nil && mark.Failure != ""
			}
			rule := selectingRule(loc, destination, v)
			return mark == nil && rule != nil && (!s.Replica || relays(&loc.bucket, rule, s.Via))
		},
		change: func(s *ReplicationState, b metadata.Ballot, now time.Time) {
			if scope == MarkExisting && s.Replica {
				s.relay(destination, b, now)
			} else {
				s.mark(destination, b, now)
			}
		}})
}

// Resync is like Mark for all versions that match a rule, and makes their data pending. It includes
// replicas unless the rule skips them. It omits the versions that a call with the same id has marked,
// so it can be repeated. id must not be zero.
func (r Replicator) Resync(ctx context.Context, a metadata.Address, destination string, id uint64) (marked int, err error) {
	return r.remark(ctx, a, remarking{destination: destination,
		selects: func(loc *keyLocation, s *ReplicationState, mark *Mark, v *metadata.Version) bool {
			rule := selectingRule(loc, destination, v)
			return (mark == nil || mark.resync != id) && rule != nil && !(s.Replica && rule.Replicas == bucket.SkipReplicas)
		},
		change: func(s *ReplicationState, b metadata.Ballot, now time.Time) {
			s.resend(destination, b, now)
			s.Mark(destination).resync = id
		}})
}

// ResendNewest is called before a version with the mark old is sent to a destination where it would hide
// newer versions. If the destination has the newest marked version, that version becomes pending again,
// and holds back the watermark as old does.
func (r Replicator) ResendNewest(ctx context.Context, a metadata.Address, old Mark) error {
	_, err := r.remark(ctx, a, remarking{destination: old.Destination, newestOnly: true,
		selects: func(_ *keyLocation, _ *ReplicationState, mark *Mark, v *metadata.Version) bool {
			return v != nil && mark != nil && mark.Delivered
		},
		change: func(s *ReplicationState, b metadata.Ballot, now time.Time) {
			s.resend(old.Destination, b, now)
			s.inherit(&ReplicationState{Marks: []Mark{old}})
		}})
	return err
}

// remark applies x, and returns the number of versions that it selected. It adds no mark to a delete
// marker that covers a lost version. If the newest object is lost, the older versions fail instead of
// becoming pending, because one of them would become current at the destination. For the same reason,
// all versions fail if the key has a withheld deletion.
func (r Replicator) remark(ctx context.Context, a metadata.Address, x remarking) (marked int, err error) {
	const op = "Mark"
	loc, exists, err := r.locate(ctx, op, a)
	if err != nil || !exists {
		return 0, err
	}
	wanted := func(s *ReplicationState, v *metadata.Version) bool {
		return x.selects(loc, s, s.Mark(x.destination), v)
	}
	now := r.s.now()
	if !r.since.IsZero() && r.since.Before(now) {
		now = r.since
	}
	var withheldBelow uint64 // the sequence number of the newest object, if it is lost
	flush := func(seqs []uint64) error {
		q := metadata.Query{Seqs: slices.DeleteFunc(slices.Clone(seqs), func(seq uint64) bool { return seq == 0 })}
		d, result := withResult(func(base *metadata.State, rs versionRows, round *roundState) (_ *metadata.Change, n int, _ error) {
			if base == nil {
				return nil, 0, noChange{}
			}
			key, err := parseReplication(base.Backlog.Deletion)
			if err != nil {
				return nil, 0, err
			}
			withheld := !x.newestOnly && slices.Contains(key.withheld, x.destination)
			e := markEdit{base: base, r: rs, c: emptyChange(base)}
			for _, seq := range seqs {
				err := e.edit(seq, func(s *ReplicationState, v *metadata.Version) {
					if !wanted(s, v) {
						return
					}
					x.change(s, round.ballot, now)
					switch {
					case seq != 0 && seq < withheldBelow:
						s.Mark(x.destination).Failure = failureNewerLost
					case seq != 0 && withheld:
						s.Mark(x.destination).Failure = failureWithheld
					default:
						n++
					}
				})
				if err != nil {
					return nil, 0, err
				}
			}
			c, err := e.change()
			return c, n, err
		})
		done, err := r.s.update(ctx, op, loc, a, metadata.Operation{Query: q, Grows: true}, d)
		marked += result(done, err)
		return err
	}
	// The versions that need a mark can depend on which one is the newest, so walk again if that
	// version is deleted during the walk.
	for range maxAttempts {
		view, err := r.s.read(ctx, op, loc, a, metadata.ReadOptions{Unannotated: true})
		if err != nil || view.State == nil {
			return marked, err
		}
		st := view.State
		var seqs []uint64
		if st.Backlog.Deleting {
			seqs = append(seqs, 0)
		}
		paged, lost := false, lostMarkers{found: map[uint64]bool{}}
		var top *metadata.Version // the newest version that decides what the destination serves
		if st.Current != nil {
			paged, err = r.eachVersion(ctx, loc, st, func(v *metadata.Version) (bool, error) {
				s, err := parseReplication(v.Replication)
				if err != nil {
					return false, err
				}
				selected, unmarked := wanted(&s, v), s.Mark(x.destination) == nil
				if selected {
					seqs = append(seqs, v.Seq)
				}
				if top == nil && (v.IsLive() || hidesLost(v) || !unmarked) {
					top = v
				}
				// A delete marker that has a mark was written while its object was intact.
				return !x.newestOnly || unmarked, lost.visit(ctx, r.s, loc, v, selected && unmarked)
			})
		}
		seqs = slices.DeleteFunc(seqs, func(seq uint64) bool { return lost.found[seq] })
		belowTop := func(seq uint64) bool { return seq != 0 && top != nil && seq < top.Seq }
		if withheldBelow = 0; err == nil && !x.newestOnly && slices.ContainsFunc(seqs, belowTop) {
			var topLost bool
			if topLost, err = r.s.isLost(ctx, loc, top); topLost {
				withheldBelow = top.Seq
			}
		}
		// Mark the oldest versions first, so that a destination that orders versions by their
		// arrival never gets an old one after a newer one.
		slices.Reverse(seqs)
		for batch := range slices.Chunk(seqs, MaxAcks) {
			if err == nil {
				err = flush(batch)
			}
		}
		if err != nil && r.s.isStaleLocation(loc, err) {
			continue
		}
		if err != nil || !paged {
			return marked, errs.Wrap("object."+op, err)
		}
		if newest, err := r.s.versionAt(ctx, op, loc, st.Current.Seq); err != nil || newest != nil {
			return marked, err
		}
	}
	return marked, errs.E("object."+op, errs.Busy, "the versions of the object are being deleted; try again")
}
