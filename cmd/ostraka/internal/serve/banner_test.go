package serve

import (
	"net"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server"
)

func TestBannerOmitsThePlaceholderProfileOfAWaitingCluster(t *testing.T) {
	members := []placement.Drive{{Num: 1, ID: disk.NewID()}, {Num: 2, ID: disk.NewID()}}
	layout, err := placement.NewLayout(members, erasure.Profile{Data: 1, Parity: 1}, 4)
	if err != nil {
		t.Fatal(err)
	}
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9000}
	automatic := cluster.Expectation{Nodes: 3}
	configured := cluster.Expectation{Nodes: 3, Profile: erasure.Profile{Data: 4, Parity: 2}}

	for _, c := range []struct {
		format   string
		expected cluster.Expectation
		want     string
	}{
		{"text", cluster.Expectation{}, "1+1, tolerates the loss of 1 drive"},
		{"text", automatic, "not chosen yet; the new cluster is waiting until it has 3 storage nodes\n"},
		{"text", configured, "4+2; the new cluster is waiting until it has 3 storage nodes\n"},
		{"json", cluster.Expectation{}, `"profile":"1+1"`},
		{"json", automatic, `"profile":""`},
		{"json", configured, `"profile":"4+2"`},
	} {
		var out strings.Builder
		about := server.About{Nodes: 1, Layout: layout, Expected: c.expected}
		err := banner(&out, "v1.2.3", &config.Server{LogFormat: c.format}, address, nil, about)
		if err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s, %+v: got %q and the error %v, want %q", c.format, c.expected, out.String(), err, c.want)
		}
	}
}

func TestBannerCountsTheAlertTargets(t *testing.T) {
	layout, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: disk.NewID()}}, erasure.Profile{Data: 1}, 4)
	if err != nil {
		t.Fatal(err)
	}
	for want, about := range map[string]server.About{
		"no targets (set OSTRAKA_ALERT_URL": {},
		"no targets, only a heartbeat":      {Heartbeat: true},
		"1 target, no heartbeat":            {AlertTargets: 1},
		"2 targets and a heartbeat":         {AlertTargets: 2, Heartbeat: true},
	} {
		var out strings.Builder
		about.Layout = layout
		err := banner(&out, "v1.2.3", &config.Server{}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9000}, nil, about)
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("got %q and the error %v, want %q", out.String(), err, want)
		}
	}
}

func TestBannerCallsNoPathUnusedWhileADriveIsOffline(t *testing.T) {
	layout, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: disk.NewID()}}, erasure.Profile{Data: 1}, 4)
	if err != nil {
		t.Fatal(err)
	}
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9000}
	for offline, want := range []string{"unused: empty", "may belong to an offline drive"} {
		var out strings.Builder
		about := server.About{Layout: layout, Offline: offline, Drives: []node.PathStatus{{Path: "/d2", State: node.PathEmpty}}}
		err := banner(&out, "v1.2.3", &config.Server{LogFormat: "text"}, address, nil, about)
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%d offline drives: got %q and the error %v, want %q", offline, out.String(), err, want)
		}
	}
}

func TestBannerOmitsNotReadyOnlyDuringProvisioning(t *testing.T) {
	for provisioning, want := range map[bool]string{true: doctor.NoLeader, false: doctor.NotReady} {
		findings := []doctor.Finding{{Code: doctor.NotReady, Severity: doctor.Error}, {Code: doctor.NoLeader, Severity: doctor.Error}}
		got := startupFindings(findings, server.About{Provisioning: provisioning})
		if len(got) == 0 || got[0].Code != want {
			t.Errorf("provisioning is %t: got %+v, want %s first", provisioning, got, want)
		}
	}
}
