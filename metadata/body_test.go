package metadata

import (
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// Only one drive accepts a write with inline data, and then a membership change carries that write
// into the next epoch. The inline data must be copied to every existing member that stays in the
// partition.
func TestMembershipChangeCopiesInlineDataOfAnUnchosenWrite(t *testing.T) {
	for _, c := range []struct {
		name string
		at   uint16 // the only drive that accepts the write; the test replaces drive 1
	}{{"on the drive that leaves", 1}, {"on one that stays", 3}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 3)
				g, a, b := w.group("k"), addr("k"), Ballot{Counter: 1 << 50, Proposer: 1}
				d := Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 1, Parity: 3}, Size: 4}
				h := w.cl.header(t.Context(), &g, g.Position(c.at), 0)
				_, err := w.drives[c.at-1].Prepare(t.Context(), &PrepareRequest{Header: h, Address: a, Ballot: b, Room: true})
				must(t, err)
				m := &AcceptRequest{Header: h, Address: a, Ballot: b, State: State{ID: b, NextSeq: 2, WithBody: true,
					Current: &Version{Kind: VersionObject, Seq: 1, ETag: "lone", Data: &d}}}
				if r, err := w.drives[c.at-1].Accept(t.Context(), m); err != nil || !r.Behind {
					t.Fatalf("Accept without the inline copy: got %+v, %v, want Behind", r, err)
				}
				m.Body = &Persist{Data: d, Inline: []byte("body")}
				if r, err := w.drives[c.at-1].Accept(t.Context(), m); err != nil || !r.Accepted {
					t.Fatalf("Accept with the inline copy: got %+v, %v, want Accepted", r, err)
				}
				_, err = w.cl.Swap(t.Context(), w.swap(1, false))
				must(t, err)
				for _, num := range w.group("k").Drives {
					if num == w.spare {
						continue // The replacement drive gets its shards later, through repair.
					}
					if got, err := w.drives[num-1].shards.Inline(t.Context(), d.ID); err != nil || string(got) != "body" {
						t.Errorf("drive %d has %q, %v, want \"body\"", num, got, err)
					}
				}
				w.check(map[string]string{"k": "lone"})
				must(t, w.cl.Close(t.Context()))
			})
		})
	}
}

// The retry of a write whose Accept was already sent must not be subject to the free space check.
// Nearly full drives may have accepted the first attempt, and if they rejected the retry, the
// outcome of the write would be unknown.
func TestRetryOfASentWriteIsNotRejectedAsFull(t *testing.T) {
	for _, c := range []struct {
		sent  Ballot
		grows bool
	}{{Ballot{}, true}, {Ballot{Counter: 1, Proposer: 1}, false}} {
		p := newProposer(placement.Quorum{N: 4, W: 3}, KindObject, &Operation{ID: 1, Grows: true, Sent: c.sent}, mutations{})
		p.begin(Ballot{Counter: 2, Proposer: 1})
		if m := p.prepareRequest(Header{}, &Address{}, 0); m.Grows != c.grows {
			t.Errorf("sent under %v: Grows is %v", c.sent, m.Grows)
		}
	}
}
