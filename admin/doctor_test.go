package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fourDriveControl returns a control plane with a 2+2 layout.
func fourDriveControl(t *testing.T) *cluster.Control {
	return controlOfLayout(t, layoutOf(t, erasure.Profile{Data: 2, Parity: 2}, 4))
}

func controlOfLayout(t *testing.T, l *placement.Layout) *cluster.Control {
	set, err := node.OpenSet(t.Context(), []string{t.TempDir()}, node.Options{WatchEvery: -1})
	must(t, err)
	t.Cleanup(func() { must(t, set.Close(context.Background())) })
	c, err := cluster.Open(t.Context(), cluster.Config{Drives: []cluster.DriveStore{{Num: 1, KV: set.Open()[0].Control()}}})
	must(t, err)
	t.Cleanup(c.Close)
	must(t, c.Init(t.Context(), [16]byte{9}, l, cluster.Account{ID: "a"}, cluster.AccessKey{ID: "root", Secret: "secret", Account: "a", Root: true}))
	return c
}

// doctorFake returns a healthy server whose last drives are offline.
func doctorFake(offline int) *fake {
	f := newFake()
	f.paths, f.heal.State = nil, health.StateHealthy
	for i := range 4 {
		p := node.PathStatus{Path: fmt.Sprint("/d", i+1), Num: uint16(i + 1), Known: true, Open: true}
		if i >= 4-offline {
			p.Open, p.State = false, node.PathAbsent
		}
		f.paths = append(f.paths, p)
	}
	return f
}

func (f *fake) doctorHandler(c *cluster.Control, denied deniedActions) *Handler {
	return f.handlerOf(c.State().Layout(), func(cfg *Config) { cfg.State, cfg.Decider = c.State, denied })
}

// lastBranches describes each finding by its code and the last step of its last branch.
func lastBranches(t *testing.T, h *Handler) string {
	t.Helper()
	var d Diagnosis
	_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"doctor?check=true")
	must(t, json.Unmarshal([]byte(body), &d))
	var list []string
	for _, f := range d.Findings {
		steps := f.Branches[len(f.Branches)-1].Steps
		last := steps[len(steps)-1]
		list = append(list, strings.TrimSpace(f.Code+" "+last.Action+" "+strings.TrimPrefix(last.Shell(), "ostraka admin ")))
	}
	return strings.Join(list, "; ")
}

