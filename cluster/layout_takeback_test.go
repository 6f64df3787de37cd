package cluster

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// newReturning is like newMoving, at the current cluster version.
func newReturning(t *testing.T, drives, k, parity int) *moving {
	t.Helper()
	m := newMoving(t, t.Name(), drives, k, parity)
	m.must(&command{op: opFinalize, version: Version})
	return m
}

// publishMoves publishes started moves with the spread of their new members.
func (m *moving) publishMoves(list ...placement.Move) {
	m.t.Helper()
	c := &command{op: opPublishMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: list}}
	for _, move := range list {
		c.move.spreads = append(c.move.spreads, uint32(m.s.Layout().SpreadAfter(move)))
	}
	m.must(c)
}

// firstMoveOff returns a move of the first slot of partition 0.
func (m *moving) firstMoveOff() placement.Move {
	return m.drained(m.s.Layout().Group(0).Drives[0])[0]
}

func (m *moving) wantMoves(want ...placement.PlannedMove) {
	m.t.Helper()
	same := func(a, b placement.PlannedMove) bool { return a.Move == b.Move && a.State == b.State }
	if got := m.s.moves.plan.Moves; !slices.EqualFunc(got, want, same) {
		m.t.Fatalf("the plan has the moves %+v, want %+v", got, want)
	}
}

func TestUnpublishedMoveIsCanceledIfItsDestinationDies(t *testing.T) {
	for _, drives := range []int{5, 9} {
		m := newReturning(t, drives, 2, 2)
		before := m.s.Layout().Group(0)
		move := m.firstMoveOff()
		m.begun([]placement.Move{move}, nil, placement.Profiles{})
		if err := m.abandon(move.To); err != nil {
			t.Fatal(err)
		}
		move.To = move.From
		m.wantMoves(placement.PlannedMove{Move: move, State: placement.MoveBegun})
		if _, err := m.s.Projected(); err != nil {
			t.Fatal(err)
		}

		m.publishMoves(move)
		after := m.s.Layout().Group(0)
		_, open := m.s.Plan()
		if open || !slices.Equal(after.Drives, before.Drives) || after.Former != nil || after.Epoch != before.Epoch+1 {
			t.Errorf("with %d drives: got %+v and open plan %v, want the members of %+v in the next epoch", drives, after, open, before)
		}
	}
}

func TestPublishedMoveReturnsIfItsDestinationDies(t *testing.T) {
	for _, drives := range []int{5, 9} {
		m := newReturning(t, drives, 2, 2)
		before := m.s.Layout().Group(0)
		move := m.firstMoveOff()
		m.begun([]placement.Move{move}, nil, placement.Profiles{})
		// The move has changed the spread, and the return must restore it.
		m.must(&command{op: opPublishMoves, id: m.s.moves.plan.ID, term: m.term(),
			move: moveCommand{moves: []placement.Move{move}, spreads: []uint32{2}}})
		if err := m.abandon(move.To); err != nil {
			t.Fatal(err)
		}
		back := onwardMove(move, move.From)
		m.must(&command{op: opRevertPlan, id: m.s.moves.plan.ID})
		m.wantMoves(placement.PlannedMove{Move: back}, placement.PlannedMove{Move: move, State: placement.MovePublished})
		if l, err := m.s.Projected(); err != nil || !slices.Equal(l.Group(0).Drives, before.Drives) {
			t.Fatalf("the projected layout does not have the original members: %v", err)
		}

		m.must(&command{op: opBeginMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: []placement.Move{back}}})
		m.publishMoves(back)
		m.wantMoves(placement.PlannedMove{Move: back, State: placement.MovePublished})
		m.finish()
		after := m.s.Layout().Group(0)
		if !slices.Equal(after.Drives, before.Drives) || after.Former != nil || after.Spread != before.Spread {
			t.Errorf("with %d drives: got %+v, want the members and the spread of %+v", drives, after, before)
		}
	}
}

