package metadata

import (
	"testing"

	"github.com/ostraka/ostraka/placement"
)

// TestEvaluateReadAgainstEveryCombination compares evaluateRead with a simple model for every
// combination of replies from four drives. The replies cover two states, and the second state
// appears under two different ballots.
func TestEvaluateReadAgainstEveryCombination(t *testing.T) {
	q := placement.Quorum{N: 4, W: 3, R: 2}
	row := func(at, id uint64, decided bool) *ReadReply {
		return &ReadReply{Row: &Row{Ballot: Ballot{Counter: at, Proposer: 0}, Decided: decided, State: State{ID: Ballot{Counter: id, Proposer: 0}}}}
	}
	kinds := []*ReadReply{nil, {}, row(1, 1, false), row(1, 1, true), row(2, 2, false), row(2, 2, true), row(3, 2, false), row(3, 2, true)}
	n := len(kinds)
	for code := range n * n * n * n {
		replies := make([]*ReadReply, 4)
		for i, c := 0, code; i < 4; i, c = i+1, c/n {
			replies[i] = kinds[c%n]
		}
		responded := 0
		carry := 0
		known := false
		var top *Row
		for _, r := range replies {
			if r != nil {
				responded++
				if r.Row != nil && (top == nil || top.Ballot.Less(r.Row.Ballot)) {
					top = r.Row
				}
			}
		}
		for _, r := range replies {
			if r != nil && r.Row != nil && top != nil && r.Row.State.ID == top.State.ID {
				known = known || r.Row.Decided
				if r.Row.Ballot == top.Ballot {
					carry++
				}
			}
		}
		got, enough := evaluateRead(q, replies)
		if enough != (responded >= q.R) {
			t.Fatalf("case %d: quorum reported as %v with %d replies, want the opposite", code, enough, responded)
		}
		if !enough {
			continue
		}
		if want := top == nil || known || carry >= q.W; got.chosen != want {
			t.Fatalf("case %d: chosen %v, want %v", code, got.chosen, want)
		}
		if (got.row == nil) != (top == nil) || top != nil && got.row.Ballot != top.Ballot {
			t.Fatalf("case %d: row %+v, want %+v", code, got.row, top)
		}
	}
}

