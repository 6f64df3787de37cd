package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Each case stops the first of five nodes, which has the drives 1 and 2.
func TestObstaclesToStoppingANode(t *testing.T) {
	l := hosts(t, erasure.Profile{Data: 7, Parity: 3}, slices.Repeat([]uint64{1 << 30}, 10)...)
	missed := func(lists ...[]uint16) func(*StopFacts) {
		return func(f *StopFacts) {
			for _, drives := range lists {
				f.Outstanding.Wants = append(f.Outstanding.Wants, health.Want{Partition: 3, Drives: drives, Registers: 4})
			}
		}
	}
	parity := func(m int) func(*StopFacts) {
		return func(f *StopFacts) { f.LeastParity = func(uint32) (string, int) { return "REDUCED_REDUNDANCY", m } }
	}
	for _, c := range []struct {
		name   string
		change func(*StopFacts)
		want   string // empty if the node can be stopped
	}{
		{"nothing is wrong", func(*StopFacts) {}, ""},
		{"another drive is offline", func(f *StopFacts) { f.Online[9] = false }, "too few online drives for writes"},
		{"another node is offline", func(f *StopFacts) { f.Online[9], f.Online[10] = false, false }, "for reads and writes"},
		{"another drive is full", func(f *StopFacts) { f.Full = map[uint16]bool{9: true} }, "free space"},
		{"its own drive is full", func(f *StopFacts) { f.Full = map[uint16]bool{1: true} }, ""},
		{"another node has not been compared", func(f *StopFacts) { f.Incomplete = map[uint16]bool{9: true, 10: true} }, "known to be up to date"},
		{"another node missed writes", missed([]uint16{9, 10}), "4 records awaiting repair"},
		{"one other drive missed writes", missed([]uint16{9}), ""},
		{"two reports may describe one record", missed([]uint16{9}, []uint16{7}), "8 records awaiting repair"},
		{"the node itself missed writes", missed([]uint16{1, 2}), ""},
		{"unknown drives missed writes", missed(nil), "4 records awaiting repair"},
		{"unknown drives missed writes, and the node is in doubt", func(f *StopFacts) {
			missed(nil)(f)
			f.Online[1], f.Online[2] = false, false
		}, "4 records awaiting repair"},
		{"unknown drives missed writes, and the node is already down", func(f *StopFacts) {
			missed(nil)(f)
			f.Online[1], f.Online[2], f.Down = false, false, map[uint16]bool{1: true, 2: true}
		}, ""},
		{"the list of repairs is incomplete", func(f *StopFacts) { f.Outstanding.More = true }, "backlog is too large"},
		{"a storage class has enough parity", parity(2), ""},
		{"a storage class has too little parity", parity(1), "REDUCED_REDUNDANCY"},
	} {
		f := StopFacts{Layout: l, Online: map[uint16]bool{}}
		for _, d := range l.Drives() {
			f.Online[d.Num] = true
		}
		c.change(&f)
		if got := strings.Join(f.Obstacles([]uint16{1, 2}), "; "); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// fixedRestarts gives the same result for every node.
type fixedRestarts struct {
	Restarts
	reasons []string
}

func (f fixedRestarts) CanStop(context.Context, string) (StopCheck, error) {
	return StopCheck{Safe: len(f.reasons) == 0, Reasons: f.reasons}, nil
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
		var i Info
		_, body := ask(t, h, http.MethodGet, BasePath+"info")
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
