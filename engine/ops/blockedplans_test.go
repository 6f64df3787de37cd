package ops

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// layoutWithUnusedDrive returns a layout on the drives from 1, whose last drive has no partitions.
func layoutWithUnusedDrive(t *testing.T, profile erasure.Profile) *placement.Layout {
	t.Helper()
	var drives []placement.Drive
	for i := range profile.N() + 1 {
		drives = append(drives, placement.Drive{Num: uint16(i + 1), ID: [16]byte{byte(i + 1)}})
	}
	layout, err := placement.NewLayout(drives[:profile.N()], profile, 2)
	if err == nil {
		layout, err = layout.WithDrive(drives[profile.N()])
	}
	if err != nil {
		t.Fatal(err)
	}
	return layout
}

func TestPlanIsRejectedOnlyIfNoMemberHasIntactRecords(t *testing.T) {
	for _, c := range []struct {
		parity   uint8
		damaged  []uint16
		rejected bool
	}{
		{0, nil, false},
		{0, []uint16{1}, true},
		{0, []uint16{2}, false},
		{1, []uint16{1}, false},
		{1, []uint16{1, 2}, true},
	} {
		layout := layoutWithUnusedDrive(t, erasure.Profile{Data: 1, Parity: c.parity})
		err := checkRecordsReadable(layout, []placement.Move{{From: 1, To: uint16(c.parity) + 2}}, c.damaged)
		if c.rejected != (err != nil) || c.rejected && !strings.Contains(err.Error(), "ostraka repair") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestRevertCancelsMovesThatStayUnpublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx := t.Context()
		control := testControl(t)
		root := cluster.AccessKey{ID: "root", Secret: "secret", Account: "a", Root: true}
		must(control.Init(ctx, [16]byte{9}, layoutWithUnusedDrive(t, erasure.Profile{Data: 1}), cluster.Account{ID: "a"}, root))
		moves := []placement.Move{{From: 1, To: 2}}
		id, err := control.ApplyPlan(ctx, control.State().Layout().Number(), moves, nil, placement.Profiles{})
		must(err)
		term, err := control.TakeOverPlan(ctx, id)
		must(err)
		must(control.BeginMoves(ctx, id, term, moves))

		p := Planner{Control: controlplane.New(control), Logger: slog.New(slog.DiscardHandler), Online: func(uint16) bool { return true }}
		must(p.cancelStalledMoves(ctx, id))
		if plan, _ := control.State().Plan(); len(plan.Moves) != 1 || !plan.Moves[0].Canceled() {
			t.Errorf("the plan has the moves %+v, want one canceled move", plan.Moves)
		}
	})
}
