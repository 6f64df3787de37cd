package metadata

import (
	"slices"
	"testing"
	"time"
)

func TestDistancesHaveCoarseSteps(t *testing.T) {
	const local, unmeasured = -1, 0
	for _, tt := range []struct {
		name      string
		millis    []time.Duration // response time of each drive
		otherZone []uint16
		want      []int
	}{
		{"one site", []time.Duration{local, 1, 3, 8}, nil, []int{0, 0, 0, 0}},
		{"equally far", []time.Duration{local, 100, 140, 250}, nil, []int{0, 0, 0, 0}},
		{"three sites", []time.Duration{local, 1, 20, 240}, nil, []int{0, 0, 2, 8}},
		{"zones", []time.Duration{local, 2, 1, 1}, []uint16{2, 3}, []int{0, 0, 1, 1}},
		{"a slow node in the own zone", []time.Duration{local, 20, 1, 1}, []uint16{2, 3}, []int{0, 2, 1, 1}},
		{"a drive without a measurement", []time.Duration{1, 20, unmeasured}, nil, []int{0, 2, 0}},
	} {
		c := NewClient(ClientConfig{
			Far:         func(drive uint16) bool { return tt.millis[drive] != local },
			InOtherZone: func(drive uint16) bool { return slices.Contains(tt.otherZone, drive) },
		})
		var drives []uint16
		for drive, ms := range tt.millis {
			drives = append(drives, uint16(drive))
			c.times.of(uint16(drive)).average.Store(int64(max(ms, 0) * time.Millisecond))
		}
		if got := c.Distances(nil, drives); !slices.Equal(got, tt.want) {
			t.Errorf("%s: the distances are %v, want %v", tt.name, got, tt.want)
		}
	}
}
