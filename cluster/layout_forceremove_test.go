package cluster

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// drained returns the moves that take all partitions off the given drives.
func (m *moving) drained(drives ...uint16) (list []placement.Move) {
	l := m.s.Layout()
	for p := range l.Partitions() {
		row := slices.Clone(l.Group(p).Drives)
		for pos, num := range l.Group(p).Drives {
			if !slices.Contains(drives, num) {
				continue
			}
			for _, d := range l.Drives() {
				if !slices.Contains(row, d.Num) && !slices.Contains(drives, d.Num) {
					row = append(row, d.Num)
					list = append(list, placement.Move{Partition: p, Position: pos, From: num, To: d.Num})
					break
				}
			}
		}
	}
	return list
}

func TestForceRemovedDrivesLeaveTheLayout(t *testing.T) {
	m := newMoving(t, "given up", 7, 2, 2)
	m.s.Version = Version
	original := m.s.Layout()
	forceRemove := func(drives ...uint16) error {
		_, err := m.do(&command{op: opForceRemove, move: moveCommand{leaving: drives}})
		return err
	}
	if err := forceRemove(99); !errs.Is(err, errs.NotFound) {
		t.Errorf("a nonexistent drive: %v", err)
	}
	if err := forceRemove(1, 2, 3, 4); !errs.Is(err, errs.Precondition) {
		t.Errorf("force-removing so many drives that too few remain returned %v, want Precondition", err)
	}
	for range 2 { // The second call is a retry after a lost response.
		if err := forceRemove(1, 2); err != nil {
			t.Fatal(err)
		}
	}
	if got := m.s.ForceRemoved(); !slices.Equal(got, []uint16{1, 2}) {
		t.Fatalf("the force-removed drives are %v", got)
	}
	if _, err := m.do(&command{op: opBeginReplace, oldDrive: 1, drive: newDrive(50)}); !errs.Is(err, errs.Invalid) {
		t.Errorf("replacing a force-removed drive: %v", err)
	}
	to := placement.Move{Partition: 0, From: 3, To: 1}
	for p := range m.s.Layout().Partitions() {
		if g := m.s.Layout().Group(p); g.Position(3) >= 0 && g.Position(1) < 0 {
			to.Partition, to.Position = p, g.Position(3)
		}
	}
	if _, err := m.do(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: []placement.Move{to}}}); !errs.Is(err, errs.Invalid) {
		t.Errorf("a plan that assigns a slot to a force-removed drive: %v", err)
	}
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: m.drained(1, 2), leaving: []uint16{1, 2}}})
	m.finish()
	for _, num := range []uint16{1, 2} {
		if _, there := m.s.Layout().Drive(num); there || !m.s.Retired(num) {
			t.Errorf("drive %d is still in the layout", num)
		}
		if d, _ := original.Drive(num); m.s.WasDrained(num, d.ID) {
			t.Errorf("drive %d counts as drained", num)
		}
	}
	if len(m.s.ForceRemoved()) > 0 {
		t.Errorf("still listed as force-removed: %v", m.s.ForceRemoved())
	}
}

// A node fails permanently while one of its drives is being replaced. The partitions that the
// replacement drive has not taken over must move to other drives, using the layout transition that
// the replacement started, on which those partitions may be blocked.
func TestAReplacementOfADeadNodeIsTakenOver(t *testing.T) {
	for _, c := range []struct {
		name  string
		begun bool
		taken int // number of partitions already swapped to the replacement drive
	}{{"not started", false, 0}, {"started", true, 0}, {"it is half done", true, 3}, {"all partitions are taken", true, 99}} {
		m := newMoving(t, c.name, 9, 2, 2)
		m.must(&command{op: opBeginReplace, oldDrive: 1, drive: newDrive(99)})
		r := m.s.Replacements()[0]
		parts := m.s.Layout().PartitionsOf(1)
		if c.begun {
			m.must(&command{op: opTakeOver, id: r.ID})
			r = m.s.Replacements()[0]
			if n := min(c.taken, len(parts)); n > 0 {
				m.must(&command{op: opPublishSwap, id: r.ID, term: r.Term, partitions: parts[:n]})
			}
		}
		left := m.s.Layout().PartitionsOf(1)
		if c.begun && len(left) > 0 {
			if _, err := m.do(&command{op: opForceRemove, move: moveCommand{leaving: []uint16{1, r.New}}}); !errs.Is(err, errs.Stale) {
				t.Errorf("%s: without successors: %v", c.name, err)
			}
		}
		for range 2 { // The second call is a retry after a lost response.
			if err := m.abandon(1, r.New); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
		}
		if !slices.Equal(m.s.ForceRemoved(), []uint16{1, r.New}) || len(m.s.Replacements()) != 0 {
			t.Errorf("%s: the force-removed drives are %v, and the replacements %+v", c.name, m.s.ForceRemoved(), m.s.Replacements())
		}
		if _, err := m.do(&command{op: opPublishSwap, id: r.ID, term: r.Term, partitions: left}); !errs.Is(err, errs.NotFound) {
			t.Errorf("%s: the superseded mover can publish: %v", c.name, err)
		}
		plan, open := m.s.Plan()
		if open != (c.begun && len(left) > 0) || open && (plan.ID != r.ID || plan.Term <= r.Term || len(plan.Moves) != len(left)) {
			t.Fatalf("%s: %d partitions are left, and the plan is %+v", c.name, len(left), plan)
		}
		m.finish()
		if got := m.s.Layout().PartitionsOf(1); open && len(got) > 0 {
			t.Errorf("%s: the previous drive still has %v", c.name, got)
		}
		m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: m.drained(1, r.New), leaving: []uint16{1, r.New}}})
		m.finish()
		if list := m.s.ForceRemoved(); len(list) > 0 {
			t.Errorf("%s: still in the layout: %v", c.name, list)
		}
	}
}