func TestEvaluateAccept(t *testing.T) {
	at := func(n uint64) Ballot { return Ballot{Counter: n, Proposer: 0} }
	before := &Row{Ballot: at(2), Decided: true, State: State{ID: at(2), Older: 3}}
	undecided := &Row{Ballot: at(4), State: State{ID: at(4), Prev: at(2), Older: 4}, Undo: &Undo{Row: before, Added: []uint64{9}}}
	lossy := &Row{Ballot: at(4), State: State{ID: at(4), Prev: at(2), Older: 4}, Undo: &Undo{Lossy: true}}
	for _, c := range []struct {
		name    string
		l       localState
		b       uint64
		id      uint64
		prev    uint64
		older   uint64
		whole   bool
		verdict verdict
		how     applyMethod
	}{
		{"the first state of all", localState{}, 1, 1, 0, 0, false, verdictApply, applyDelta},
		{"under the promise itself", localState{promise: at(5)}, 5, 5, 0, 0, false, verdictApply, applyDelta},
		{"below a promise", localState{promise: at(5)}, 4, 4, 0, 0, false, verdictReject, applyImpossible},
		{"below the floor", localState{floor: at(5)}, 4, 4, 0, 0, false, verdictReject, applyImpossible},
		{"below the epoch's initial ballot", localState{epochFloor: at(5)}, 4, 4, 0, 0, false, verdictReject, applyImpossible},
		{"at the epoch's initial ballot: nothing was dropped", localState{epochFloor: at(5)}, 5, 5, 0, 0, false, verdictReject, applyImpossible},
		{"at the floor: it was dropped here", localState{floor: at(5)}, 5, 5, 0, 0, false, verdictDuplicate, applyBallot},
		{"the same ballot again, in spite of a promise", localState{row: undecided, promise: at(9)}, 4, 4, 2, 4, false, verdictDuplicate, applyBallot},
		{"older than the row", localState{row: undecided}, 3, 3, 2, 4, false, verdictReject, applyImpossible},
		{"the same state under a newer ballot", localState{row: undecided}, 6, 4, 2, 4, false, verdictApply, applyBallot},
		{"computed from the row", localState{row: undecided}, 6, 6, 4, 5, false, verdictApply, applyDelta},
		{"computed from the state before the undecided one", localState{row: undecided}, 6, 6, 2, 4, false, verdictApply, applyRedo},
		{"the state before the undecided one", localState{row: undecided}, 6, 2, 1, 3, false, verdictApply, applyRevert},
		{"no way back", localState{row: lossy}, 6, 6, 2, 4, false, verdictBehind, applyImpossible},
		{"a decided row is never undone", localState{row: before}, 6, 6, 1, 4, false, verdictBehind, applyImpossible},
		{"computed from a state that is missing", localState{row: before}, 6, 6, 5, 4, false, verdictBehind, applyImpossible},
		{"with all its version rows", localState{row: before}, 6, 6, 5, 4, true, verdictApply, applyWhole},
		{"without version rows", localState{row: before}, 6, 6, 5, 0, false, verdictApply, applyReplace},
		{"nothing here, and a delta to something", localState{}, 6, 6, 5, 4, false, verdictBehind, applyImpossible},
	} {
		s := &State{ID: at(c.id), Older: c.older}
		if c.prev != 0 {
			s.Prev = at(c.prev)
		}
		if v, h := evaluateAccept(&c.l, at(c.b), s, c.whole); v != c.verdict || v == verdictApply && h != c.how {
			t.Errorf("%s: verdict %d, how %d; want %d, %d", c.name, v, h, c.verdict, c.how)
		}
	}
}

func TestEvaluateInstallAgainstFloors(t *testing.T) {
	r := &Row{Ballot: Ballot{Counter: 5, Proposer: 0}, Decided: true, State: State{ID: Ballot{Counter: 5, Proposer: 0}}}
	if _, ok, conflict := evaluateInstall(&localState{epochFloor: Ballot{Counter: 9, Proposer: 0}}, r, false); !ok || conflict {
		t.Error("a row from before the epoch was rejected, want it installed")
	}
	if _, ok, conflict := evaluateInstall(&localState{floor: Ballot{Counter: 9, Proposer: 0}}, r, false); ok || !conflict {
		t.Error("a row from before a dropped tombstone was installed, want a conflict")
	}
}

// A drive has skipped a state and does not know whether that state was chosen. When the drive
// applies the next state as a delta, the skipped state's data becomes garbage, but its deletion
// must remain guarded by a ballot.
func TestDataOfASkippedStateKeepsItsGuard(t *testing.T) {
	lost := DeadData{Data: Data{ID: [16]byte{7}}}
	for _, c := range []struct {
		name string
		u    *Undo
		want Ballot
	}{
		{"known", &Undo{Row: &Row{Decided: true}, Lost: []DeadData{lost}}, lastBallot},
		{"jumped over", &Undo{Lossy: true, Lost: []DeadData{lost}}, Ballot{Counter: 8, Proposer: 0}},
	} {
		row := &Row{Ballot: Ballot{Counter: 6, Proposer: 0}, State: State{ID: Ballot{Counter: 6, Proposer: 0}}, Undo: c.u}
		a := &Acceptor{}
		addr := addr("k")
		state := &State{ID: Ballot{Counter: 8}, Prev: Ballot{Counter: 6}}
		next, _, err := a.replaceState(new(Batch), &addr, row, state.ID, state, applyDelta, nil)
		must(t, err)
		list, guard := garbageOf(KindObject, next)
		if len(list) != 1 || list[0].Data.ID != lost.Data.ID || guard != c.want {
			t.Errorf("%s: got %v under guard %v, want it under %v", c.name, list, guard, c.want)
		}
	}
}
