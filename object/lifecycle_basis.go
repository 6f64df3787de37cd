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

type basisKey struct{}

// WithBasis returns a context in which Store.Transition checks b.
func WithBasis(ctx context.Context, b *Basis) context.Context {
	return context.WithValue(ctx, basisKey{}, b)
}

func (b *Basis) index(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(b.Versions, seq, func(v metadata.Version, seq uint64) int { return cmp.Compare(seq, v.Seq) })
}

// rowsFor returns the rows that a round needs to act on the given versions: the versions, their
// successors, and enough newer versions. b may be nil.
func (b *Basis) rowsFor(seqs []uint64) []uint64 {
	if b == nil {
		return seqs
	}
	list, newest, newer := slices.Clone(seqs), len(b.Versions), 0
	for _, seq := range seqs {
		if i, ok := b.index(seq); ok && i > 0 {
			list = append(list, b.Versions[i-1].Seq)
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
	return slices.Compact(list)
}

// stillDue reports whether the facts that made the action on version seq due are true in base. r must
// result from a query for rowsFor. unchanged is true if no other write has followed the decision.
func (b *Basis) stillDue(base *metadata.State, r rows, seq uint64, unchanged bool) bool {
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
	missing := b.Newer[seq]
	if missing > maxCounted {
		return unchanged
	}
	for j := 0; j < len(r) && missing > 0; j++ {
		if r[j].Seq > seq && r[j].IsLive() {
			missing--
		}
	}
	return missing == 0
}
