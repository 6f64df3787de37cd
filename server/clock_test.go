package server

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/feature/clock"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/fields"
)

// openWithEarliest opens a standalone server with the bucket data.
func openWithEarliest(t *testing.T, earliest time.Time) replicationSite {
	cfg, err := config.Defaults(config.ServerRole)
	mustSucceed(t, err)
	cfg.Drives = []string{t.TempDir()}
	cfg.RootAccessKey = accessKeyOf("root")
	cfg.RootSecretKey = siteSecret
	log := slog.New(slog.DiscardHandler)
	opened, err := open(t.Context(), nil, cfg, nil, processInfo{earliestTime: earliest}, resources.Limits{}, func(string) {}, log)
	mustSucceed(t, err)
	t.Cleanup(func() { mustClose(t, opened) })
	s := replicationSite{opened, t}
	s.want(200, "root", "PUT", "/data", "")
	return s
}

// startLockTimeAhead stores the lock time that a fast clock leaves behind.
func (s replicationSite) startLockTimeAhead(lead time.Duration) {
	at := time.Now().Add(lead)
	value := fields.AppendFixed(fields.AppendFixed(nil, 1, uint64(at.UnixMilli())), 2, uint64(at.AddDate(0, 0, 2).UnixMilli()))
	_, err := s.control.PutDocument(s.t.Context(), cluster.Document{Collection: "lock", Key: "time", Value: value})
	mustSucceed(s.t, err)
}

func (s replicationSite) clockFindings() (codes []string) {
	var d admin.Diagnosis
	mustSucceed(s.t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"doctor", "")), &d))
	for _, x := range d.Findings {
		if x.Code == doctor.ClockWrong || x.Code == doctor.LockTimeAhead {
			codes = append(codes, x.Code)
		}
	}
	return codes
}

func TestLockTimeIsSetBackOnlyAsConfirmed(t *testing.T) {
	const lead = 3650 * 24 * time.Hour
	s := openWithEarliest(t, time.Time{})
	s.startLockTimeAhead(lead)
	if got := s.clockFindings(); !slices.Equal(got, []string{doctor.LockTimeAhead}) {
		t.Errorf("got the findings %v, want %s", got, doctor.LockTimeAhead)
	}
	var status adminapi.Clock
	mustSucceed(t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"clock", "")), &status))

	s.admin(400, "root", "clock/set-back", adminapi.SetBackRequest{})
	s.admin(412, "root", "clock/set-back", adminapi.SetBackRequest{Seconds: status.LockTimeAhead - 3600})
	s.admin(200, "root", "clock/set-back", adminapi.SetBackRequest{Seconds: status.LockTimeAhead})
	s.admin(412, "root", "clock/set-back", adminapi.SetBackRequest{Seconds: status.LockTimeAhead})
	if got := s.clockFindings(); len(got) > 0 || time.Until(s.locks.Now()) > time.Second {
		t.Errorf("afterward, the findings are %v and the lock time is %v", got, s.locks.Now())
	}
}

func TestServerWithAClockBeforeTheEarliestTime(t *testing.T) {
	s := openWithEarliest(t, time.Now().AddDate(1, 0, 0))
	s.startLockTimeAhead(2 * 365 * 24 * time.Hour)
	if body := s.want(503, "root", "PUT", "/data/k", "x"); !strings.Contains(body, "before this software existed") {
		t.Errorf("got %s, want the cause", body)
	}
	s.want(200, "root", "GET", "/data", "")
	s.admin(412, "root", "clock/set-back", adminapi.SetBackRequest{Seconds: 1 << 30})
	if got := s.clockFindings(); !slices.Equal(got, []string{doctor.ClockWrong}) {
		t.Errorf("got the findings %v, want only %s", got, doctor.ClockWrong)
	}
}

func TestEmbeddedServerChecksTheDate(t *testing.T) {
	s, err := Start(t.Context(), Options{Drives: []string{t.TempDir()}})
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Close()) }()
	if got := s.stack.process.earliestTime; got.Year() != 2026 {
		t.Errorf("the earliest valid time is %v, want one in 2026", got)
	}
}

func TestAdmissionCoversOneBucketForALimitedTime(t *testing.T) {
	const path = "clock/admit-replicas"
	s := openWithEarliest(t, time.Time{})
	now := time.Now()
	upTo := now.AddDate(1, 0, 0)
	s.admin(404, "root", path, adminapi.AdmitReplicasRequest{Bucket: "missing", UpTo: upTo, Seconds: 3600})
	for _, bad := range []adminapi.AdmitReplicasRequest{
		{UpTo: upTo, Seconds: -1}, {UpTo: upTo, Seconds: 8 * 86400}, {Seconds: 1}, {UpTo: now.AddDate(500, 0, 0), Seconds: 1},
	} {
		bad.Bucket = "data"
		s.admin(400, "root", path, bad)
	}
	s.admin(200, "root", path, adminapi.AdmitReplicasRequest{Bucket: "data", UpTo: upTo, Seconds: 3600})

	b, _ := s.control.Bucket("data")
	admits := clock.AdmitsReplicas(s.control.State)
	if got := admits(b.ID, now); !got.Equal(upTo) {
		t.Errorf("the bucket admits replicas up to %v, want %v", got, upTo)
	}
	for name, got := range map[string]time.Time{
		"another bucket":             admits(b.ID+1, now),
		"after the expiry":           admits(b.ID, now.Add(2*time.Hour)),
		"if a fast clock granted it": admits(b.ID, now.Add(-2*time.Hour)),
	} {
		if !got.IsZero() {
			t.Errorf("%s: replicas are admitted up to %v", name, got)
		}
	}
	s.admin(200, "root", path, adminapi.AdmitReplicasRequest{Bucket: "data"})
	if got := admits(b.ID, now); !got.IsZero() {
		t.Errorf("after the admission was ended, replicas are admitted up to %v", got)
	}
}
