package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// decideWith returns the margin of a layout. The function online reports whether a drive is online, and
// the function sound whether it also has all its shards.
func decideWith(l *placement.Layout, online, sound func(uint16) bool, o health.Outstanding, c safety.Changes) safety.Margin {
	f := &safety.Facts{Layout: l, Outstanding: o, Changes: c, Online: map[uint16]bool{}, Rebuilding: map[uint16]bool{}}
	for _, d := range l.Drives() {
		f.Online[d.Num], f.Rebuilding[d.Num] = online(d.Num), !sound(d.Num)
	}
	return safety.Decide(f, nil, safety.Temporary).Margin
}

func assessRedundancy(l *placement.Layout, online, sound func(uint16) bool, o health.Outstanding) adminapi.Redundancy {
	return newRedundancy(l, decideWith(l, online, sound, o, safety.Changes{}))
}

func stalledPartitions(l *placement.Layout, c safety.Changes, online func(uint16) bool) (n int, until string) {
	m := decideWith(l, online, online, health.Outstanding{}, c)
	return m.Stalled, m.Until
}

// fixedRestarts gives the same result for every node.
type fixedRestarts struct {
	Restarts
	reasons []string
}

func (f fixedRestarts) CanStop(context.Context, string) (adminapi.StopCheck, error) {
	return adminapi.StopCheck{Safe: len(f.reasons) == 0, Reasons: f.reasons}, nil
}

func TestClusterHealthChecks(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 7, Parity: 3}, slices.Repeat([]uint64{1 << 30}, 10)...)
	for _, c := range []struct {
		path     string
		offline  int
		restarts Restarts
		want     int
	}{
		{ClusterWritePath, 2, nil, 200},
		{ClusterWritePath, 3, nil, 503},
		{ClusterWritePath + "?maintenance=false", 2, nil, 200},
		{ClusterReadPath, 3, nil, 200},
		{ClusterReadPath, 4, nil, 503},
		{ClusterWritePath + "?maintenance=true", 0, nil, 412},
		{ClusterWritePath + "?maintenance=true", 0, fixedRestarts{}, 200},
		{ClusterWritePath + "?maintenance=true", 0, fixedRestarts{reasons: []string{"no"}}, 412},
		{ClusterReadPath + "?maintenance=true", 0, fixedRestarts{reasons: []string{"no"}}, 412},
	} {
		f := newFake()
		f.paths = serving(l)[c.offline:]
		if got, body := ask(t, f.handlerOf(l, func(x *Config) { x.Restarts = c.restarts }), http.MethodGet, c.path); got != c.want {
			t.Errorf("%s with %d drives offline: status %d, want %d: %s", c.path, c.offline, got, c.want, body)
		}
	}
}

// The shards of a key with many versions are not counted, and its repair row can list too many drives.
func TestUncheckedRecordIsOnlyDoubtfulWhileAllDrivesAreOnline(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 2, Parity: 2}, slices.Repeat([]uint64{1 << 30}, 4)...)
	f := newFake()
	f.paths = serving(l)
	h := f.handlerOf(l)
	pending := health.Outstanding{Wants: []health.Want{{Partition: 1, Drives: []uint16{1, 2, 3}, Registers: 1}}}
	if r := h.reportedRedundancy(pending); !r.Readable || r.Doubtful != 1 || r.Unknown == "" {
		t.Errorf("got %+v, want one doubtful record and an unknown result", r)
	}

	pending.Wants[0].Checked = health.Readable
	if r := h.reportedRedundancy(pending); r.Doubtful != 0 {
		t.Errorf("after the check: got %+v, want no doubtful record", r)
	}
	if r := h.redundancy(pending, 4); r.Doubtful != 1 {
		t.Errorf("without a drive that the check has counted: got %+v, want one doubtful record", r)
	}
}

func TestReportedRedundancyCoversMissedWrites(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 7, Parity: 3}, slices.Repeat([]uint64{1 << 30}, 10)...)
	f := newFake()
	f.paths = serving(l)[2:]
	h := f.handlerOf(l)
	for _, c := range []struct {
		drives   []uint16
		checked  health.Readability
		readable bool
	}{
		{[]uint16{9}, health.Unchecked, true},
		{[]uint16{9, 10}, health.Unchecked, false},
		{[]uint16{9, 10}, health.Readable, true},
		{nil, health.Unreadable, false},
	} {
		r := h.reportedRedundancy(health.Outstanding{Wants: []health.Want{{Partition: 1, Drives: c.drives, Registers: 2, Checked: c.checked}}})
		if r.Readable != c.readable || !r.Writable || r.Unknown != "" {
			t.Errorf("missed by %v, %q: got %+v, want readable %v", c.drives, c.checked, r, c.readable)
		}
	}
	if r := h.reportedRedundancy(health.Outstanding{Silent: []uint16{5}}); !strings.HasPrefix(r.String(), "UNKNOWN") {
		t.Errorf("with an unread work list: got %q, want UNKNOWN", r)
	}
}