func TestSourceReturnsOnlyToItsOwnSlot(t *testing.T) {
	m := newReturning(t, 5, 2, 2)
	move := m.firstMoveOff()
	m.begun([]placement.Move{move}, nil, placement.Profiles{})
	m.publishMoves(move)
	other := placement.Move{Position: 1, From: m.s.Layout().Group(0).Drives[1], To: move.From}
	if _, err := m.s.Layout().MoveOrTakeBack([]placement.Move{other}, []int{1}); !errs.Is(err, errs.Invalid) {
		t.Errorf("moving another slot to the source: got %v, want Invalid", err)
	}
}

// The source's records are outdated, so the loss needs the operator. They are also the only ones
// left.
func TestSourceDoesNotCountAsASurvivor(t *testing.T) {
	m := newReturning(t, 3, 1, 0)
	move := m.firstMoveOff()
	m.begun([]placement.Move{move}, nil, placement.Profiles{})
	m.publishMoves(move)
	if err := m.abandon(move.To); err != nil {
		t.Fatal(err)
	}
	if loss, _ := m.s.PendingLoss(); !loss.Partitions.Has(0) {
		t.Error("partition 0 needs no accepted loss")
	}
	if next := m.s.moves.plan.Moves[0]; next.To == move.From {
		t.Errorf("%+v would empty the source, although another drive can take the slot", next)
	}
}

func TestDrainIsCanceledOnlyIfTooFewDrivesRemain(t *testing.T) {
	for drives, wantCanceled := range map[int]bool{5: true, 6: false} {
		m := newReturning(t, drives, 2, 2)
		move := m.firstMoveOff()
		m.begun(m.drained(move.From), []uint16{move.From}, placement.Profiles{})
		m.publishMoves(move)
		if canceled := len(m.s.LeavingAfter([]uint16{move.To})) == 0; canceled != wantCanceled {
			t.Errorf("with %d drives: drain canceled = %v, want %v", drives, canceled, wantCanceled)
		}
		if err := m.abandon(move.To); err != nil {
			t.Fatal(err)
		}
		m.finish()
		if returned := m.s.Layout().Group(0).Drives[0] == move.From; returned != wantCanceled {
			t.Errorf("with %d drives: slot returned = %v, want %v", drives, returned, wantCanceled)
		}
	}
}

// A build of cluster version 5 would apply these commands differently.
func TestMovesGoBackOnlyAfterFinalization(t *testing.T) {
	m := newMoving(t, "version 5", 5, 2, 2)
	m.must(&command{op: opFinalize, version: 5})
	move := m.firstMoveOff()
	m.begun([]placement.Move{move}, nil, placement.Profiles{})
	m.publishMoves(move)
	m.must(&command{op: opRevertPlan, id: m.s.moves.plan.ID, move: moveCommand{moves: []placement.Move{move}}})
	m.wantMoves(placement.PlannedMove{Move: move, State: placement.MovePublished})
	dead := []uint16{move.To}
	back := []placement.Move{onwardMove(move, move.From)}
	if _, err := m.do(&command{op: opForceRemove, move: moveCommand{leaving: dead, moves: back}}); err == nil {
		t.Error("the slot returned to its source")
	}

	m.must(&command{op: opFinalize, version: Version})
	if err := m.abandon(dead...); err != nil {
		t.Fatal(err)
	}
	m.finish()
}

func TestRevertTakesBlockedMovesBack(t *testing.T) {
	m := newReturning(t, 5, 2, 2)
	before := m.s.Layout()
	list := m.drained(1)
	m.begun(list, []uint16{1}, placement.Profiles{})
	m.publishMoves(list[0])
	m.must(&command{op: opBeginMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: list[1:2]}})
	all := func(uint16) bool { return true }
	if blocked := m.s.BlockedMoves(all, func(uint16) bool { return false }); blocked != nil {
		t.Fatalf("without a full drive, %v are blocked", blocked)
	}

	blocked := m.s.BlockedMoves(all, func(num uint16) bool { return num != 1 })
	for range 2 { // The second call is a retry after a lost response.
		m.must(&command{op: opRevertPlan, id: m.s.moves.plan.ID, move: moveCommand{moves: blocked}})
	}
	canceled := list[1]
	canceled.To = 1
	m.wantMoves(placement.PlannedMove{Move: onwardMove(list[0], 1)}, placement.PlannedMove{Move: list[0], State: placement.MovePublished},
		placement.PlannedMove{Move: canceled, State: placement.MoveBegun})
	m.finish()
	if got, want := m.s.Layout().PartitionsOf(1), before.PartitionsOf(1); !slices.Equal(got, want) {
		t.Errorf("drive 1 has the partitions %v, want %v", got, want)
	}
}

