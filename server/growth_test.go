package server

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/feature/growth"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestLeaderRecordsUsageHistory(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	now := time.Now()
	for _, at := range []time.Time{now, now.Add(time.Minute), now.Add(adminapi.GrowthStep)} {
		if err := growth.Sample(t.Context(), s.env, at); err != nil {
			t.Fatal(err)
		}
	}
	if g := growth.Load(s.control); len(g.At) != 2 || g.At[0] != now.Unix() || g.At[1] != now.Add(adminapi.GrowthStep).Unix() {
		t.Errorf("the recorded growth is %+v, want two samples one step apart", g)
	}
}

func TestMaintenanceWindowReachesPeriodicWrites(t *testing.T) {
	s, _ := oneNode(t)
	now := time.Now().UTC()
	closed := now.Add(6*time.Hour).Format("15:04") + "-" + now.Add(7*time.Hour).Format("15:04") + " UTC"
	store := ops.Settings{Control: s.control.Cluster(), Apply: s.engine.Healer.Configure}
	if err := store.SetSettings(t.Context(), health.Settings{Window: closed}); err != nil || store.Settings().Window != closed {
		t.Fatalf("the stored window is %q (error: %v), want %q", store.Settings().Window, err, closed)
	}
	for _, at := range []time.Time{now, now.Add(adminapi.GrowthStep)} {
		if err := growth.Sample(t.Context(), s.env, at); err != nil {
			t.Fatal(err)
		}
	}
	if g := growth.Load(s.control); len(g.At) != 1 {
		t.Errorf("outside the window, unchanged usage was recorded as %+v, want one sample", g)
	}
	if s.locks.Idle(0) {
		t.Error("the Object Lock clock is not saved although the control plane has changed")
	}
}