func TestUsableCapacityDoesNotRiseWhenTheFullestNodeFails(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 4, Parity: 2}, slices.Repeat([]uint64{1 << 30}, 6)...)
	sizes := map[uint16]func() disk.DriveInfo{}
	for _, d := range l.Drives() {
		sizes[d.Num] = func() disk.DriveInfo {
			return disk.DriveInfo{State: disk.Online, Total: 1 << 30, Avail: uint64(d.Num) << 26}
		}
	}
	f := newFake()
	f.paths = serving(l)
	h := f.handlerOf(l, func(c *Config) { c.Samples = NewSampler(func() map[uint16]func() disk.DriveInfo { return sizes }) })
	usable := func() uint64 {
		var i adminapi.Info
		_, body := ask(t, h, http.MethodGet, adminapi.BasePath+"info")
		if err := json.Unmarshal([]byte(body), &i); err != nil {
			t.Fatal(err)
		}
		return i.Usable
	}
	before := usable()
	f.paths = f.paths[2:]
	h.pollDrives(t.Context())
	if after := usable(); after > before || before == 0 {
		t.Errorf("the usable capacity went from %d to %d", before, after)
	}
}

// A write has one shard more than it needs, so the uncounted records survive one offline drive.
func TestUncountedBacklogIsUnknownOnlyIfWritesMayBeUnreadable(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 7, Parity: 3}, slices.Repeat([]uint64{1 << 30}, 10)...)
	reduced := func(*placement.Layout) safety.ClassParity {
		return func(uint32) (string, int) { return placement.ClassReduced, 1 }
	}
	for name, c := range map[string]struct {
		offline     int
		classes     func(*placement.Layout) safety.ClassParity
		oldProfiles bool
		wantUnknown bool
	}{
		"one offline drive":  {offline: 1},
		"two offline drives": {offline: 2, wantUnknown: true},
		"less parity":        {offline: 1, classes: reduced, wantUnknown: true},
		"an earlier profile": {offline: 1, oldProfiles: true, wantUnknown: true},
	} {
		f := newFake()
		f.paths = serving(l)[c.offline:]
		h := f.handlerOf(l, func(x *Config) { x.LeastParity = c.classes })
		r := h.reportedRedundancy(health.Outstanding{More: true, OldProfiles: c.oldProfiles})
		if isUnknown := r.Unknown != ""; isUnknown != c.wantUnknown || !r.MoreWanting || r.MayLose != 0 {
			t.Errorf("%s: got %+v, want an incomplete count, no tolerance, and unknown %v", name, r, c.wantUnknown)
		}
	}
}

func TestReplacementPlanShowsAShortageAndTheProgressOfItsCheck(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 2, Parity: 2}, slices.Repeat([]uint64{1 << 30}, 4)...)
	for free, wantWarning := range map[uint64]bool{60 << 20: true, 90 << 20: false} {
		f := newFake()
		f.paths = serving(l)[:3]
		h := f.handlerOf(l, func(x *Config) {
			x.RebuildSpace = func(context.Context, uint16, string) (uint64, uint64, bool) { return 90 << 20, free, true }
		})
		h.SafetyFacts = func(_ context.Context, drives []uint16, _ safety.Loss) *safety.Facts {
			online := map[uint16]bool{1: true, 2: true, 3: true}
			return &safety.Facts{Layout: l, Online: online, Audit: &health.Audit{Without: drives, Progress: 1234}}
		}
		a, err := h.Replace(t.Context(), &adminapi.ReplaceRequest{Path: "/spare", Old: 4, DryRun: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(strings.Join(a.Warnings, " "), "about 90 MiB, but /spare has space for"); got != wantWarning {
			t.Errorf("with %d bytes of space, the warnings are %q", free, a.Warnings)
		}
		if a.Checked != 1234 || !strings.Contains(a.Refused, "1234") {
			t.Errorf("got %+v, want a refusal after 1234 checked records", a)
		}
	}
}