// Force-removing the drives of a running replacement must be rejected while a plan is open.
// Concurrent transitions would have to share one number, but the plan already has a different one.
func TestReplacementIsNotTakenOverWhileAPlanIsOpen(t *testing.T) {
	m := newMoving(t, "beside a plan", 9, 2, 2)
	m.must(&command{op: opBeginReplace, oldDrive: 1, drive: newDrive(99)})
	r := m.s.Replacements()[0]
	m.must(&command{op: opTakeOver, id: r.ID})
	var list []placement.Move
	for p := range m.s.Layout().Partitions() {
		g := m.s.Layout().Group(p)
		for to := uint16(2); to <= 9 && g.Position(1) < 0 && len(list) == 0; to++ {
			if g.Position(to) < 0 {
				list = append(list, placement.Move{Partition: p, From: g.Drives[0], To: to})
			}
		}
	}
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: list}})
	if err := m.abandon(1, r.New); !errs.Is(err, errs.Precondition) {
		t.Fatalf("got %v", err)
	}
	m.must(&command{op: opRevertPlan, id: m.s.moves.plan.ID})
	if err := m.abandon(1, r.New); err != nil {
		t.Fatal(err)
	}
}

func TestLossesAreReportedByPartition(t *testing.T) {
	// Every partition uses all four drives. The quorums W and Z are both 3.
	m := newMoving(t, "losses", 4, 2, 2)
	for lost, stuck := range []int{0, 0, 0, 8} {
		if x := m.s.LossesOf([]uint16{1, 2, 3}[:lost]); len(x.Stuck) != stuck {
			t.Errorf("without %d drives: got %+v, want %d stuck partitions", lost, x, stuck)
		}
	}
}

// A destination drive fails permanently after it became a partition member but before it received
// its shards. A successor must take its position and receive the shards from the original source
// drive.
func TestSlotsOfADeadDestinationDriveAreReassigned(t *testing.T) {
	m := newMoving(t, "successor", 7, 2, 2)
	l := m.s.Layout()
	list := m.drained(1)
	dead := list[0].To
	list = slices.DeleteFunc(list, func(x placement.Move) bool { return x.To != dead })[:1]
	mv := list[0]
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: l.Number(), moves: list}})
	id := m.s.moves.plan.ID
	m.must(&command{op: opTakeOverPlan, id: id})
	m.must(&command{op: opBeginMoves, id: id, term: m.term(), move: moveCommand{moves: list}})
	m.must(&command{op: opPublishMoves, id: id, term: m.term(), move: moveCommand{moves: list, spreads: []uint32{1}}})
	forceRemove := &command{op: opForceRemove, move: moveCommand{leaving: []uint16{dead}}}
	if _, err := m.do(forceRemove); !errs.Is(err, errs.Stale) {
		t.Fatalf("without a successor: %v", err)
	}
	var err error
	if forceRemove.move.moves, err = m.s.successorsAtOwnVersion([]uint16{dead}, func(num uint16) bool { return true }); err != nil || len(forceRemove.move.moves) != 1 {
		t.Fatalf("the successors are %v, %v", forceRemove.move.moves, err)
	}
	successor := forceRemove.move.moves[0].To
	before := m.term()
	m.must(forceRemove)
	if m.term() == before {
		t.Error("the mover is not forced to reload the plan")
	}
	if _, err := m.do(&command{op: opMovesDone, id: id, term: m.term(), move: moveCommand{moves: list}}); !errs.Is(err, errs.Invalid) {
		t.Errorf("all shards are on a force-removed drive: %v", err)
	}
	// Reverting keeps the successor's move, which belongs to a started move.
	m.must(&command{op: opRevertPlan, id: id})
	then := []placement.Move{{Partition: mv.Partition, Position: mv.Position, From: dead, To: successor}}
	m.must(&command{op: opBeginMoves, id: id, term: m.term(), move: moveCommand{moves: then}})
	m.must(&command{op: opPublishMoves, id: id, term: m.term(), move: moveCommand{moves: then, spreads: []uint32{1}}})
	g := m.s.Layout().Group(mv.Partition)
	if former, _ := g.SourceAt(mv.Position); g.Drives[mv.Position] != successor || former != mv.From {
		t.Fatalf("the position has drive %d with the source %d, want drive %d with %d", g.Drives[mv.Position], former, successor, mv.From)
	}
	m.must(&command{op: opMovesDone, id: id, term: m.term(), move: moveCommand{moves: []placement.Move{{Partition: mv.Partition, Position: mv.Position, From: mv.From, To: successor}}}})
	if _, open := m.s.Plan(); open || len(m.s.Layout().Moving()) > 0 {
		t.Errorf("the plan is not over: %+v", m.s.moves)
	}
}
