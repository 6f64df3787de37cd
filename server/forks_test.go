package server

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/node"
)

// Snapshots of the drives run separately, and get more changes and a bucket with the same ID.
func TestForkedDriveIsNeverMergedWithTheStore(t *testing.T) {
	runInVirtualTime(t, "2+1", func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		x.cfg.Profile = "" // The profile would require three paths.
		current := x.cfg.Drives
		var copies []string
		for _, path := range current {
			copies = append(copies, path+".copy")
			mustSucceed(t, os.CopyFS(path+".copy", os.DirFS(path)))
		}
		s := x.open()
		s.want(200, "root", "PUT", "/reports", "")
		s.want(200, "root", "PUT", "/reports/x", "report")
		s.want(200, "root", "PUT", "/data/current", "value")
		mustClose(t, s.stack)

		x.cfg.Drives = copies[:2]
		s = x.open()
		s.want(200, "root", "PUT", "/payroll", "")
		s.want(200, "root", "PUT", "/payroll/x", "salary")
		s.want(200, "root", "PUT", "/data/forked", "value")
		for i := range 10 {
			s.want(200, "root", "PUT", fmt.Sprint("/bucket", i), "")
		}
		mustClose(t, s.stack)

		x.cfg.Drives = []string{copies[0], current[1], current[2]}
		if _, err := x.trySalvage("current"); err == nil || !strings.Contains(err.Error(), "run separately") {
			t.Errorf("salvage of drives that contradict each other returned %v, want a choice", err)
		}

		// The third copy has only run alone, so it contradicts no drive.
		alone, err := engine.OpenDrives(t.Context(), copies[2:], node.Options{StopOnFork: func(error) {}})
		mustSucceed(t, err)
		mustSucceed(t, alone.Close(t.Context()))
		x.cfg.Drives = []string{current[0], current[1], copies[2]}
		s = x.open()
		s.want(200, "root", "GET", "/reports/x", "")
		if _, isOpen := s.drives.Local(3); isOpen {
			t.Error("the forked drive is in service")
		}
		if advice := fmt.Sprint(s.stack.admin.Findings(t.Context())); !strings.Contains(advice, "To continue from the copy instead") {
			t.Errorf("the doctor does not explain the choice: %s", advice)
		}
		mustClose(t, s.stack)

		if got, err := x.trySalvage("current"); got != "data/current" {
			t.Errorf("salvage wrote %q (%v), want the current object", got, err)
		}
		x.cfg.Drives = []string{current[0], copies[2]}
		if got, err := x.trySalvage("000"); strings.Count(got, "data/000") != 10 {
			t.Errorf("salvage wrote %q (%v), want ten objects that need the fork's shards", got, err)
		}

		x.cfg.Drives = []string{current[0], current[1], copies[2]}
		x.damageTable(0, 100)
		if _, plan, err := x.repair(x.cfg.Drives, nil); err != nil || !strings.Contains(plan, copies[2]+" was rolled back") {
			t.Errorf("got the error %v and the plan\n%s\nwant a repair without the forked drive", err, plan)
		}
		s = x.open()
		if _, isOpen := s.drives.Local(3); isOpen || len(s.drives.Open()) != 2 {
			t.Errorf("after a repair, the drives are %+v, want all but the fork in service", s.drives.Status())
		}
		mustClose(t, s.stack)

		x.cfg.Drives = copies[:2]
		if got, err := x.trySalvage("forked"); got != "data/forked" {
			t.Errorf("salvage wrote %q (%v), want the fork's object", got, err)
		}
	})
}
