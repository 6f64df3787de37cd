package server

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// offlinePlanner returns a planner of s with its own control plane. That layout has seven drives with
// the profile 2+2, of which only drive 1 is online.
func offlinePlanner(t *testing.T, s *stack) ops.Planner {
	t.Helper()
	set, err := node.OpenSet(t.Context(), []string{t.TempDir()}, node.Options{WatchEvery: -1})
	mustSucceed(t, err)
	t.Cleanup(func() { mustSucceed(t, set.Close(context.Background())) })
	c, err := cluster.Open(t.Context(), cluster.Config{Drives: []cluster.DriveStore{{Num: 1, KV: set.Open()[0].Control()}},
		ChangeTimeout: time.Minute})
	mustSucceed(t, err)
	control := controlplane.New(c)
	t.Cleanup(control.Close)
	var drives []placement.Drive
	for num := range uint16(7) {
		drives = append(drives, placement.Drive{Num: num + 1, ID: [16]byte{byte(num + 1)}, Node: s.member.Nodes.Self, Capacity: 1 << 40})
	}
	l, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 2}, 4)
	mustSucceed(t, err)
	mustSucceed(t, c.Init(t.Context(), [16]byte{9}, l, cluster.Account{ID: "a"}, cluster.AccessKey{ID: "root", Secret: "secret", Account: "a", Root: true}))
	planner := s.newPlanner(slog.New(slog.DiscardHandler))
	planner.Control = control
	return planner
}

// The rebuild of drive 8 may need partitions that the abandoned replacements have blocked.
func TestPlanAfterAForcedRemovalDoesNotWaitForRebuilds(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	ctx, p := t.Context(), offlinePlanner(t, s)
	replace := func(old uint16) (id, term uint64) {
		r, err := p.Control.BeginReplace(ctx, old, placement.Drive{ID: [16]byte{1, byte(old)}, Capacity: 1 << 40}, "/new")
		mustSucceed(t, err)
		term, err = p.Control.TakeOver(ctx, r.ID)
		mustSucceed(t, err)
		return r.ID, term
	}
	id, term := replace(2)
	replace(3)
	replace(4)
	dead := []uint16{9, 10}
	if a, err := p.GiveUp(ctx, dead); err != nil || !strings.Contains(a.Problem, "drive 8 has joined") {
		t.Fatalf("before drive 8 has joined: got %+v, %v; want advice to wait", a, err)
	}
	drain := adminapi.PlanRequest{DrainDrives: []uint16{8}}
	if _, err := p.Plan(ctx, drain); !errs.Is(err, errs.Precondition) {
		t.Errorf("draining a drive before it has joined: got %v, want a failed precondition", err)
	}
	mustSucceed(t, p.Control.PublishSwap(ctx, id, term, p.Control.Layout().PartitionsOf(2)))
	mustSucceed(t, p.Control.FinishMembership(ctx, id, term))
	if _, err := p.Plan(ctx, drain); err != nil {
		t.Errorf("draining a drive during its rebuild: %v", err)
	}
	if a, err := p.GiveUp(ctx, dead); err != nil || a.Plan == nil || !slices.Equal(a.Plan.Leaving, []uint16{3, 4, 9, 10}) {
		t.Fatalf("during the rebuild: got %+v, %v; want a plan that removes drives 3, 4, 9 and 10", a, err)
	}
}
