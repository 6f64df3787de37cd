package server

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

func TestWellKnownPasswordIsReportedUnlessOnlyLoopbackReachesTheServer(t *testing.T) {
	const loopback = "127.0.0.1:9000"
	for name, c := range map[string]struct {
		settings *config.Server
		password string
		want     bool
	}{
		"all interfaces":  {&config.Server{Address: ":9000"}, "minioadmin", true},
		"the user name":   {&config.Server{Address: ":9000"}, "operator", true},
		"a public UI":     {&config.Server{Address: loopback, ConsoleAddress: ":9001"}, "minioadmin", true},
		"loopback":        {&config.Server{Address: loopback}, "minioadmin", false},
		"IPv6, and no UI": {&config.Server{Address: "[::1]:9000", ConsoleAddress: config.ConsoleOff}, "minioadmin", false},
		"an own password": {&config.Server{Address: ":9000"}, "correct horse", false},
	} {
		got := passwordFindings(c.settings, rootkeys.Keys{Access: "operator", Secret: c.password})
		if (len(got) > 0) != c.want {
			t.Errorf("%s: got the findings %v, want one: %t", name, got, c.want)
		}
	}
}

func TestDrivesOnUnionFileSystemsAreReported(t *testing.T) {
	types := map[string]string{"/pool": "fuse.mergerfs", "/user": "fuse.shfs", "/disk1": "xfs"}
	findings := unionFindings([]string{"/pool", "/disk1", "/user"}, func(path string) devices.FileSystem {
		return devices.FileSystem{Type: types[path]}
	})
	want := []string{"/pool is on fuse.mergerfs", "/user is on fuse.shfs"}
	if len(findings) != 1 || !slices.Equal(findings[0].Details, want) {
		t.Errorf("got %v, want the details %q", findings, want)
	}
}

func TestPausedHealingBecomesAnErrorAfterADay(t *testing.T) {
	t.Parallel()
	s := newUndoSite(t)
	wantSeverity := func(when, want string) {
		t.Helper()
		findings := s.stack.admin.Diagnosis(t.Context()).Findings
		i := slices.IndexFunc(findings, func(f doctor.Finding) bool { return f.Code == doctor.HealingPaused })
		if i < 0 || string(findings[i].Severity) != want {
			t.Errorf("%s: got %v, want HEALING_PAUSED with the severity %s", when, findings, want)
		}
	}
	post := func(path string) { s.admin(200, "root", path, struct{}{}) }

	post("heal/pause")
	wantSeverity("at the start", "warning")

	settings := s.control.State().Settings()
	settings.HealPausedAt = time.Now().Add(-25 * time.Hour).Unix()
	mustSucceed(t, s.control.SetSettings(t.Context(), settings))
	post("heal/pause")
	wantSeverity("after a day, and a repeated command", "error")

	post("heal/resume")
	post("heal/pause")
	wantSeverity("in a new pause", "warning")
}
