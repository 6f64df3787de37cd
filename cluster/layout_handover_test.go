package cluster

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// fullDrives is a SpaceBudget in which the listed drives have no space.
type fullDrives []uint16

func (f fullDrives) Accepts(move placement.Move) bool { return !slices.Contains(f, move.To) }
func (fullDrives) Reserve(placement.Move)             {}

// newRebuilding force-removes drive 1 of a 2+1 layout, and starts the first move of its rebuild.
func newRebuilding(t *testing.T) (*moving, placement.Move) {
	t.Helper()
	m := newReturning(t, 6, 2, 1)
	if err := m.abandon(1); err != nil {
		t.Fatal(err)
	}
	list := m.drained(1)
	m.begun(list, []uint16{1}, placement.Profiles{})
	return m, list[0]
}

// redirect redirects a move whose destination is full, twice as after a lost response. It returns the
// new move.
func (m *moving) redirect(stuck placement.Move) placement.Move {
	m.t.Helper()
	redirected, remaining := m.s.chooseRebuildDestinations([]placement.Move{stuck}, fullDrives{stuck.To})
	if len(redirected) != 1 || len(remaining) > 0 {
		m.t.Fatalf("%v is redirected as %v, and %v remain", stuck, redirected, remaining)
	}
	for range 2 {
		m.must(&command{op: opRedirectRebuilds, id: m.s.moves.plan.ID, move: moveCommand{moves: redirected}})
	}
	return redirected[0]
}

func (m *moving) beginMove(move placement.Move) {
	m.t.Helper()
	m.must(&command{op: opBeginMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: []placement.Move{move}}})
}

// wantRebuiltOn finishes the plan, and checks which drive has the slot of move.
func (m *moving) wantRebuiltOn(move placement.Move, want uint16) {
	m.t.Helper()
	m.finish()
	l := m.s.Layout()
	_, hasLostDrive := l.Drive(1)
	got := l.Group(move.Partition).Drives[move.Position]
	if got != want || hasLostDrive || len(l.Moving()) > 0 || l.HasPartialSource(move.Partition, move.Position) {
		m.t.Errorf("the layout has the drives %v and the group %+v, want the slot on drive %d", l.Drives(), l.Group(move.Partition), want)
	}
}

func TestUnpublishedRebuildGetsAnotherDestination(t *testing.T) {
	m, rebuild := newRebuilding(t)
	before := *m.s.moves.plan
	redirected := m.redirect(rebuild)
	plan := m.s.moves.plan
	if redirected.From != 1 || plan.find(rebuild) >= 0 || plan.Total != before.Total || plan.Term == before.Term {
		t.Fatalf("after redirecting %v as %v, the plan is %+v", rebuild, redirected, plan)
	}
	m.wantRebuiltOn(rebuild, redirected.To)
}

// The full drive may have the only spare shard of a recent write, so it must become the source.
func TestPublishedRebuildIsHandedOver(t *testing.T) {
	m, rebuild := newRebuilding(t)
	m.publishMoves(rebuild)
	total := m.s.moves.plan.Total
	handover := m.redirect(rebuild)
	m.beginMove(handover)
	if l, err := m.s.Projected(); err != nil || l.Group(rebuild.Partition).Drives[rebuild.Position] != handover.To {
		t.Fatalf("the projected layout does not have the handover %v: %v", handover, err)
	}

	m.publishMoves(handover)
	l := m.s.Layout()
	source, _ := l.Group(rebuild.Partition).SourceAt(rebuild.Position)
	if plan := m.s.moves.plan; source != rebuild.To || plan.find(rebuild) >= 0 || plan.Total != total {
		t.Fatalf("the group is %+v and the plan %+v, want drive %d as the source", l.Group(rebuild.Partition), plan, rebuild.To)
	}
	if !l.HasPartialSource(rebuild.Partition, rebuild.Position) {
		t.Error("the source counts as having all shards")
	}
	m.wantRebuiltOn(rebuild, handover.To)
}

