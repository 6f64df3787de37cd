package cluster

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// newReserving force-removes drive 1 of a 2+1 layout on five drives. Its plan also drains drive 2,
// or widens the partitions to 2+2. It returns an unstarted rebuild, and the move that has reserved
// the only other drive outside its partition.
func newReserving(t *testing.T, widens bool) (m *moving, rebuild, reserving placement.Move) {
	t.Helper()
	m = newReturning(t, 5, 2, 1)
	if err := m.abandon(1); err != nil {
		t.Fatal(err)
	}
	plan := moveCommand{layout: m.s.Layout().Number(), leaving: []uint16{1, 2}, moves: m.drained(1, 2)}
	if widens {
		plan.leaving = []uint16{1}
		plan.profile = profilesOf(2, 2)
		plan.moves = m.drained(1)
		for partition := range m.s.Layout().Partitions() {
			rebuilds, _ := m.of(plan.moves, partition)
			free := slices.DeleteFunc([]uint16{2, 3, 4, 5}, func(num uint16) bool {
				return m.s.Layout().Group(partition).Position(num) >= 0 || len(rebuilds) > 0 && rebuilds[0].To == num
			})
			plan.moves = append(plan.moves, placement.Move{Partition: partition, Position: 3, To: free[0]})
		}
	}
	m.must(&command{op: opApplyPlan, move: plan})
	m.must(&command{op: opTakeOverPlan, id: m.s.moves.plan.ID})

	for _, rebuild := range plan.moves {
		for _, other := range plan.moves {
			if rebuild.From == 1 && other.From != 1 && other.Partition == rebuild.Partition {
				return m, rebuild, other
			}
		}
	}
	t.Fatal("test setup: no partition has two moves")
	return nil, rebuild, reserving
}

func TestRebuildTakesTheDriveThatItsPlanHasReserved(t *testing.T) {
	for _, widens := range []bool{false, true} {
		m, rebuild, reserving := newReserving(t, widens)
		stuck := []placement.Move{rebuild}
		full := fullDrives{rebuild.To}
		if redirected, _ := m.s.chooseRebuildDestinations(stuck, full); len(redirected) > 0 {
			t.Fatalf("test setup: the rebuild is redirected as %v", redirected)
		}
		if cmd, _ := m.s.exchangeDestinations(stuck, fullDrives{rebuild.To, reserving.To}); cmd != nil {
			t.Errorf("widening %v: the rebuild gets another full drive: %v", widens, cmd.move.moves)
		}

		want := *m.s.moves.plan
		want.Moves = slices.Clone(want.Moves)
		want.Moves[want.find(rebuild)].To = reserving.To
		want.Moves[want.find(reserving)].To = rebuild.To
		cmd, remaining := m.s.exchangeDestinations(stuck, full)
		if cmd == nil || len(remaining) > 0 {
			t.Fatalf("widening %v: %v keeps its destination", widens, rebuild)
		}
		m.must(cmd)
		got := m.s.moves.plan
		if !slices.Equal(got.Moves, want.Moves) || !slices.Equal(got.Leaving, want.Leaving) || got.Total != want.Total {
			t.Errorf("widening %v: the plan is %+v, want %+v", widens, got, want)
		}
		m.wantRebuiltOn(rebuild, reserving.To)
		if members := m.s.Layout().Group(rebuild.Partition).Drives; members[reserving.Position] != rebuild.To {
			t.Errorf("widening %v: the members are %v after %v and %v", widens, members, rebuild, reserving)
		}
	}
}

func TestExchangeDoesNotUndoAChangeOfThePlan(t *testing.T) {
	for _, op := range []opCode{opRevertPlan, opTakeOverPlan} {
		m, rebuild, _ := newReserving(t, false)
		cmd, _ := m.s.exchangeDestinations([]placement.Move{rebuild}, fullDrives{rebuild.To})
		other := slices.IndexFunc(m.s.moves.plan.Moves, func(move placement.PlannedMove) bool { return move.Partition != rebuild.Partition })
		m.beginMove(m.s.moves.plan.Moves[other].Move) // This keeps a reverted plan open.
		m.must(&command{op: op, id: cmd.id})
		if _, err := m.do(cmd); !errs.Is(err, errs.Stale) {
			t.Errorf("after command %d: got %v, want a rejection of kind Stale", op, err)
		}
	}
}

func TestDestinationsAreNotExchangedAfterAStart(t *testing.T) {
	m, rebuild, _ := newReserving(t, false)
	m.beginMove(rebuild)
	if cmd, remaining := m.s.exchangeDestinations([]placement.Move{rebuild}, fullDrives{rebuild.To}); cmd != nil || len(remaining) != 1 {
		t.Errorf("got the command %+v, and %v remain", cmd, remaining)
	}
}
