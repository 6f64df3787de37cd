package admin

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/node"
)

func TestEveryDisplayFollowsTheStateOfADrive(t *testing.T) {
	c := fourDriveControl(t)
	device := devices.Device{Place: devices.Place{FileSystem: "sdd1", Disk: "sdd"}, Model: "WD40", Serial: "WD-4"}
	const named = "last known device: sdd1 on sdd, WD40, serial number WD-4"
	for _, x := range []struct {
		path    node.PathStatus
		display string
		doctor  []string
	}{
		{node.PathStatus{State: node.PathAbsent}, "offline (missing)", []string{"DRIVE_OFFLINE", named}},
		{node.PathStatus{State: node.PathQuarantined, By: node.ByDrive}, "offline (failed)", []string{"DRIVE_OFFLINE", named}},
		{node.PathStatus{State: node.PathQuarantined, By: node.ByOperator}, "offline (quarantined)", []string{"release"}},
		{node.PathStatus{State: node.PathHung, Err: errors.New("no read")}, "offline (hung)", []string{"DRIVE_OFFLINE", "no read", "frozen"}},
		{node.PathStatus{State: node.PathHung, Open: true}, "hung (reads only)", []string{"DRIVE_FAILING", "Drive 4 at /d4 is hung", named}},
		{node.PathStatus{State: node.PathFull, NoInodes: true}, "full", []string{"no free inodes on drive 4"}},
		{node.PathStatus{State: node.PathOpen, Open: true, Problem: "it is read-only"}, "online", []string{"DRIVE_FAILING", "it is read-only", "/d4"}},
	} {
		f := doctorFake(0)
		p := x.path
		p.Path = "/d4"
		p.Num = 4
		p.Known = true
		p.Device = device
		f.paths[3] = p
		if got := driveStatuses(f.paths, nil)[3].DisplayState(); !strings.HasPrefix(got, x.display) {
			t.Errorf("%+v is displayed as %q, want %q", x.path, got, x.display)
		}
		_, body := ask(t, f.doctorHandler(c, nil), http.MethodGet, adminapi.BasePath+"doctor")
		for _, want := range x.doctor {
			if !strings.Contains(body, want) {
				t.Errorf("%s: the doctor's response has no %q: %s", x.display, want, body)
			}
		}
	}
}

func TestHungDriveThatAQuorumNeedsMakesTheStoreUnwritable(t *testing.T) {
	f := doctorFake(0)
	f.paths[3].State = node.PathHung
	_, body := ask(t, f.doctorHandler(fourDriveControl(t), nil), http.MethodGet, adminapi.BasePath+"drives")
	if !strings.Contains(body, `"writable": false`) {
		t.Errorf("the drive list reports a writable store: %s", body)
	}
}

func TestNewPathIsNotDescribedAsAMissingDrive(t *testing.T) {
	missing := errors.New("should contain a formatted drive")
	for known, want := range map[bool]string{false: "its disk is new or not mounted", true: missing.Error()} {
		path := node.PathStatus{Path: "/d2", State: node.PathEmpty, Known: known, Err: missing}
		if got := driveStatuses([]node.PathStatus{path}, nil)[0].Reason; !strings.Contains(got, want) {
			t.Errorf("known drive: %t; got the reason %q, want %q", known, got, want)
		}
	}
}