func TestDoctorOverridesTheSafetyCheckOnlyIfItCannotPass(t *testing.T) {
	c := fourDriveControl(t)
	const replace = "run drive replace /d4 --old 4 "
	dependent := health.Audit{Complete: true, Dependent: health.Finding{Count: 1}}
	for _, test := range []struct {
		name    string
		offline int
		audit   health.Audit
		change  func(*fake)
		want    string
	}{
		{name: "healthy"},
		{name: "one drive", offline: 1, audit: health.Audit{Complete: true}, want: "DRIVE_OFFLINE " + replace + "--yes --no-wait"},
		{name: "three drives", offline: 3, want: "TOO_MANY_OFFLINE " + replace + "--force --yes --no-wait"},
		{name: "an object needs the drive", offline: 1, audit: dependent, want: "TOO_MANY_OFFLINE " + replace + "--force --yes --no-wait"},
		{name: "an unfinished audit", offline: 1, want: "DRIVE_OFFLINE wait"},
		{name: "a timeout during the audit", offline: 1, audit: health.Audit{Complete: true, Unverified: health.Finding{Count: 1}},
			want: "DRIVE_OFFLINE wait"},
		{name: "one drive, and two disks without a free byte", offline: 3, audit: health.Audit{Complete: true},
			want:   "DRIVE_OFFLINE wait; DRIVES_FULL review",
			change: func(f *fake) { f.paths[1].State, f.paths[2].State = node.PathFull, node.PathFull }},
		{name: "a running rebuild", offline: 1, audit: dependent, want: "DRIVE_OFFLINE wait; REPAIRING wait",
			change: func(f *fake) { f.heal.Jobs = []health.Job{{Kind: health.KindRebuild, State: health.JobRunning}} }},
		{name: "paused healing", offline: 1, audit: dependent, want: "HEALING_PAUSED run heal resume; DRIVE_OFFLINE wait",
			change: func(f *fake) { f.heal.Settings.Paused = true }},
		{name: "a disk without a free byte", offline: 1, want: "DRIVES_FULL review", change: func(f *fake) { f.paths[3].State = node.PathFull }},
		{name: "a hot spare", offline: 1, audit: health.Audit{Complete: true}, want: "DRIVE_OFFLINE run drive replace /spare --old 4 --yes --no-wait",
			change: func(f *fake) {
				f.paths = append(f.paths, node.PathStatus{Path: "/spare", Spare: true, State: node.PathEmpty})
			}},
		{name: "two empty paths that could be either drive", offline: 2, audit: health.Audit{Complete: true},
			want: "DRIVE_OFFLINE run drive replace NEW_DRIVE --old 3 --yes --no-wait; DRIVE_OFFLINE run drive replace NEW_DRIVE --old 4 --yes --no-wait",
			change: func(f *fake) {
				f.paths[2], f.paths[3] = node.PathStatus{Path: "/x", State: node.PathEmpty}, node.PathStatus{Path: "/y", State: node.PathEmpty}
			}},
	} {
		f := doctorFake(test.offline)
		if test.change != nil {
			test.change(f)
		}
		h := f.doctorHandler(c, nil)
		h.SafetyFacts = func(_ context.Context, drives []uint16, _ safety.Loss) *safety.Facts {
			facts := h.knownFacts(f.outstanding)
			facts.Audit, test.audit.Without = &test.audit, drives
			return facts
		}
		if got := lastBranches(t, h); got != test.want || len(f.did) > 0 {
			t.Errorf("%s: got %q after the changes %q, want %q", test.name, got, f.did, test.want)
		}
	}
}

// Without a write quorum, a record can stay unverified forever, but a slow drive has the same effect.
func TestDoctorAdvisesAnotherCheckBeforeForcingPastUnverifiedRecords(t *testing.T) {
	f := doctorFake(2)
	h := f.doctorHandler(fourDriveControl(t), nil)
	for want, audit := range map[string]health.Audit{
		doctor.Review:       {Complete: true, Unverified: health.Finding{Count: 1}},
		doctor.ProvideDrive: {Complete: true, Dependent: health.Finding{Count: 1}},
	} {
		h.SafetyFacts = func(_ context.Context, drives []uint16, _ safety.Loss) *safety.Facts {
			facts := h.knownFacts(f.outstanding)
			facts.Audit, audit.Without = &audit, drives
			return facts
		}
		x := doctor.Diagnose(&h.examine(t.Context(), noPermission, true).Facts).Findings[0]
		if got := x.Branches[len(x.Branches)-1].Steps[0].Action; x.Code != doctor.TooManyOffline || got != want {
			t.Errorf("after the audit %+v, the last branch of %s starts with %s, want %s", audit, x.Code, got, want)
		}
	}
}