// The plan also moves another slot of the rebuild's partition, to the drive called wanted.
func TestRebuildDisplacesOnlyABalancingMove(t *testing.T) {
	for _, c := range []struct {
		name                       string
		othersHaveSpace, isDrain   bool
		wantRedirect, wantDisplace bool
	}{
		{name: "no other drive has space", wantRedirect: true, wantDisplace: true},
		{name: "another drive has space", othersHaveSpace: true, wantRedirect: true},
		{name: "the move drains a drive", isDrain: true},
	} {
		for _, isPublished := range []bool{false, true} {
			m, rebuild := newRebuilding(t)
			members := m.s.Layout().Group(rebuild.Partition).Drives
			outsiders := slices.DeleteFunc([]uint16{2, 3, 4, 5, 6}, func(num uint16) bool {
				return num == rebuild.To || slices.Contains(members, num)
			})
			wanted := outsiders[0]
			position := (rebuild.Position + 1) % len(members)
			other := placement.Move{Partition: rebuild.Partition, Position: position, From: members[position], To: wanted}
			position = (position + 1) % len(members)
			third := placement.Move{Partition: rebuild.Partition, Position: position, From: members[position], To: outsiders[1]}
			plan := m.s.moves.plan
			plan.Moves = append(plan.Moves, placement.PlannedMove{Move: other})
			plan.Total++
			if c.wantDisplace {
				plan.Moves = append(plan.Moves, placement.PlannedMove{Move: third})
				plan.Total++
			}
			if c.isDrain {
				plan.Leaving = append(plan.Leaving, other.From)
			}
			if isPublished {
				m.publishMoves(rebuild)
			}

			full := fullDrives{rebuild.To}
			if !c.othersHaveSpace {
				full = append(full, outsiders[1:]...)
			}
			redirected, _ := m.s.chooseRebuildDestinations([]placement.Move{rebuild}, full)
			if (len(redirected) == 1) != c.wantRedirect {
				t.Fatalf("%s, published %v: the rebuild is redirected as %v", c.name, isPublished, redirected)
			}
			if !c.wantRedirect {
				continue
			}
			for range 2 {
				m.must(&command{op: opRedirectRebuilds, id: plan.ID, move: moveCommand{moves: redirected}})
			}
			if isDisplaced := m.s.moves.plan.find(other) < 0; isDisplaced != c.wantDisplace {
				t.Errorf("%s, published %v: displaced is %v, want %v", c.name, isPublished, isDisplaced, c.wantDisplace)
			}
			if m.s.moves.plan.find(third) >= 0 {
				t.Errorf("%s, published %v: the plan keeps the move %v without the displaced one", c.name, isPublished, third)
			}
			m.wantRebuiltOn(rebuild, redirected[0].To)
		}
	}
}

func TestHandoverOutlastsTheFailureOfEitherDrive(t *testing.T) {
	for _, state := range []placement.MoveState{placement.MovePlanned, placement.MoveBegun, placement.MovePublished} {
		for _, sourceFails := range []bool{false, true} {
			m, rebuild := newRebuilding(t)
			m.publishMoves(rebuild)
			handover := m.redirect(rebuild)
			if state != placement.MovePlanned {
				m.beginMove(handover)
			}
			if state == placement.MovePublished {
				m.publishMoves(handover)
			}
			failed := handover.To
			if sourceFails {
				failed = handover.From
			}
			if err := m.abandon(failed); err != nil {
				t.Fatalf("state %d, removing drive %d of %v: %v", state, failed, handover, err)
			}

			m.finish()
			l := m.s.Layout()
			if member := l.Group(rebuild.Partition).Drives[rebuild.Position]; m.s.Retired(member) || len(l.Moving()) > 0 {
				t.Errorf("state %d, without drive %d of %v: the group is %+v", state, failed, handover, l.Group(rebuild.Partition))
			}
		}
	}
}

func TestOnlyRebuildsAreRedirected(t *testing.T) {
	m := newReturning(t, 6, 2, 1)
	move := m.firstMoveOff()
	m.begun([]placement.Move{move}, nil, placement.Profiles{})
	m.redirect(move)
	m.wantMoves(placement.PlannedMove{Move: move, State: placement.MoveBegun})
	m.publishMoves(move)
	m.redirect(move)
	m.wantMoves(placement.PlannedMove{Move: move, State: placement.MovePublished})
}

func TestRebuildsAreNotRedirectedBeforeTheUpgradeIsFinalized(t *testing.T) {
	m, rebuild := newRebuilding(t)
	m.publishMoves(rebuild)
	stuck := []placement.Move{rebuild}
	handovers, _ := m.s.chooseRebuildDestinations(stuck, fullDrives{})
	m.s.Version = 6
	_, err := m.do(&command{op: opRedirectRebuilds, id: m.s.moves.plan.ID, move: moveCommand{moves: handovers}})
	if !errs.Is(err, errs.Precondition) || m.s.IsHandover(handovers[0]) {
		t.Errorf("got %v, want a rejection of kind Precondition", err)
	}
}

// The new drive has only some shards, so neither its slots nor its replacement count as complete.
func TestDrainOfANewDriveKeepsItsReplacementOpen(t *testing.T) {
	for _, version := range []uint64{7, Version} {
		m := newMoving(t, t.Name(), 5, 2, 1)
		m.must(&command{op: opFinalize, version: version})
		m.must(&command{op: opBeginReplace, oldDrive: 1, drive: newDrive(99)})
		r := m.s.Replacements()[0]
		m.must(&command{op: opPublishSwap, id: r.ID, partitions: m.s.Layout().PartitionsOf(1)})
		m.must(&command{op: opFinishMembership, id: r.ID})
		list := m.drained(r.New)
		m.begun(list, []uint16{r.New}, placement.Profiles{})
		m.publishMoves(list[0])

		isMarked := m.s.Layout().HasPartialSource(list[0].Partition, list[0].Position)
		_, err := m.do(&command{op: opFinishReplace, id: r.ID})
		if want := version > 7; isMarked != want || errs.Is(err, errs.Busy) != want {
			t.Errorf("version %d: the slot is marked: %v; finishing the replacement returned %v", version, isMarked, err)
		}

		m.must(&command{op: opMovesDone, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: list[:1]}})
		m.must(&command{op: opFinishReplace, id: r.ID})
		m.wantRebuiltOn(list[0], list[0].To)
	}
}
