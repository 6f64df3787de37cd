package recode

import (
	"log/slog"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// The result of a re-encoding walk determines how many drives an operator may force-remove. It must
// therefore be valid only for the layout under which the walk ran.
func TestWalkResultAppliesOnlyToItsLayout(t *testing.T) {
	var drives []placement.Drive
	for i := range uint16(4) {
		drives = append(drives, placement.Drive{Num: i + 1, ID: [16]byte{byte(i + 1)}})
	}
	l, err := placement.NewLayout(drives, erasure.Profile{Data: 2, Parity: 2}, 3)
	if err != nil {
		t.Fatal(err)
	}
	no := func() bool { return false }
	t0 := time.Unix(1_800_000_000, 0)
	e := &work.Env{BoundedDrives: work.NewBoundedDrives(nil, nil, time.Minute, slog.New(slog.DiscardHandler)), Layout: func() *placement.Layout { return l },
		PlanOpen: no, Replacing: no, Now: func() time.Time { return t0 }, Logger: slog.New(slog.DiscardHandler), OrphanAge: time.Hour}
	e.Pace = work.NewPace(nil, e.Now)
	r := NewRecoding(e, nil, nil)
	r.layoutFingerprint = r.fingerprint(l)
	walk := recodeState{Mark: r.layoutFingerprint, Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0}}
	if !r.May(&walk) {
		t.Fatal("the walk does not continue")
	}
	same := walk
	if r.End(nil, &same); same.Clean != profilesOf(l) {
		t.Errorf("after a walk that found no outdated data, Clean is %q", same.Clean)
	}
	if l, err = l.WithReduced(erasure.Profile{Data: 1, Parity: 3}); err != nil {
		// The layout changes during the last page of the walk.
		t.Fatal(err)
	}
	late := walk
	if r.End(nil, &late); late.Clean != "" {
		t.Errorf("a walk for an earlier layout reports %q", late.Clean)
	}
	r.layoutFingerprint = r.fingerprint(l)
	if r.May(&walk) {
		t.Error("a walk for an earlier layout continues")
	}
}
