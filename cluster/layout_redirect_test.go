package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// begun applies a plan and starts the moves that belong to the partition of its first move.
func (m *moving) begun(list []placement.Move, leaving []uint16, profile placement.Profiles) {
	m.t.Helper()
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: list, leaving: leaving, profile: profile}})
	id := m.s.moves.plan.ID
	m.must(&command{op: opTakeOverPlan, id: id})
	first, _ := m.of(list, list[0].Partition)
	m.must(&command{op: opBeginMoves, id: id, term: m.term(), move: moveCommand{moves: first}})
}

// abandon force-removes the drives, using the successors that State.Successors chooses.
func (m *moving) abandon(drives ...uint16) error {
	m.t.Helper()
	successors, err := m.s.successorsAtOwnVersion(drives, func(num uint16) bool { return !slices.Contains(drives, num) })
	if err != nil {
		m.t.Fatal(err)
	}
	_, err = m.do(&command{op: opForceRemove, move: moveCommand{leaving: drives, moves: successors}})
	return err
}

// So many other members of a partition are force-removed that a started move cannot finish. The
// move must be redirected, so that its destination drive replaces one of the removed members.
func TestStartedMoveIsRedirectedIfTooFewMembersRemain(t *testing.T) {
	m := newMoving(t, "turned", 9, 4, 2)
	from := m.s.Layout().Group(0).Drives[0]
	list := slices.DeleteFunc(m.drained(from), func(x placement.Move) bool { return x.Partition != 0 })
	mv := list[0]
	m.begun(list, nil, placement.Profiles{})
	members := m.s.Layout().Group(0).Drives
	one, two := members[1], members[2]
	if err := m.abandon(one); err != nil {
		t.Fatal(err)
	}
	if got := m.s.moves.plan.Moves; len(got) != 1 || got[0].Move != mv || got[0].State != placement.MoveBegun {
		t.Fatalf("with five of six members left, the move is %+v, want it unchanged", got)
	}
	if _, err := m.do(&command{op: opForceRemove, move: moveCommand{leaving: []uint16{two}, moves: []placement.Move{{Partition: 0, Position: 1, From: one, To: from}}}}); !errs.Is(err, errs.Stale) {
		t.Errorf("moving a member to another slot: %v", err)
	}
	before := m.term()
	if err := m.abandon(two); err != nil {
		t.Fatal(err)
	}
	if m.term() == before {
		t.Error("superseded movers can still publish")
	}
	want := placement.Move{Partition: 0, Position: 1, From: one, To: mv.To}
	if got := m.s.moves.plan.Moves; len(got) != 1 || got[0].Move != want || got[0].State != placement.MoveBegun {
		t.Fatalf("with four of six members left, the move is %+v, want %+v", got, want)
	}
	m.finish()
	if g := m.s.Layout().Group(0); g.Drives[0] != from || g.Drives[1] != mv.To {
		t.Errorf("the partition has %v", g.Drives)
	}
}

// A move is redirected while the shards of another position in the same partition are still being
// copied. That other move must stay in the plan, because only its completion clears the position's
// source drive. A mover never starts two moves in one partition, but the state machine allows it.
func TestRedirectKeepsMovesWhoseShardsAreBeingCopied(t *testing.T) {
	m := newMoving(t, "on their way", 9, 4, 2)
	g := m.s.Layout().Group(0)
	free := slices.DeleteFunc(slices.Clone(m.s.Layout().Drives()), func(d placement.Drive) bool { return g.Position(d.Num) >= 0 })
	list := []placement.Move{{Position: 0, From: g.Drives[0], To: free[0].Num}, {Position: 1, From: g.Drives[1], To: free[1].Num}}
	m.begun(list, nil, placement.Profiles{})
	m.must(&command{op: opPublishMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: list[:1], spreads: []uint32{6}}})
	if err := m.abandon(g.Drives[2], g.Drives[3]); err != nil {
		t.Fatal(err)
	}
	turned := placement.Move{Position: 2, From: g.Drives[2], To: free[1].Num}
	if p := m.s.moves.plan; p.Total != 2 || len(p.Moves) != 2 || p.Moves[0].Move != list[0] || p.Moves[1].Move != turned {
		t.Fatalf("the plan is %+v, want %+v and %+v", p, list[0], turned)
	}
	m.finish()
	if left := m.s.Layout().Moving(); len(left) > 0 {
		t.Errorf("the plan has finished, but shards are still moving: %v", left)
	}
}

