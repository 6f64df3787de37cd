package admin

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Each case removes drive 3 from a 2+2 layout.
func TestRecordsAtRiskFromARemoval(t *testing.T) {
	for name, c := range map[string]struct {
		listed     []uint16
		checked    health.Readability
		offline    uint16
		rebuilding uint16
		online     bool
		reduced    bool
		want       int
	}{
		"unknown drives, within the write quorum": {},
		"unknown drives, second drive offline":    {offline: 4, want: 1},
		"unknown drives, second drive rebuilding": {rebuilding: 4, want: 1},
		"enough shards were counted":              {offline: 4, checked: health.Readable},
		"too few shards were counted":             {offline: 4, checked: health.Unreadable, want: 1},
		"the count includes the removed drive": {offline: 4, checked: health.Readable, online: true,
			want: 1},
		"only offline drives missed writes":     {listed: []uint16{3, 4}, offline: 4},
		"the removed drive also missed a write": {listed: []uint16{1, 3}, offline: 4, want: 1},
		"three drives missed different writes":  {listed: []uint16{1, 2, 3}},
		"reduced parity, unknown drives":        {reduced: true, want: 1},
		"reduced parity, another drive listed":  {reduced: true, listed: []uint16{1}, want: 1},
		"reduced parity, removed drive listed":  {reduced: true, listed: []uint16{3}},
		"a counted shard may be damaged": {listed: []uint16{1}, offline: 4, checked: health.Readable,
			want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := removal{layout: layoutOf(t, erasure.Profile{Data: 2, Parity: 2}, 4),
				drives: []uint16{3}, online: c.online,
				remaining:  map[uint16]bool{1: true, 2: true, 4: true},
				rebuilding: map[uint16]bool{c.rebuilding: true}}
			if c.reduced {
				r.leastParity = func(uint32) (string, int) { return "REDUCED_REDUNDANCY", 1 }
			}
			delete(r.remaining, c.offline)
			o := health.Outstanding{Wants: []health.Want{{Drives: c.listed, Registers: 1, Checked: c.checked}}}
			if got := r.recordsAtRisk(o); got != c.want {
				t.Errorf("got %d records at risk, want %d", got, c.want)
			}
		})
	}
}
