package recode

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

func TestWhichWalksProveThatAllDataIsRecoded(t *testing.T) {
	var drives []placement.Drive
	for i := range uint16(4) {
		drives = append(drives, placement.Drive{Num: i + 1, ID: [16]byte{byte(i + 1)}})
	}
	// Each partition has three of the four drives, and a read quorum of two.
	layout, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 1}, 3)
	if err != nil {
		t.Fatal(err)
	}

	const mark = "current"
	ended := sweep.Walk{Round: 1, Ended: time.Unix(1, 0), Rows: 9}
	var (
		cleanNow     = &recodeState{Mark: mark, Walk: ended, Clean: profilesOf(layout)}
		cleanEarlier = &recodeState{Mark: "earlier", Walk: ended, Clean: profilesOf(layout)}
		cleanEmpty   = &recodeState{Mark: "earlier", Walk: sweep.Walk{Round: 1, Ended: ended.Ended}, Clean: profilesOf(layout)}
		unfinished   = &recodeState{Mark: "earlier", Walk: ended, Left: 1}
		beforeGrowth = &recodeState{Mark: "first", Walk: ended, Clean: "1+0 1+0 0"}
		refuting     = &recodeState{Mark: mark, Walk: ended, Others: 1, Refutes: true}
		waiting      = &recodeState{Mark: "earlier"}
		neverWalked  = &recodeState{}
	)
	filled := len(layout.PartitionsOf(4)) // the moves of a plan that has filled the last drive
	for name, test := range map[string]struct {
		states         [4]*recodeState // nil for an offline drive
		publishedMoves int
		want           bool
	}{
		"read quorums":                        {[4]*recodeState{cleanNow, cleanNow, cleanNow, nil}, 0, true},
		"read quorums, and a slower drive":    {[4]*recodeState{cleanNow, cleanNow, cleanNow, unfinished}, 0, true},
		"read quorums, and a later finding":   {[4]*recodeState{cleanNow, cleanNow, cleanNow, refuting}, 0, false},
		"no read quorums":                     {[4]*recodeState{cleanNow, cleanNow, nil, nil}, filled, false},
		"a drive that has yet to walk":        {[4]*recodeState{cleanNow, cleanNow, neverWalked, nil}, 0, false},
		"an earlier layout":                   {[4]*recodeState{cleanEarlier, cleanEarlier, cleanEarlier, nil}, 0, true},
		"a dead and a new drive in a plan":    {[4]*recodeState{nil, cleanEarlier, cleanEarlier, neverWalked}, filled, true},
		"a plan that interrupted re-encoding": {[4]*recodeState{unfinished, cleanEarlier, cleanEarlier, neverWalked}, filled, false},
		"a plan before the first drive walks": {[4]*recodeState{beforeGrowth, cleanEarlier, cleanEarlier, neverWalked}, filled, false},
		"drives that walked while empty":      {[4]*recodeState{nil, cleanEmpty, cleanEmpty, cleanEmpty}, filled, false},
		"an old drive that has never walked":  {[4]*recodeState{nil, cleanEarlier, cleanEarlier, neverWalked}, filled - 1, false},
		"a drive that awaits its first walk":  {[4]*recodeState{cleanEarlier, cleanEarlier, cleanEarlier, waiting}, filled, false},
		"only new drives":                     {[4]*recodeState{nil, neverWalked, neverWalked, neverWalked}, filled, false},
	} {
		stateOf := func(num uint16) *recodeState { return test.states[num-1] }
		w := walks{layout: layout, mark: mark, publishedMoves: test.publishedMoves, stateOf: stateOf}
		if got := w.proveRecoded(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestRefutationKeepsItsStoredName(t *testing.T) {
	var s recodeState
	if err := json.Unmarshal([]byte(`{"Refutes": true}`), &s); err != nil || !s.Refutes {
		t.Errorf("got %+v and the error %v, want a refutation", s, err)
	}
}
