package ops

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
)

// The node has drive 1. Drives 2 and 3 belong to other nodes, and must never count.
func TestOnlyBrokenLocalDrivesCountAsFailed(t *testing.T) {
	l := surveyOf(t, reservation{}, func(reports) {}).facts.Layout
	for name, c := range map[string]struct {
		path    node.PathStatus
		retired bool
		want    []uint16
	}{
		"online":                     {path: node.PathStatus{Num: 1, Known: true, Open: true}},
		"full":                       {path: node.PathStatus{Num: 1, Known: true, State: node.PathFull}},
		"quarantined by an operator": {path: node.PathStatus{Num: 1, Known: true, By: node.ByOperator}},
		"quarantined before a start": {path: node.PathStatus{By: node.ByOperator}},
		"already replaced":           {retired: true},
		"write errors":               {path: node.PathStatus{Num: 1, Known: true, By: node.ByDrive}, want: []uint16{1}},
		"missing since the start":    {path: node.PathStatus{State: node.PathAbsent}, want: []uint16{1}},
	} {
		if got := failedDrives(l, disk.ID{1}, func(uint16) bool { return c.retired }, []node.PathStatus{c.path}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestADriveThatRecoversStartsItsDelayAgain(t *testing.T) {
	s := NewSpares(SparesConfig{After: 2 * time.Minute})
	for minute, step := range []struct{ failed, due []uint16 }{
		{[]uint16{1, 2}, nil}, {[]uint16{1}, nil}, {[]uint16{1, 2}, []uint16{1}}, {[]uint16{2}, nil}, {[]uint16{2}, []uint16{2}},
	} {
		now := time.Unix(60*int64(minute), 0)
		s.observe(step.failed, now)
		if got := s.due(now); !slices.Equal(got, step.due) {
			t.Errorf("minute %d: got %v, want %v", minute, got, step.due)
		}
	}
}

func TestSparesRebuildOneDriveAtATime(t *testing.T) {
	running := []cluster.Replacement{{Old: 1, New: 9}}
	for phase, want := range map[string]bool{health.PhaseMembership: true, health.PhaseShards: true, health.PhaseVerify: false} {
		if got := rebuildsAnother(running, []health.Job{{Kind: health.KindRebuild, Drive: 9, Phase: phase}}, 2); got != want {
			t.Errorf("in phase %s: got %v, want %v", phase, got, want)
		}
	}
	if !rebuildsAnother(running, nil, 2) {
		t.Error("a replacement with unknown progress does not block the next one")
	}
	if rebuildsAnother(running, nil, 9) {
		t.Error("a spare that failed during its rebuild cannot be replaced")
	}
}
