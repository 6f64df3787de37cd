package object

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/metadata"
)

// Basis holds the versions from which lifecycle actions were chosen. With it, a commit checks only
// the facts that made an action due, so writes that leave them true do not cancel the action. The
// versions need not come from one state of the record.
type Basis struct {
	State metadata.Ballot // the ID of the state in which Versions[0] was read
	// Versions lists the key's versions, newest first, starting with the current one.
	Versions []metadata.Version
	// Newer gives, by sequence number, how many newer noncurrent versions with data must exist for
	// the action on that version.
	Newer map[uint64]int
}

// maxCounted limits the rows that a round reads to count newer versions. If a rule retains more, its
// actions start only on an unchanged record. AWS allows rules to retain 100.
const maxCounted = 1000

// maxSpan limits the rows that a round reads to find inserted versions. The search is incomplete if
// a drive returns a shorter page (see metadata.Query.Page). That is safe, because an inserted version
// can only postpone an action that was due.
const maxSpan = 500

type basisKey struct{}

// WithBasis returns a context in which Store.Transition checks b.
func WithBasis(ctx context.Context, b *Basis) context.Context {
	return context.WithValue(ctx, basisKey{}, b)
}

func (b *Basis) index(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(b.Versions, seq, func(v metadata.Version, seq uint64) int { return cmp.Compare(seq, v.Seq) })
}

// batch returns the longest prefix of seqs that one round can handle. seqs lists versions oldest
// first. b may be nil.
func (b *Basis) batch(seqs []uint64) []uint64 {
	seqs = seqs[:min(len(seqs), maxExpiredPerRound)]
	if b == nil {
		return seqs
	}
	oldest, _ := b.index(seqs[0])
	for n, seq := range seqs {
		if i, _ := b.index(seq); oldest-i >= maxSpan {
			return seqs[:n]
		}
	}
	return seqs
}

// query selects the rows that a round needs to act on the given versions: the versions, their
// successors, enough newer versions, and any version that has been inserted among them. For a single
// version, all rows are complete. b may be nil.
func (b *Basis) query(seqs []uint64) metadata.Query {
	if b == nil {
		return metadata.Query{Seqs: seqs}
	}
	list, oldest, newest, newer := slices.Clone(seqs), 0, len(b.Versions), 0
	for _, seq := range seqs {
		if i, ok := b.index(seq); ok && i > 0 {
			list, oldest = append(list, b.Versions[i-1].Seq), max(oldest, i)
			if newest = min(newest, i); b.Newer[seq] <= maxCounted {
				newer = max(newer, b.Newer[seq])
			}
		}
	}
	count := func(v *metadata.Version) {
		if v.IsLive() {
			list = append(list, v.Seq)
			newer--
		}
	}
	// Prefer the nearest versions, because clients are more likely to delete recent ones.
	for i := newest - 1; i > 0 && newer > 0; i-- {
		count(&b.Versions[i])
	}
	for i := newest; i < len(b.Versions) && newer > 0; i++ {
		count(&b.Versions[i])
	}
	slices.Sort(list)
	q := metadata.Query{Seqs: slices.Compact(list)}
	if oldest > 0 {
		q.Below = b.Versions[newest-1].Seq
	}
	if oldest > newest {
		q.Page = oldest - newest + 1
	}
	return q
}

// stillDue reports whether the facts that made the action on version seq due are true in base. r must
// result from b.query. unchanged is true if no other write has followed the decision.
func (b *Basis) stillDue(base *metadata.State, r versionRows, seq uint64, unchanged bool) bool {
	i, ok := b.index(seq)
	at := atSeq(base, r, seq)
	if !ok || !sameWrite(at, &b.Versions[i]) || !slices.Equal(at.Tags, b.Versions[i].Tags) || (at == base.Current) != (i == 0) {
		return false
	}
	if i == 0 {
		return true
	}
	// A version has been noncurrent at least since its successor was stored, as long as that exists.
	was := &b.Versions[i-1]
	if successor := atSeq(base, r, was.Seq); !sameWrite(successor, was) || !storedAt(successor).Equal(storedAt(was)) {
		return false
	}
	newer := 0
	for j := range r {
		if r[j].Seq <= seq {
			continue
		}
		if _, known := b.index(r[j].Seq); !known {
			// A replica or an imported version has been inserted. It is either the new successor, or
			// has pushed older rows out of the page.
			return false
		}
		if r[j].IsLive() {
			newer++
		}
	}
	return newer >= b.Newer[seq] || unchanged && b.Newer[seq] > maxCounted
}