func TestReplacementKeepsADrain(t *testing.T) {
	for _, role := range []string{"source", "destination"} {
		m := newReturning(t, 6, 2, 2)
		list := m.drained(1)
		m.begun(list, []uint16{1}, placement.Profiles{})
		old, drained := list[0].To, uint16(1)
		if role == "source" {
			old, drained = 1, 7
		}
		m.must(&command{op: opBeginReplace, oldDrive: old, drive: newDrive(99)})
		if p := m.s.moves.plan; p.Total != len(list) || !slices.Equal(p.Leaving, []uint16{drained}) {
			t.Fatalf("after replacing the %s, the plan is %+v, want %d moves that drain drive %d", role, p, len(list), drained)
		}
		if _, err := m.do(&command{op: opReleaseDrive, id: m.s.moves.plan.ID, term: m.term(), oldDrive: drained}); err == nil {
			t.Fatalf("drive %d was released too early", drained)
		}
		m.replace()
		m.finish()
		if _, inLayout := m.s.Layout().Drive(drained); inLayout || len(m.s.Layout().Drives()) != 5 {
			t.Errorf("after replacing the %s, the layout has the drives %v", role, m.s.Layout().Drives())
		}
	}
}

func TestReplacementKeepsAWidening(t *testing.T) {
	m := newReturning(t, 4, 1, 0)
	list := m.joining(4)
	m.begun(list, nil, profilesOf(2, 2))
	m.must(&command{op: opBeginReplace, oldDrive: list[0].To, drive: newDrive(99)})
	m.replace()
	for partition := range m.s.Layout().Partitions() {
		var joins []placement.Move
		for _, move := range m.s.moves.plan.Moves {
			if move.Partition == partition {
				joins = append(joins, move.Move)
			}
		}
		if len(joins) != 3 {
			t.Fatalf("partition %d has the joins %v, want 3", partition, joins)
		}
		c := command{op: opBeginMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: joins}}
		m.must(&c)
		c.op = opPublishMoves
		c.move.spreads = []uint32{1, 1, 1}
		m.must(&c)
	}
	m.finish()
	if l := m.s.Layout(); l.Narrow() > 0 || l.N() != 4 {
		t.Errorf("%d partitions are narrower than %s, want none narrower than 2+2", l.Narrow(), l.Profile())
	}
}

// A move off a retired drive has no source to return to. A larger destination can finish it.
func TestFullDestinationOfARebuildCanBeReplaced(t *testing.T) {
	m := newReturning(t, 5, 2, 2)
	if err := m.abandon(1); err != nil {
		t.Fatal(err)
	}
	list := m.drained(1)
	m.begun(list, []uint16{1}, placement.Profiles{})
	m.publishMoves(list[0])
	online := func(num uint16) bool { return num != 1 }
	full := func(num uint16) bool { return num == list[0].To }
	if blocked := m.s.BlockedMoves(online, full); blocked != nil {
		t.Errorf("%v can return to a retired drive", blocked)
	}

	m.must(&command{op: opBeginReplace, oldDrive: list[0].To, drive: newDrive(99)})
	m.replace()
	m.finish()
	if l := m.s.Layout(); len(l.Drives()) != 4 || len(l.Moving()) > 0 || l.Group(list[0].Partition).Drives[list[0].Position] != 6 {
		t.Errorf("the layout has the drives %v and the group %+v", l.Drives(), l.Group(list[0].Partition))
	}
}
