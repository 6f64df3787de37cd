package admin

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
)

// threeDrivePlanner reports a layout of three drives without parity.
type threeDrivePlanner struct{ *fakePlanner }

func (threeDrivePlanner) Layout() adminapi.LayoutReport {
	return adminapi.LayoutReport{Profile: "1+0", Drives: []adminapi.LayoutDrive{{Drive: 1}, {Drive: 2}, {Drive: 3}}}
}

// fixedUsage reports one bucket of this many bytes.
type fixedUsage int64

func (u fixedUsage) Usage(context.Context, bool) (*adminapi.Usage, error) {
	return &adminapi.Usage{Buckets: []adminapi.BucketUsage{{Bytes: int64(u)}}}, nil
}

func TestPlansWarnAboutDataWithoutParity(t *testing.T) {
	toThree := []adminapi.DriveChange{{Drive: 1, Before: 9, After: 3}, {Drive: 2, After: 3}, {Drive: 3, After: 3}}
	toTwoOthers := []adminapi.DriveChange{{Drive: 1, Before: 8}, {Drive: 2, After: 4}, {Drive: 3, After: 4}}
	toAnother := []adminapi.DriveChange{{Drive: 1, Before: 8}, {Drive: 2, After: 8}}
	one := adminapi.Exposure{Drives: 1}
	for name, c := range map[string]struct {
		plan           adminapi.PlanReport
		awaitsRecoding bool
		spreads        bool
		want           []string // a part of each warning, and then of each note
	}{
		"a rebalance":             {plan: adminapi.PlanReport{Drives: toThree}, spreads: true, want: []string{"`--profile 2+1`"}},
		"a drain to two drives":   {plan: adminapi.PlanReport{Drives: toTwoOthers, Leaving: []uint16{1}}, spreads: true, want: []string{"`--profile 1+1`"}},
		"a drain to one drive":    {plan: adminapi.PlanReport{Drives: toAnother, Leaving: []uint16{1}}},
		"a rebalance with parity": {plan: adminapi.PlanReport{Drives: toThree, Before: one, After: one}},
		"a rebalance before the re-encoding has ended": {
			plan: adminapi.PlanReport{Drives: toThree, Before: one, After: one}, awaitsRecoding: true, spreads: true, want: []string{"not re-encoded yet"}},
		"a widening that adds parity": {
			plan: adminapi.PlanReport{Drives: toThree, Widened: 9, Profile: "2+1", After: one, ObjectBytesAfter: 100},
			want: []string{"cannot be undone", "have no parity until their re-encoding ends"}},
		"a widening without parity": {
			plan: adminapi.PlanReport{Drives: toThree, Widened: 9, Profile: "3+0"}, spreads: true,
			want: []string{"over 3 drives instead of 1", "cannot be undone"}},
		"a widening that is too small": {
			plan: adminapi.PlanReport{Drives: toThree, Widened: 9, Profile: "1+2", Before: one, After: one, ObjectBytesAfter: 99},
			want: []string{"larger than the usable capacity", "cannot be undone", "keep their current failure tolerance"}},
	} {
		f := newFake()
		f.heal.AwaitsRecoding = c.awaitsRecoding
		h := f.handlerOf(layoutOf(t, erasure.Profile{Data: 1}, 3), func(config *Config) {
			config.Planner = threeDrivePlanner{&fakePlanner{f: f}}
			config.Usage = fixedUsage(100)
		})
		h.addPlanWarnings(t.Context(), &c.plan)

		got := slices.Concat(c.plan.Warnings, c.plan.Notes)
		if !slices.EqualFunc(got, c.want, strings.Contains) || c.plan.SpreadsWithoutParity != c.spreads {
			t.Errorf("%s: got %q and spreads = %t, want %q and %t", name, got, c.plan.SpreadsWithoutParity, c.want, c.spreads)
		}
		if size := c.plan.RecodedBytes; (size != nil && *size == 100) != (c.plan.Widened > 0) {
			t.Errorf("%s: RecodedBytes is %v, want 100 exactly if the plan widens", name, size)
		}
	}
}

func TestSharedDiskWarnings(t *testing.T) {
	statuses := []adminapi.DriveStatus{
		{Number: new(1), Path: "/d1", Disk: "sda"},
		{Number: new(2), Path: disk.ConvertedPath("/d2"), Disk: "sda"},
		{Number: new(3), Path: "/other-node", Disk: "sda", Node: "n2"},
		{Number: new(4), Path: "/drained", Disk: "sda"},
		{Path: "/unused", Disk: "sda"},
	}
	added := []adminapi.DriveChange{{Drive: 1, Before: 1, After: 1}, {Drive: 2, After: 1}, {Drive: 3, Before: 1, After: 1}, {Drive: 4}}
	shared := []adminapi.DriveChange{{Drive: 1, Before: 1, After: 1}, {Drive: 2, Before: 1, After: 1}}
	for name, c := range map[string]struct {
		plan adminapi.PlanReport
		want []string
	}{
		"gaining parity on a new drive":   {adminapi.PlanReport{Drives: added, Widened: 1}, []string{"/d2 is on the same disk as /d1"}},
		"gaining parity on a shared disk": {adminapi.PlanReport{Drives: shared, Widened: 1}, []string{"/d2 is on the same disk as /d1"}},
		"rebalancing onto a new drive": {adminapi.PlanReport{Drives: added, Before: adminapi.Exposure{Drives: 1}},
			[]string{"/d2 is on the same disk as /d1"}},
		"rebalancing on a shared disk": {adminapi.PlanReport{Drives: shared, Before: adminapi.Exposure{Drives: 1}}, nil},
	} {
		if got := sharedDiskWarnings(&c.plan, statuses); !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