// A mover starts a move in a partition right after the partition was widened, and the move is then
// redirected. The published joins must be dropped from the plan, so that all builds compute the
// same plan.
func TestRedirectDropsPublishedJoins(t *testing.T) {
	m := newMoving(t, "joined", 9, 3, 2)
	joins, _ := m.of(m.joining(6), 0)
	g := m.s.Layout().Group(0)
	free := slices.DeleteFunc(slices.Clone(m.s.Layout().Drives()), func(d placement.Drive) bool { return g.Position(d.Num) >= 0 || d.Num == joins[0].To })
	mv := placement.Move{Position: 0, From: g.Drives[0], To: free[0].Num}
	m.begun(append(joins, mv), nil, profilesOf(4, 2))
	m.must(&command{op: opPublishMoves, id: m.s.moves.plan.ID, term: m.term(), move: moveCommand{moves: joins, spreads: []uint32{6}}})
	if err := m.abandon(g.Drives[1], g.Drives[2]); err != nil {
		t.Fatal(err)
	}
	turned := placement.Move{Position: 1, From: g.Drives[1], To: mv.To}
	if p := m.s.moves.plan; p.Total != 1 || len(p.Moves) != 1 || p.Moves[0].Move != turned {
		t.Fatalf("the plan is %+v, want only %+v", p, turned)
	}
	m.finish()
	if now := m.s.Layout().Group(0).Drives; len(now) != 6 || now[5] != joins[0].To {
		t.Errorf("the partition has %v", now)
	}
}

// A plan drains a drive, but a redirected move leaves the drive in one partition. The plan must
// finish without waiting for the drive to leave the layout.
func TestADriveThatStaysIsNotWaitedFor(t *testing.T) {
	m := newMoving(t, "stays", 9, 4, 2)
	from := m.s.Layout().Group(0).Drives[0]
	members := m.s.Layout().Group(0).Drives
	m.begun(m.drained(from), []uint16{from}, placement.Profiles{})
	if err := m.abandon(members[1], members[2]); err != nil {
		t.Fatal(err)
	}
	if got := m.s.moves.plan.Leaving; len(got) != 0 {
		t.Errorf("the drives %v are being drained, want none, because drive %d stays a member", got, from)
	}
	m.finish()
	if _, there := m.s.Layout().Drive(from); !there || m.s.Retired(from) {
		t.Error("a drive that is still a member was removed")
	}
}

// One of a partition's two members fails permanently while the partition is being widened.
func TestStartedWideningIsRedirectedIfTooFewMembersRemain(t *testing.T) {
	m := newMoving(t, "turned", 6, 1, 1)
	list, _ := m.of(m.joining(4), 3)
	m.begun(list, nil, profilesOf(2, 2))
	members := m.s.Layout().Group(3).Drives
	// Replacing the dead drive must be rejected, because the widening could then never finish.
	if _, err := m.do(&command{op: opBeginReplace, oldDrive: members[1], drive: newDrive(99)}); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "--dead") {
		t.Errorf("replacing the drive returned %v, want Precondition with advice to use --dead", err)
	}
	if err := m.abandon(members[1]); err != nil {
		t.Fatal(err)
	}
	want := placement.Move{Partition: 3, Position: 1, From: members[1], To: list[0].To}
	if got := m.s.moves.plan.Moves; len(got) != 1 || got[0].Move != want || got[0].State != placement.MoveBegun {
		t.Fatalf("with one of two members left, the moves are %+v, want %+v", got, want)
	}
	if l := m.s.Layout(); l.Widening() || l.Profile() != (erasure.Profile{Data: 1, Parity: 1}) {
		t.Errorf("no partition is being widened, but the layout has the profile %s", l.Profile())
	}
	m.finish()
	if g := m.s.Layout().Group(3); !slices.Equal(g.Drives, []uint16{members[0], list[0].To}) {
		t.Errorf("the partition has %v", g.Drives)
	}
}

// The destination drive of a started move fails together with two members of the partition. The
// redirected move must get a new destination.
func TestRedirectedMoveReplacesDeadDestination(t *testing.T) {
	m := newMoving(t, "both", 40, 4, 2)
	from := m.s.Layout().Group(0).Drives[0]
	members := m.s.Layout().Group(0).Drives
	list := slices.DeleteFunc(m.drained(from), func(x placement.Move) bool { return x.Partition != 0 })
	m.begun(list, nil, placement.Profiles{})
	if err := m.abandon(members[1], members[2], list[0].To); err != nil {
		t.Fatal(err)
	}
	got := m.s.moves.plan.Moves
	if len(got) != 1 || got[0].From != members[1] || got[0].To == list[0].To || slices.Contains(members, got[0].To) {
		t.Fatalf("the move is %+v of members %v", got, members)
	}
	m.finish()
}

// A drive replacement starts after the mover has read the layout but before it starts its moves.
// The mover's command must fail as stale, so that the mover reloads the plan.
func TestReplacementForcesMoverToReloadPlan(t *testing.T) {
	m := newMoving(t, "again", 9, 4, 2)
	members := m.s.Layout().Group(0).Drives
	list := slices.DeleteFunc(m.drained(members[0]), func(x placement.Move) bool { return x.Partition != 0 })
	m.must(&command{op: opApplyPlan, move: moveCommand{layout: m.s.Layout().Number(), moves: list}})
	id := m.s.moves.plan.ID
	m.must(&command{op: opTakeOverPlan, id: id})
	before := m.term()
	m.must(&command{op: opBeginReplace, oldDrive: members[1], drive: newDrive(99)})
	if _, err := m.do(&command{op: opBeginMoves, id: id, term: before, move: moveCommand{moves: list}}); !errs.Is(err, errs.Stale) {
		t.Errorf("starting moves under a superseded term: got %v, want an error of kind Stale", err)
	}
}
