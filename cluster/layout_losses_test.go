package cluster

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

func TestAcceptLossCoversExactlyTheConfirmedPlan(t *testing.T) {
	m := newMoving(t, "loss", 4, 2, 2)
	m.must(&command{op: opCreateBucket, bucket: bucket.Bucket{Name: "photos"}})
	if x, ok := m.s.PendingLoss(); ok {
		t.Fatalf("a healthy store has the loss %+v", x)
	}
	lose := func(num uint16) Loss {
		m.must(&command{op: opBeginReplace, oldDrive: num, drive: newDrive(90 + uint64(num))})
		x, _ := m.s.PendingLoss()
		return x
	}
	rejects := func(what string, x Loss) {
		t.Helper()
		if _, err := m.do(&command{op: opAcceptLoss, document: x.Number}); !errs.Is(err, errs.Precondition) {
			t.Fatalf("%s: got %v, want a failed precondition", what, err)
		}
	}
	lose(1)
	two, three := lose(2), lose(3)
	if two.Partitions != nil || len(three.Uncertain.List()) != 8 {
		t.Fatalf("losses of two and three drives: %+v, %+v", two, three)
	}
	rejects("before finalization", three)
	m.must(&command{op: opFinalize, version: Version})
	rejects("an outdated plan", two)
	g := m.s.Layout().Group(0)
	if m.s.AcceptedAsLost(g) != nil || m.s.HoldsShards(0) {
		t.Fatal("the loss took effect without a confirmation")
	}
	for range 2 {
		m.must(&command{op: opAcceptLoss, document: three.Number})
	}
	b, _ := m.s.Bucket("photos")
	if len(m.s.Losses()) != 1 || len(m.s.AcceptedAsLost(g)) != 3 || !m.s.HoldsShards(0) || m.s.Restarting(three) != 8 || b.Config.Paused() == "" {
		t.Fatalf("after accepting: losses %+v, paused %q", m.s.Losses(), b.Config.Paused())
	}
	if m.s.MustYield(1, g) || !m.s.MustYield(2, g) {
		t.Error("the oldest replacement does not go first")
	}
	four := lose(4)
	if m.s.AcceptedAsLost(g) != nil {
		t.Fatal("the first confirmation covers a later loss")
	}
	m.must(&command{op: opAcceptLoss, document: four.Number})
	if got := m.s.AcceptedAsLost(g); len(got) != 4 {
		t.Errorf("accepted drives: %v, want all four", got)
	}
}

func TestCarriedLossHoldsShardsButPermitsNoRestart(t *testing.T) {
	m := newMoving(t, "carried", 4, 2, 2)
	m.must(&command{op: opFinalize, version: Version})
	accept := func() {
		x, _ := m.s.PendingLoss()
		m.must(&command{op: opAcceptLoss, document: x.Number})
	}
	lose := func(nums ...uint16) {
		for _, num := range nums {
			m.must(&command{op: opBeginReplace, oldDrive: num, drive: newDrive(90 + uint64(num))})
		}
	}
	lose(1)
	fork := m.s
	lose(2, 3)
	accept()
	other := m.s
	m.s = fork
	accept() // Both states now have a loss with the ID 1.
	m.s = m.s.WithLossesOf(other).WithLossesOf(other)
	if list := m.s.Losses(); len(list) != 2 || list[1].ID != 2 || !m.s.HoldsShards(0) || m.s.Restarting(list[1]) != 0 {
		t.Fatalf("got the losses %+v, want a second one that holds shards and can be released", list)
	}
	if x, ok := m.s.PendingLoss(); ok {
		t.Errorf("the loss %+v is pending again", x)
	}
	g := m.s.Layout().Group(0)
	if lose(2, 3); m.s.AcceptedAsLost(g) != nil {
		t.Error("the carried loss permits a restart")
	}
	if accept(); m.s.AcceptedAsLost(g) == nil {
		t.Error("the carried loss prevents a new confirmation")
	}
}

func TestReplanKeepsStartedMoves(t *testing.T) {
	m := newMoving(t, "replan", 8, 2, 2)
	m.must(&command{op: opFinalize, version: Version})
	if err := m.abandon(1); err != nil {
		t.Fatal(err)
	}
	first := m.drained(1)
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: first, leaving: []uint16{1}}})
	id := m.s.moves.plan.ID
	begin := func(x placement.Move) {
		m.must(&command{op: opBeginMoves, id: id, term: m.term(), move: moveCommand{moves: []placement.Move{x}}})
	}
	begin(first[0])
	if err := m.abandon(8); err != nil {
		t.Fatal(err)
	}
	replan := func() *command {
		l, err := m.s.Projected()
		if err != nil {
			t.Fatal(err)
		}
		var goal placement.Goal
		for _, d := range l.Drives() {
			goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: d, Leaving: m.s.Retired(d.Num)})
		}
		p, err := placement.NewPlan(l, goal)
		if err != nil {
			t.Fatal(err)
		}
		return &command{op: opReplan, id: id, move: moveCommand{moves: p.Moves, leaving: p.Leaving}}
	}
	outdated := replan()
	begin(first[1]) // The plan advances while the new moves are computed.
	m.must(outdated)
	m.must(replan())
	for _, x := range first[:2] {
		if !slices.Contains(m.s.moves.plan.Moves, placement.PlannedMove{Move: x, State: placement.MoveBegun}) {
			t.Errorf("the started move %+v was dropped", x)
		}
	}
	m.finish()
	if left := m.s.ForceRemoved(); len(left) > 0 {
		t.Errorf("drives %v are still in the layout", left)
	}
}

func TestForcedRemovalAbandonsSeveralReplacements(t *testing.T) {
	m := newMoving(t, "abandoned", 8, 2, 2)
	m.must(&command{op: opFinalize, version: Version})
	for id := uint64(1); id <= 2; id++ {
		m.must(&command{op: opBeginReplace, oldDrive: uint16(id), drive: newDrive(90 + id)})
		m.must(&command{op: opTakeOver, id: id})
	}
	dead := []uint16{1, 2, 9, 10}
	if err := m.abandon(dead...); err != nil || !slices.Equal(m.s.Abandoned(), []uint64{1, 2}) {
		t.Fatalf("abandoned replacements: %v, %v; want 1 and 2", m.s.Abandoned(), err)
	}
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: m.drained(dead...), leaving: dead}})
	if m.finish(); m.s.Abandoned() != nil {
		t.Errorf("replacements %v are remembered after the plan", m.s.Abandoned())
	}
}

func TestSupersededAttemptsListOnlyTermsThatCannotPublish(t *testing.T) {
	m := newMoving(t, "superseded", 8, 2, 2)
	check := func(when string, l *placement.Layout, want metadata.Superseded) {
		t.Helper()
		if got := m.s.SupersededAttempts(l); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: m.drained(8), leaving: []uint16{8}}})
	for id := uint64(2); id <= 3; id++ {
		m.must(&command{op: opBeginReplace, oldDrive: uint16(id), drive: newDrive(90 + id)})
		m.must(&command{op: opTakeOver, id: id})
	}
	m.must(&command{op: opFinalize, version: Version})
	if err := m.abandon(10); err != nil {
		t.Fatal(err)
	}
	before := m.s.Layout()
	m.must(&command{op: opPublishSwap, id: 2, term: 1, partitions: before.PartitionsOf(2)})
	m.must(&command{op: opTakeOver, id: 2})
	check("with an outdated layout", before, nil)
	check("with the current layout", m.s.Layout(), metadata.Superseded{1: m.s.moves.plan.Term, 2: 2, 3: math.MaxUint64})
}