func TestDoctorNamesOnlyWhatTheCallerMayList(t *testing.T) {
	c := fourDriveControl(t)
	create := func(name string, documents map[string]string) uint64 {
		b, err := c.CreateBucket(t.Context(), bucket.Bucket{Name: name, Owner: "a"})
		must(t, err)
		for document, value := range documents {
			must(t, c.SetBucketConfig(t.Context(), b.ID, document, []byte(value)))
		}
		return b.ID
	}
	create("closed-bucket", map[string]string{bucket.PausedDocument: "restored", bucket.ClosedDocument: bucket.ClosedByRestore})
	f := doctorFake(0)
	f.lost = []metadata.Address{{Bucket: create("damaged-bucket", nil), Key: []byte("secret-key")}}
	for _, denied := range []deniedActions{nil, {"admin:ListLost", "admin:ListPausedBuckets"}} {
		_, body := ask(t, f.doctorHandler(c, denied), http.MethodGet, adminapi.BasePath+"doctor")
		for text, want := range map[string]bool{doctor.ObjectsLost: true, doctor.BucketsPrivate: true,
			"closed-bucket": denied == nil, "damaged-bucket": denied == nil, "secret-key": denied == nil} {
			if strings.Contains(body, text) != want {
				t.Errorf("without %v: the response contains %q: %t, want %t\n%s", denied, text, !want, want, body)
			}
		}
	}
	if _, body := ask(t, f.doctorHandler(c, nil), http.MethodGet, adminapi.BasePath+"info"); !strings.Contains(body, "only root users have access") {
		t.Errorf("info does not warn of the private bucket: %s", body)
	}
}

func TestStatusReportsFailingWrites(t *testing.T) {
	c := fourDriveControl(t)
	for offline, want := range []string{"", "", "2 of 4 drives per partition are online, but writes need 3"} {
		var s adminapi.Status
		_, body := ask(t, doctorFake(offline).doctorHandler(c, nil), http.MethodGet, adminapi.BasePath+"status")
		if must(t, json.Unmarshal([]byte(body), &s)); !s.Ready || s.WritesReason != want {
			t.Errorf("with %d offline drives: ready is %t, and the reason is %q; want true and %q", offline, s.Ready, s.WritesReason, want)
		}
	}
}

func TestNoViewHidesAKnownUnreadableVersion(t *testing.T) {
	c := fourDriveControl(t)
	for code, change := range map[string]func(*fake){
		doctor.ObjectsLost: func(f *fake) { f.lost = []metadata.Address{{Bucket: 1}} },
		doctor.KeysMissing: func(f *fake) { f.heal.MissingKeys = 1 },
	} {
		f := doctorFake(0)
		change(f)
		h := f.doctorHandler(c, nil)
		if text := h.Redundancy(t.Context()).String(); strings.Contains(text, "all data can be read") {
			t.Errorf("%s: the redundancy is %q", code, text)
		}
		if got := lastBranches(t, h); !strings.HasPrefix(got, code) {
			t.Errorf("the findings are %q, want %s", got, code)
		}
	}
}

func TestFirstAdviceFitsRolledBackAndMisplacedDrives(t *testing.T) {
	c := fourDriveControl(t)
	for state, want := range map[node.PathState]string{node.PathQuarantined: "copy of a running server", node.PathForeign: "restart the server"} {
		f := doctorFake(1)
		f.paths[3].State = state
		f.paths[3].RolledBack = state == node.PathQuarantined
		got := f.doctorHandler(c, nil).Findings(t.Context())[0].Branches[0].Steps[0].Text
		if !strings.Contains(got, want) {
			t.Errorf("%s: the first advice is %q, want it to mention %q", state, got, want)
		}
	}
}

func TestDoctorNamesTheMountPointOfAConvertedDrive(t *testing.T) {
	f := doctorFake(1)
	f.paths[3].Path = disk.ConvertedPath("/d4")
	_, body := ask(t, f.doctorHandler(fourDriveControl(t), nil), http.MethodGet, adminapi.BasePath+"doctor")
	if want := "mount an empty one at /d4."; !strings.Contains(body, want) {
		t.Errorf("got %s, want %q", body, want)
	}
}

func TestDoctorNamesThePlanThatAddsParity(t *testing.T) {
	f := doctorFake(0)
	h := f.doctorHandler(controlOfLayout(t, layoutOf(t, erasure.Profile{Data: 1}, 3)), nil)
	h.Planner = threeDrivePlanner{&fakePlanner{f: f}}
	_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"doctor")
	if want := "`ostraka admin layout plan --profile 2+1`"; !strings.Contains(body, want) {
		t.Errorf("got %s, want %q", body, want)
	}
}
