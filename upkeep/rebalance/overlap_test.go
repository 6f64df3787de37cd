package rebalance_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// abandonedID is the ID of a replacement that a forced removal has canceled.
const abandonedID = 99

// wedge starts a new term of a transition, which wedges a partition on some drives and then stops.
func (w *world) wedge(id uint64, partition uint32, drives ...uint16) {
	w.T.Helper()
	term, _ := w.TakeOver(w.T.Context(), id)
	for _, num := range drives {
		d, _ := w.Shards(num)
		m := &metadata.WedgeRequest{Drive: num, Transition: id, Term: term,
			Partitions: []uint32{partition}, Epochs: []uint64{w.Control.Layout().Group(partition).Epoch}}
		r, err := d.Wedge(w.T.Context(), m)
		if err == nil {
			m.Floor = metadata.Ballot{Counter: r.Hint.Counter + 1<<30, Proposer: 1}
			r, err = d.Wedge(w.T.Context(), m)
		}
		if err != nil || !r.Done || len(r.Refused) > 0 {
			w.T.Fatalf("wedging drive %d: %+v, %v", num, r, err)
		}
	}
}

func TestReplacementsUnblockPartitionsThatOtherTransitionsHaveWedged(t *testing.T) {
	for name, c := range map[string]struct {
		lost     []uint16
		wedgedBy map[uint16]uint64 // by survivor
	}{
		"each replacement has one survivor":         {[]uint16{1, 2}, map[uint16]uint64{3: 10, 4: 11}},
		"an abandoned replacement has one survivor": {[]uint16{1, 2}, map[uint16]uint64{3: abandonedID, 4: 11}},
		"an abandoned replacement has the last one": {[]uint16{1, 2, 3}, map[uint16]uint64{4: abandonedID}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			small := w.Put("small", 100)
			loss := w.lose(c.lost...)
			loss.drives, loss.abandoned = c.lost, []uint64{abandonedID}
			for p := range w.Control.Layout().Partitions() {
				for num, id := range c.wedgedBy {
					w.wedge(id, p, num)
				}
			}
			w.Rebuilt()
			w.Reads("small", small)
			w.Reads("small", w.Put("small", 200))
		})
	}
}

// The shards of the first move cannot arrive until the second move has unblocked the partition.
func TestPlanUnblocksAnAbandonedPartitionWhileItsShardsMove(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	large := w.Put("large", 40<<10)
	loss, p, l := w.lose(), w.planned(), w.Control.Layout()
	g := l.Group(l.PartitionOf(1, []byte("large")))
	free := slices.DeleteFunc([]uint16{1, 2, 3, 4, 5, 6}, func(num uint16) bool { return g.Position(num) >= 0 })
	p.open([]placement.Move{
		{Partition: g.Partition, Position: 0, From: g.Drives[0], To: free[0]},
		{Partition: g.Partition, Position: 1, From: g.Drives[1], To: free[1]},
	})
	if err := w.moveMembers(p); err != nil {
		t.Fatal(err)
	}
	w.Down[g.Drives[1]].Store(true)
	w.giveUp(p, g.Drives[1])
	w.Replaces.Terms = map[uint64]uint64{}
	w.wedge(abandonedID, g.Partition, free[0], g.Drives[2], g.Drives[3])
	loss.abandoned, p.plan.Abandoned = []uint64{abandonedID}, []uint64{abandonedID}
	w.moved(p)
	w.Reads("large", large)
	w.Reads("large", w.Put("large", 100))
}

// moveMembers runs the membership phase of a plan once.
func (w *world) moveMembers(p *plans) error {
	plan, _ := p.Plan()
	m := rebalance.NewMover(plan)
	m.Term, _ = p.TakeOverPlan(w.T.Context(), plan.ID)
	return w.Healer.Parts.Moves.MoveMembers(w.T.Context(), m, false)
}

// haltingOnce is a Mover whose first swap leaves its partitions wedged. Later swaps are rejected.
type haltingOnce struct{ halting }

func (m *haltingOnce) Swap(ctx context.Context, s metadata.Swap) (metadata.SwapReport, error) {
	r, err := m.halting.Swap(ctx, s)
	if len(m.patience) > 1 {
		r.Wedged = nil
	}
	return r, err
}

func TestFailedTakeoverOfAnAbandonedPartitionIsRetriedImmediately(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 5)
	p := w.planned()
	p.open(w.drain(1)[:1])
	p.plan.Abandoned = []uint64{abandonedID}
	w.Rewire(func(c *upkeep.Config) { c.Mover = &haltingOnce{halting{Mover: c.Mover, halts: true}} })
	w.kicked()
	if err := w.Healer.Parts.Moves.Work(t.Context(), false); err != nil || !w.kicked() {
		t.Errorf("no retry was requested for the blocked partition; error: %v", err)
	}
}

// Drive 10 has joined its partitions, but cannot finish its rebuild without a plan. The plan also
// moves a slot off drive 10.
func TestPlanAndRebuildFinishTogetherAfterAnAbandonedReplacement(t *testing.T) {
	w := newWorldOf(t, object.Enabled, 7)
	w.Fill(28)
	want := w.Fill(28)
	loss, p := w.lose(1), w.planned()
	w.Down[2].Store(true)
	w.giveUp(p, 2)
	loss.abandoned = []uint64{abandonedID}
	l := w.Control.Layout()
	for _, partition := range l.PartitionsOf(2) {
		w.wedge(abandonedID, partition, slices.DeleteFunc(slices.Clone(l.Group(partition).Drives), w.Replaces.IsRetired)...)
	}
	w.Check()
	if list := w.Replaces.List(); len(list) != 1 || !list[0].Joined {
		t.Fatalf("got the replacements %+v, want one that has joined and is blocked", list)
	}
	extra := slices.DeleteFunc(w.drain(10), func(m placement.Move) bool { return m.To == 2 || l.Group(m.Partition).Position(2) >= 0 })
	p.open(append(w.drain(2), extra[0]), 2)
	p.plan.Abandoned = loss.abandoned
	w.moved(p)
	w.Rebuilt()
	w.Same(want)
}
