package metadata

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// forced returns a Swap that replaces the first of the drives, whose loss has been accepted.
func (w *swapWorld) forced(lost ...uint16) Swap {
	for _, num := range lost {
		w.gone(num, true)
	}
	sw := w.swap(lost[0], true)
	sw.Lost = func(placement.Group) []uint16 { return lost }
	return sw
}

// Each survivor has its own promise and fence, and was wedged by a different transition.
func TestForcedSwapKeepsTheFencesAndPromisesOfEverySurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 0)
		ctx, g := t.Context(), w.group("k")
		var highest Ballot
		for num := uint16(5); num <= 6; num++ {
			d, h := w.drives[num-1], w.cl.header(ctx, &g, g.Position(num), 0)
			highest = Ballot{Counter: uint64(num) << 55, Proposer: 1}
			_, err := d.Prepare(ctx, &PrepareRequest{Header: h, Address: addr("k"), Ballot: highest})
			must(t, err)
			must(t, d.Fence(ctx, &FenceRequest{Header: h, Bucket: 100 + uint64(num), Epoch: 3}))
			highest.Counter++
			_, err = d.Wedge(ctx, &WedgeRequest{Transition: uint64(num), Term: 1, Floor: highest, Partitions: []uint32{0}, Epochs: []uint64{1}})
			must(t, err)
		}
		swap := func(superseded Superseded) error {
			sw := w.forced(1, 2, 3, 4)
			sw.Fences, sw.Superseded = []Fence{{Bucket: 105, Epoch: 2}, {Bucket: 107, Epoch: 3}}, superseded
			_, err := w.cl.Swap(ctx, sw)
			return err
		}
		for _, superseded := range []Superseded{nil, {5: 2}, {5: 2, 6: 1}} {
			if err := swap(superseded); !errs.Is(err, errs.Unavailable) {
				t.Fatalf("with %v, an attempt can still publish: got %v, want unavailable", superseded, err)
			}
		}
		must(t, swap(Superseded{5: 2, 6: 2}))
		must(t, w.cl.Close(ctx))
		for _, num := range []uint16{5, 6, w.spare} {
			d := w.drives[num-1]
			d.kv.crash(0)
			w.restart(int(num) - 1)
			if r := d.epochRow(0); !r.serves(2) || !highest.Less(r.floor) {
				t.Errorf("drive %d: got %+v, want epoch 2 with a floor above %v", num, r, highest)
			}
			if f := d.fences; f[105] != 3 || f[106] != 3 || f[107] != 3 {
				t.Errorf("drive %d: got the fences %v, want epoch 3 for buckets 105 to 107", num, f)
			}
		}
	})
}

// A move off drive 2 stops at each of its messages in turn. The replacement of drive 1, which has
// another new drive, must then take over without losing a write.
func TestAnotherTransitionTakesOverAtAnyMessage(t *testing.T) {
	everyMessage(t, 0, 20, func(t *testing.T, i int) bool {
		w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
		w.drives = append(w.drives, &testDrive{kv: &memKV{}, shards: newMemShards()})
		w.restart(len(w.drives) - 1)
		want := w.fill(4)
		w.gone(1, true)
		w.loneRow("k0", 2)
		first := w.swap(2, false)
		first.Transition, first.New = 8, w.spare+1
		first.Publish = func(context.Context, []uint32) error { return errs.E("test", errs.Stale, "superseded") }
		ctx, spared := w.killing(i)
		_, err := w.cl.Swap(ctx, first)
		finished := ctx.Err() == nil
		if spared(); finished && !errs.Is(err, errs.Stale) {
			t.Fatalf("message %d: got %v, want a rejected Publish", i, err)
		}
		second := w.swap(1, true)
		second.Superseded = Superseded{first.Transition: first.Term + 1}
		publish := second.Publish
		second.Publish = func(ctx context.Context, list []uint32) error {
			first.Superseded = Superseded{second.Transition: second.Term}
			if _, err := w.cl.Swap(ctx, first); !errs.Is(err, errs.Unavailable) {
				t.Errorf("message %d: the superseded attempt got %v, want unavailable", i, err)
			}
			return publish(ctx, list)
		}
		w.continued(0, second, fmt.Sprint("message ", i))
		want["k0"] = "lone"
		w.check(want)
		w.rewrite(want)
		w.check(want)
		must(t, w.cl.Close(t.Context()))
		return finished
	})
}

func TestOnlyForcedSwapsTolerateDamagedInlineData(t *testing.T) {
	for _, lost := range [][]uint16{{1}, {1, 2}, {1, 2, 3}} {
		synctest.Test(t, func(t *testing.T) {
			w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 0)
			w.fill(4)
			w.reopen()
			ctx, g, b := t.Context(), w.group("k"), Ballot{Counter: 1 << 55, Proposer: 1}
			data := Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 1, Parity: 3}, Size: 4}
			d, h := w.drives[3], w.cl.header(ctx, &g, g.Position(4), 0)
			_, err := d.Prepare(ctx, &PrepareRequest{Header: h, Address: addr("k"), Ballot: b, Room: true})
			must(t, err)
			_, err = d.Accept(ctx, &AcceptRequest{Header: h, Address: addr("k"), Ballot: b, Body: &Persist{Data: data, Inline: []byte("body")},
				State: State{ID: b, NextSeq: 2, WithBody: true, Current: &Version{Kind: VersionObject, Seq: 1, Data: &data}}})
			must(t, err)
			d.shards.shards[pinName(data.ID, 0)] = []byte(damagedInline)

			_, err = w.cl.Swap(ctx, w.forced(lost...))
			if short := len(lost) > 2; short != (err == nil) || short != (w.group("k").Epoch == 2) {
				t.Errorf("without drives %v: epoch %d, error %v; want a new epoch: %v", lost, w.group("k").Epoch, err, short)
			}
			must(t, w.cl.Close(ctx))
		})
	}
}
