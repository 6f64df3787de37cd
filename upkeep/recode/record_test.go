package recode

import (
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
		neverWalked  = &recodeState{}
	)
	for name, test := range map[string]struct {
		states    [4]*recodeState // nil for an offline drive
		suspended bool
		want      bool
	}{
		"read quorums":                        {[4]*recodeState{cleanNow, cleanNow, cleanNow, nil}, false, true},
		"read quorums, and a slower drive":    {[4]*recodeState{cleanNow, cleanNow, cleanNow, unfinished}, false, true},
		"read quorums, and a later finding":   {[4]*recodeState{cleanNow, cleanNow, cleanNow, refuting}, false, false},
		"no read quorums":                     {[4]*recodeState{cleanNow, cleanNow, nil, nil}, true, false},
		"a drive that has yet to walk":        {[4]*recodeState{cleanNow, cleanNow, neverWalked, nil}, false, false},
		"an earlier layout":                   {[4]*recodeState{cleanEarlier, cleanEarlier, cleanEarlier, nil}, false, true},
		"a dead and a new drive in a plan":    {[4]*recodeState{nil, cleanEarlier, cleanEarlier, neverWalked}, true, true},
		"a plan that interrupted re-encoding": {[4]*recodeState{unfinished, cleanEarlier, cleanEarlier, neverWalked}, true, false},
		"a plan before the first drive walks": {[4]*recodeState{beforeGrowth, cleanEarlier, cleanEarlier, neverWalked}, true, false},
		"drives that walked while empty":      {[4]*recodeState{nil, cleanEmpty, cleanEmpty, cleanEmpty}, true, false},
		"only new drives":                     {[4]*recodeState{nil, neverWalked, neverWalked, neverWalked}, true, false},
	} {
		w := walks{layout: layout, mark: mark, suspended: test.suspended, stateOf: func(num uint16) *recodeState { return test.states[num-1] }}
		if got := w.proveRecoded(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
