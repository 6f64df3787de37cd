package node_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// A drive whose promise ceiling is lower than the reported one is taken out of service whenever
// this is detected. It returns only when an operator releases it and no writes are known to be
// missing.
func TestRolledBackDriveIsOutOfService(t *testing.T) {
	mem := vfs.NewMem()
	var ev events
	s := spare(t, mem, plain, ev.options)
	ceilings := map[uint16]uint64{}
	for _, d := range s.Open() {
		if err := d.RaiseCeiling(bg, true); err != nil {
			t.Fatal(err)
		}
		ceilings[d.Num()] = d.Ceiling()
	}
	want := func(when, states_, events string) {
		t.Helper()
		if got := states(s); got != states_ || ev.String() != events {
			t.Errorf("%s: %s, events %v; want %s, %s", when, got, &ev, states_, events)
		}
	}
	reported := func(num uint16) uint64 { return ceilings[num] }
	s.SetCeilings(reported)
	want("a drive that crashed has its reported ceiling", "d1=open d2=open d3=open d4=empty", "")

	ceilings[2]++ // as if a later run of the original drive had raised it
	s.SetCeilings(reported)
	want("it was rolled back", "d1=open d2=quarantined d3=open d4=empty", "lost 2")
	ceilings[3]++
	s.Check()
	want("the rollback is detected later", "d1=open d2=quarantined d3=quarantined d4=empty", "lost 2, lost 3")
	if p := s.Status()[1]; p.By != node.ByDrive || p.Why == "" {
		t.Errorf("the status is %+v, want a quarantine by the drive, with a reason", p)
	}
	if err := s.Release(bg, 2); !strings.Contains(errs.Public(err), "rolled back") {
		t.Errorf("Release of a rolled-back drive returned %v, want an error that mentions the rollback", err)
	}
	want("it was not released", "d1=open d2=quarantined d3=quarantined d4=empty", "lost 2, lost 3")
	ceilings[2] = 0
	if err := s.Release(bg, 2); err != nil {
		t.Errorf("after an operator accepted the rolled-back drive: %v", err)
	}
	want("it was released", "d1=open d2=open d3=quarantined d4=empty", "lost 2, lost 3, back 2")
}
