package server

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/internal/doctor"
)

// improvingPlanner counts its plans, each of which would tolerate one more node failure.
type improvingPlanner struct {
	admin.Planner
	plans *atomic.Int32
}

func (p improvingPlanner) Plan(context.Context, adminapi.PlanRequest) (adminapi.PlanReport, error) {
	p.plans.Add(1)
	return adminapi.PlanReport{After: adminapi.Exposure{Nodes: 1}}, nil
}

func TestDoctorPlansOncePerLayout(t *testing.T) {
	t.Parallel()
	s, cfg := oneNode(t)
	planner := improvingPlanner{s.admin.Planner, new(atomic.Int32)}
	s.admin.Planner = planner
	advisesPlan := func() bool {
		r := httptest.NewRequest("GET", adminapi.BasePath+"doctor", nil)
		r.Host = "localhost"
		keys := auth.Credentials{AccessKeyID: string(cfg.RootAccessKey), Secret: string(cfg.RootSecretKey)}
		mustSucceed(t, auth.SignRequest(r, keys, "us-east-1", "s3", auth.HashPayload(nil), time.Now()))
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		var diagnosis admin.Diagnosis
		mustSucceed(t, json.Unmarshal(w.Body.Bytes(), &diagnosis))
		return slices.ContainsFunc(diagnosis.Findings, func(f admin.Finding) bool { return f.Code == doctor.ToleranceLow })
	}
	if advisesPlan() || planner.plans.Load() > 0 {
		t.Fatal("the doctor plans for a single node")
	}

	// The first bucket fixes the layout.
	_, err := s.control.CreateBucket(t.Context(), bucket.Bucket{Name: "first", Owner: s.account()})
	mustSucceed(t, err)
	second := cluster.Node{ID: [16]byte{2}, Name: "n2", Roles: cluster.RoleStorage, Address: "127.0.0.1:1"}
	mustSucceed(t, s.control.PutNode(t.Context(), second))
	_, err = s.control.AddDrives(t.Context(), second.ID, []cluster.NewDrive{{ID: [16]byte{2}}})
	mustSucceed(t, err)
	for range 3 {
		if !advisesPlan() {
			t.Fatal("the doctor does not report the low tolerance")
		}
	}
	if n := planner.plans.Load(); n != 1 {
		t.Errorf("three examinations computed %d plans, want 1", n)
	}
}

func TestRecoveryDoesNotListWorkingDrivesOfOtherNodes(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	p := offlinePlanner(t, s)
	drives := ops.NewDrives(s.drives, p.Control, s.peers.id(), func() {}, p.Logger)
	drives.Online = func(num uint16) bool { return num != 7 }
	recovery, _ := drives.PlanRecovery(t.Context(), adminapi.RecoverRequest{}) // It fails because there is a quorum, but lists the drives.
	if !slices.Equal(recovery.Away, []uint16{7}) {
		t.Errorf("the offline drives are %v, want only drive 7", recovery.Away)
	}
}
