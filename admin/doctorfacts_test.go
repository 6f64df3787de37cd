package admin

import (
	"context"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

func TestDoctorNamesTheHarmlessCausesOfAnOfflineDrive(t *testing.T) {
	c := fourDriveControl(t)
	for want, change := range map[string]func(*fake){
		"chown -R": func(f *fake) {
			f.paths[3] = node.PathStatus{Path: "/d4", State: node.PathFaulty, Err: &fs.PathError{Err: fs.ErrPermission}}
		},
		"is probably not mounted": func(f *fake) { f.paths[3] = node.PathStatus{Path: "/d4", State: node.PathEmpty} },
		"Add the path":            func(f *fake) { f.paths = f.paths[:3] },
	} {
		f := doctorFake(1)
		change(f)
		_, body := ask(t, f.doctorHandler(c, nil), http.MethodGet, adminapi.BasePath+"doctor")
		if !strings.Contains(body, want) || want == "chown -R" && strings.Contains(body, "replace") {
			t.Errorf("want the advice %q, got %s", want, body)
		}
	}
}

func TestDoctorNamesFailingTargetsAndStallsWithoutSecrets(t *testing.T) {
	c := fourDriveControl(t)
	for _, denied := range []deniedActions{nil, {"admin:GetReplication", "admin:ListNotificationTargets"}} {
		h := doctorFake(0).doctorHandler(c, denied)
		h.FailingTargets = func(context.Context) ([]adminapi.FailingTarget, []string) {
			return []adminapi.FailingTarget{
				{Kind: adminapi.TargetNotification, Name: "hook", Error: `Post "http://ann:hunter2@127.0.0.1/in?token=hunter2": refused`},
				{Kind: adminapi.TargetReplication, Bucket: "photos", Name: "far/copy", Error: "AccessDenied"},
			}, nil
		}
		h.Reports = func(context.Context) []ProcessReport {
			return []ProcessReport{{Stalls: []doctor.Stall{{Kind: doctor.ReplicationWork, Name: "bucket ledgers"}}}}
		}
		_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"doctor")
		named := denied == nil
		for text, want := range map[string]bool{doctor.DeliveryFailing: true, doctor.WorkStalled: true, "hunter2": false, "remote far fails": true,
			"target hook": named, "refused": named, "far/copy: AccessDenied": named, "ledgers": named} {
			if strings.Contains(body, text) != want {
				t.Errorf("without %v: the response contains %q: %t, want %t\n%s", denied, text, !want, want, body)
			}
		}
	}
}

func TestDoctorNamesBucketsWithDroppedEventsOnlyWithPermission(t *testing.T) {
	c := fourDriveControl(t)
	reports := []ProcessReport{{Findings: doctor.DroppedEvents([]string{"tenant-bucket"}, true)}}
	// The denied request is the first, to show that it does not change the shared report.
	for _, denied := range []deniedActions{{"admin:ListNotificationTargets"}, nil} {
		h := doctorFake(0).doctorHandler(c, denied)
		h.Reports = func(context.Context) []ProcessReport { return reports }
		_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"doctor")
		for text, want := range map[string]bool{doctor.EventsDropped: true, "tenant-bucket": denied == nil} {
			if strings.Contains(body, text) != want {
				t.Errorf("without %v: the response contains %q: %t, want %t\n%s", denied, text, !want, want, body)
			}
		}
	}
}

func TestLostKeysNeedListLost(t *testing.T) {
	c, f := fourDriveControl(t), doctorFake(0)
	f.lost = []metadata.Address{{Bucket: 1, Key: []byte("secret-key")}}
	f.heal.WrittenOff = []health.Key{{Bucket: 1, Name: "secret-key"}}
	f.heal.Why = []string{`bucket b, key "secret-key": data is lost`}
	for _, route := range [][2]string{{http.MethodGet, "info"}, {http.MethodGet, "heal"}, {http.MethodPost, "heal/start"}} {
		for _, denied := range []deniedActions{{"admin:ListLost"}, nil} {
			_, body := ask(t, f.doctorHandler(c, denied), route[0], adminapi.BasePath+route[1])
			if strings.Contains(body, "secret-key") != (denied == nil) || strings.Contains(body, "the data of 1 key") == (denied == nil) {
				t.Errorf("%s without %v: %s", route[1], denied, body)
			}
		}
	}
}

func TestFindingsAreMetricsWithoutASafetyCheck(t *testing.T) {
	f := doctorFake(2)
	h := f.doctorHandler(fourDriveControl(t), nil)
	h.SafetyFacts = func(context.Context, []uint16, safety.Loss) *safety.Facts {
		t.Error("a scrape runs the safety check")
		return h.knownFacts(f.outstanding)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(newFindingMetrics(h.Findings))
	families, err := registry.Gather()
	must(t, err)
	if len(families) != 1 || len(families[0].GetMetric()) != 1 {
		t.Fatalf("the metrics are %v, want one series", families)
	}
	m := families[0].GetMetric()[0]
	var labels string
	for _, l := range m.GetLabel() {
		labels += l.GetName() + "=" + l.GetValue() + " "
	}
	if labels != "code=DRIVE_OFFLINE severity=error " || m.GetGauge().GetValue() != 2 {
		t.Errorf("the series is %v, want two errors with the code DRIVE_OFFLINE", m)
	}
}

func TestOnlyAGatewayWithoutASuccessorCountsAsFailed(t *testing.T) {
	gateway := []string{"gateway"}
	nodes := []adminapi.NodeStatus{
		{Name: "crashed", State: "failed", Roles: gateway},
		{Name: "restarted", State: "failed", Roles: gateway},
		{Name: "restarted", State: "alive", Roles: gateway},
		{Name: "stopped", State: "left", Roles: gateway},
		{Name: "node", State: "failed", Roles: []string{"gateway", "storage"}},
	}
	for _, n := range nodes {
		if got := isFailedGateway(&n, nodes); got != (n.Name == "crashed") {
			t.Errorf("%+v: got %t", n, got)
		}
	}
}

func TestDoctorSaysWhichRequestsFail(t *testing.T) {
	c := fourDriveControl(t)
	for offline, want := range []string{
		1: "Drive 4 at /d4 is offline.",
		2: "offline, and uploads fail.",
		3: "Drives 2, 3, 4 are offline, and all requests fail.",
	} {
		_, body := ask(t, doctorFake(offline).doctorHandler(c, nil), http.MethodGet, adminapi.BasePath+"doctor")
		if !strings.Contains(body, want) {
			t.Errorf("with %d offline drives: want %q, got %s", offline, want, body)
		}
	}
}
