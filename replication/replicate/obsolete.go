package replicate

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file removes the pending marks that no rule covers any more.

// isObsolete reports whether b has no rule for the pending mark m. A pending deletion is also obsolete
// if the rules no longer replicate deletions, so that an operator can still protect a mirror.
func isObsolete(b object.Bucket, key string, m *object.Mark, deletion bool) bool {
	if deletion {
		return !b.Config.Replication().MirrorsDeletion(m.Destination, key)
	}
	return !slices.Contains(destinationsOf(b), m.Destination)
}

func hasObsoleteMarks(k *object.KeyBacklog, key string) bool {
	for _, total := range k.Totals {
		if isObsolete(k.Bucket, key, &total.Oldest, false) {
			return true
		}
	}
	for destination := range k.Lost {
		if !slices.Contains(destinationsOf(k.Bucket), destination) {
			return true
		}
	}
	return slices.ContainsFunc(k.Deletion, func(m object.Mark) bool { return isObsolete(k.Bucket, key, &m, true) }) ||
		slices.ContainsFunc(k.Withheld, func(d string) bool { return !slices.Contains(destinationsOf(k.Bucket), d) }) ||
		slices.ContainsFunc(k.Checks, func(c object.Check) bool { return !slices.Contains(destinationsOf(k.Bucket), c.Destination) })
}

// clean drops the marks in buckets that were deleted or have no rules any more. The lanes do this
// for the other buckets.
func (s *Sender) clean(ctx context.Context) (failed error) {
	configured := map[uint64]bool{}
	for _, b := range s.marks.Buckets() {
		configured[b.ID] = true
	}
	for _, d := range s.env.Local() {
		for after := addressOf(0, ""); ctx.Err() == nil; {
			list, err := d.Backlog(ctx, &after, page)
			if failed = cmp.Or(failed, err); err != nil || len(list) == 0 {
				break
			}
			for i := range list {
				if a := &list[i]; !configured[a.Bucket] && s.owns(d, a) {
					failed = cmp.Or(failed, s.dropUnconfigured(ctx, *a))
				}
			}
			if after = list[len(list)-1]; configured[after.Bucket] {
				after = addressOf(after.Bucket+1, "")
			}
		}
	}
	return failed
}

// dropUnconfigured removes the obsolete marks of a key.
func (s *Sender) dropUnconfigured(ctx context.Context, a metadata.Address) error {
	for {
		k, err := s.marks.Backlog(ctx, a, 0, nil)
		if err != nil || len(k.Totals)+len(k.Lost)+len(k.Checks)+len(k.Withheld) == 0 {
			return err
		}
		// The marks may come from a rule that this process has not received yet.
		b := k.Bucket
		if b.Name != "" {
			if b, err = s.store.LatestBucket(ctx, b.Name); err != nil || b.ID != a.Bucket {
				return err
			}
		}
		for _, c := range k.Checks {
			if !slices.Contains(destinationsOf(b), c.Destination) {
				if err := s.marks.DropCheck(ctx, a, c.Destination); err != nil {
					return err
				}
			}
		}
		for _, destination := range k.Withheld {
			if !slices.Contains(destinationsOf(b), destination) {
				if err := s.marks.ForgetWithheld(ctx, a, destination); err != nil {
					return err
				}
			}
		}
		read := k.State
		obsolete := func(m object.Mark, deletion bool) bool {
			return m.Pending() && !read.Less(m.Last) && isObsolete(b, string(a.Key), &m, deletion)
		}
		k, err = s.marks.Backlog(ctx, a, object.MaxAcks-1, func(v *object.MarkedVersion) bool {
			return slices.ContainsFunc(v.State.Marks, func(m object.Mark) bool { return obsolete(m, false) })
		})
		if err != nil {
			return err
		}
		var acks []object.Ack
		drop := func(seq uint64, marks []object.Mark) {
			for _, m := range marks {
				if obsolete(m, seq == 0) {
					acks = append(acks, object.Ack{Seq: seq, Destination: m.Destination, Last: m.Last, Outcome: object.Dropped})
				}
			}
		}
		drop(0, k.Deletion)
		for i := range k.Versions {
			drop(k.Versions[i].Seq, k.Versions[i].State.Marks)
		}
		if len(acks) == 0 {
			return nil
		}
		if err := s.marks.Acknowledge(ctx, []object.KeyAcks{{Address: a, Acks: acks}})[0]; err != nil || len(k.Versions) < object.MaxAcks-1 {
			return err
		}
	}
}
