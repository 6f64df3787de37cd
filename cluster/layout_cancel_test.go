package cluster

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/placement"
)

func allOnline(uint16) bool { return true }

// revertStartedMoves reverts the open plan, including the given moves.
func (m *moving) revertStartedMoves(list []placement.Move) {
	m.t.Helper()
	m.must(&command{op: opRevertPlan, id: m.s.moves.plan.ID, move: moveCommand{moves: list}})
}

func TestRevertCancelsAStartedWidening(t *testing.T) {
	m := newLone(t, t.Name(), 2)
	m.must(&command{op: opFinalize, version: Version})
	before := m.s.Layout()
	m.begun(m.joining(3), nil, profilesOf(2, 1))
	if list := m.s.CancelableMoves(func(num uint16) bool { return num != 1 }); list != nil {
		t.Errorf("the moves %+v count as cancelable although the only member is offline", list)
	}

	term := m.term()
	m.revertStartedMoves(m.s.CancelableMoves(allOnline))
	stay := placement.Move{From: 1, To: 1}
	m.wantMoves(placement.PlannedMove{Move: stay, State: placement.MoveBegun})
	if m.term() <= term {
		t.Error("the term is unchanged, so the mover could still publish the widening")
	}

	m.publishMoves(stay)
	after := m.s.Layout()
	group := after.Group(0)
	_, open := m.s.Plan()
	if open || after.Profile() != before.Profile() || !slices.Equal(group.Drives, []uint16{1}) || group.Epoch != 2 {
		t.Errorf("got the profile %v, %+v and open plan %v, want 1+0 on drive 1 in epoch 2, and no plan", after.Profile(), group, open)
	}
}

// Nodes of the previous release would ignore the joins in the command, and their states would differ.
func TestStartedWideningIsCanceledOnlyAfterFinalization(t *testing.T) {
	m := newLone(t, t.Name(), 2)
	m.must(&command{op: opFinalize, version: 8})
	joins := m.joining(3)
	m.begun(joins, nil, profilesOf(2, 1))
	m.revertStartedMoves(joins)
	m.wantMoves(
		placement.PlannedMove{Move: joins[0], State: placement.MoveBegun},
		placement.PlannedMove{Move: joins[1], State: placement.MoveBegun},
	)
}

func TestRevertCancelsAStartedMoveToAWorkingDrive(t *testing.T) {
	m := newReturning(t, 5, 2, 2)
	move := m.firstMoveOff()
	m.begun([]placement.Move{move}, nil, placement.Profiles{})
	m.revertStartedMoves(m.s.CancelableMoves(allOnline))
	move.To = move.From
	m.wantMoves(placement.PlannedMove{Move: move, State: placement.MoveBegun})
}
