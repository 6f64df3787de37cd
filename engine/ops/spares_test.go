package ops

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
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
		{[]uint16{1, 2}, nil}, {[]uint16{1}, nil}, {[]uint16{1, 2}, []uint16{1, 2}}, {[]uint16{2}, []uint16{2}},
		14: {[]uint16{1}, nil}, 15: {[]uint16{1}, nil}, 16: {[]uint16{1}, []uint16{1}}, // Drive 1 was back for eleven minutes.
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

func TestSpareClaimOfAFastClockBlocksNoReplacement(t *testing.T) {
	now := time.Now()
	for left, want := range map[time.Duration]bool{0: false, spareClaimTTL + time.Minute: true, 24 * time.Hour: false} {
		claim := &spareClaim{Expires: now.Add(left)}
		if got := claim.isValid(now); got != want {
			t.Errorf("a claim that expires in %v is valid: %v, want %v", left, got, want)
		}
	}
}

func TestTwoFailedDrivesContendForOneSpare(t *testing.T) {
	c := controlplane.New(testControl(t))
	var drives []placement.Drive
	for num := range uint16(6) { // Drives 5 and 6 host no voter.
		drives = append(drives, placement.Drive{Num: num + 1, ID: disk.NewID()})
	}
	l, err := placement.NewLayout(drives, erasure.Profile{Data: 4, Parity: 2}, 2)
	if err == nil {
		err = c.Init(t.Context(), [16]byte{9}, l, cluster.Account{ID: "a"}, cluster.AccessKey{ID: "root", Secret: "secret", Account: "a", Root: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	spare, job := node.PathStatus{Path: t.TempDir(), Spare: true, State: node.PathEmpty}, health.Job{Kind: health.KindRebuild}
	s := NewSpares(SparesConfig{Control: c, Logger: slog.New(slog.DiscardHandler),
		Paths:   func() []node.PathStatus { return []node.PathStatus{spare} },
		Healing: func() health.Status { return health.Status{Jobs: []health.Job{job}} },
		Replace: func(ctx context.Context, q *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error) {
			if q.DryRun {
				return &adminapi.ReplaceAnswer{Path: q.Path}, nil
			}
			r, err := c.BeginReplace(ctx, q.Old, placement.Drive{ID: disk.NewID()}, q.Path)
			spare.Known, spare.Num, job.Drive = true, r.New, r.New
			return nil, err
		}})
	s.observe([]uint16{5, 6}, time.Now())
	if err := s.replace(t.Context(), 5); err != nil {
		t.Fatal(err)
	}
	for phase, want := range map[string]string{health.PhaseShards: "another drive is being rebuilt", health.PhaseVerify: "no empty spare"} {
		job.Phase = phase
		if err := s.replace(t.Context(), 6); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the second drive, in phase %s of the first: got %v, want %q", phase, err, want)
		}
	}
	if list := c.State().Replacements(); len(list) != 1 || list[0].Old != 5 || list[0].Path != spare.Path {
		t.Errorf("got the replacements %+v, want only that of drive 5 by the spare", list)
	}
}
