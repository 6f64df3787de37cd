package metadata

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// These tests construct, message by message, the schedules that some protocol rules exist for. Each
// runs with and without its rule, and so shows that the rule is needed.

// withAndWithout runs a scenario with all rules and with a mutation. The scenario returns the ETag
// that a client finally reads.
func withAndWithout(t *testing.T, mutation mutations, right, wrong string, scenario func(*testing.T, mutations) string) {
	t.Helper()
	for mut, want := range map[mutations]string{{}: right, mutation: wrong} {
		t.Run(fmt.Sprint("mutated=", mut == mutation), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := scenario(t, mut); got != want {
					t.Errorf("the key reads as %q, want %q", got, want)
				}
			})
		})
	}
}

// etag reads a key.
func (w *swapWorld) etag(key string) string {
	w.t.Helper()
	v, err := w.cl.Read(w.t.Context(), w.group(key), addr(key), ReadOptions{})
	must(w.t, err)
	return etagOf(v)
}

// writeAndForget commits a write of the key, deletes the key, and drops its tombstone. It returns
// the write as a paused writer would retry it, if all replies to its Accept were lost.
func (w *swapWorld) writeAndForget(key string) Operation {
	w.t.Helper()
	ctx, g := w.t.Context(), w.group(key)
	op := Operation{ID: 1000, Apply: func(*State, []Version) (*Change, error) {
		return &Change{NextSeq: 2, Current: &Version{Kind: VersionObject, Seq: 1, ETag: "deleted"}}, nil
	}}
	v, err := w.cl.Update(ctx, g, addr(key), op)
	must(w.t, err)
	op.Sent = v.Ballot
	w.reopen()
	must(w.t, w.remove(ctx, w.cl, key))
	w.reopen()
	if dropped, err := w.cl.Drop(ctx, g, addr(key)); err != nil || !dropped {
		w.t.Fatalf("dropping the tombstone returned %v, %v, want true", dropped, err)
	}
	return op
}

// resume runs an operation on all members with a proposer that has the given mutations. The
// operation may succeed or have an unknown outcome.
func (w *swapWorld) resume(key string, op Operation, mut mutations) {
	w.t.Helper()
	ctx, g, a := w.t.Context(), w.group(key), addr(key)
	p := newProposer(g.Quorum, KindObject, &op, mut)
	p.seen = op.Sent
	for try := 0; p.phase != phaseDone && try < 10; try++ {
		p.begin(Ballot{Counter: p.seen.Counter + 1, Proposer: 6})
		for pos, num := range g.Drives {
			r, err := w.drives[num-1].Prepare(ctx, p.prepareRequest(w.cl.header(ctx, &g, pos, 0), &a, pos))
			p.promise(pos, r, err)
		}
		for pos, num := range g.Drives {
			if p.phase == phaseAccept {
				r, err := w.drives[num-1].Accept(ctx, p.acceptRequest(w.cl.header(ctx, &g, pos, 0), &a, pos))
				p.accepted(pos, r, err)
			}
		}
	}
	if p.phase != phaseDone || p.err != nil && !errs.Is(p.err, errs.Unknown) {
		w.t.Fatalf("the operation ended in phase %d with %v", p.phase, p.err)
	}
}

// The list of recent operations disappears with the tombstone. Only the floor then shows that the
// write may already have been applied.
func TestRetryDoesNotRestoreAKeyWhoseTombstoneWasDropped(t *testing.T) {
	withAndWithout(t, mutations{noFloorLow: true}, "", "deleted", func(t *testing.T, mut mutations) string {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 1}, 0)
		defer func() { must(t, w.cl.Close(t.Context())) }()
		w.resume("k", w.writeAndForget("k"), mut)
		return w.etag("k")
	})
}

// The replacement drive has never seen the tombstone, and is the whole quorum. Only the floor of
// its epoch shows that the write may already have been applied.
func TestRetryDoesNotRestoreAKeyOnAReplacementDrive(t *testing.T) {
	withAndWithout(t, mutations{noFloorTravels: true}, "", "deleted", func(t *testing.T, mut mutations) string {
		w := newSwapWorld(t, erasure.Profile{Data: 1}, 0)
		defer func() { must(t, w.cl.Close(t.Context())) }()
		op := w.writeAndForget("k")
		w.drives[w.spare-1].mut = mut
		_, err := w.cl.Swap(t.Context(), w.swap(1, false))
		must(t, err)
		w.resume("k", op, mutations{})
		return w.etag("k")
	})
}

// Only drive 2 accepts a write. Drive 5 then accepts the previous state again under a higher ballot,
// and misses a swap that carries the write into the new epoch, where a client reads it. When drive 5
// rejoins, its row keeps its ballot because it is decided. That row must not outrank the write.
func TestCarriedWriteIsNotOutrankedByAReturningMember(t *testing.T) {
	withAndWithout(t, mutations{noReballot: true}, "lone", "first", func(t *testing.T, mut mutations) string {
		w := newSwapWorld(t, fiveOfThree[0], 0)
		defer func() { must(t, w.cl.Close(t.Context())) }()
		first, err := w.put(t.Context(), w.cl, "k", "first")
		must(t, err)
		w.reopen()
		b := w.loneRow("k", 2)
		w.acceptAt("k", Ballot{Counter: b.Counter + 1, Proposer: 6}, *first.State, 5)
		for _, d := range w.drives {
			d.mut = mut
		}
		w.gone(1, true)
		w.gone(5, true)
		_, err = w.cl.Swap(t.Context(), w.swap(1, true))
		must(t, err)
		w.gone(w.spare, true) // The read finds the write on a write quorum, and runs no round.
		if got := w.etag("k"); got != "lone" {
			t.Fatalf("after the swap, the key reads as %q, want the carried write", got)
		}
		w.reopen()
		w.gone(w.spare, false)
		w.gone(5, false)
		must(t, w.cl.Join(t.Context(), w.now(), 5, w.groups()))
		w.gone(2, true)
		w.gone(3, true)
		return w.etag("k")
	})
}
