package metadata

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/placement"
)

// A drive that has never responded has no response time, so it does not count as slow.
func TestReadPrefersASlowDriveToAHungOne(t *testing.T) {
	const hung, slow = 1, 2
	c, now := new(Client), time.Unix(1, 0)
	c.Now = func() time.Time { return now }
	c.Far = func(uint16) bool { return true }
	for drive, took := range map[uint16]time.Duration{slow: 10 * time.Millisecond, 3: time.Millisecond, 4: time.Millisecond} {
		c.times.observe(drive, now, now.Add(took), nil)
	}
	c.late.record(hung, c.Now)
	g := placement.Group{Drives: []uint16{hung, slow, 3, 4}}
	g.Quorum.N, g.Quorum.R = len(g.Drives), 2

	r := c.newQuorumRead(t.Context(), &g, &Address{}, &ReadOptions{Inline: true})
	defer r.cancel()
	var got []uint16
	for _, pos := range r.order {
		got = append(got, g.Drives[pos])
	}
	if want := []uint16{3, 4, slow, hung}; !slices.Equal(got, want) {
		t.Errorf("the drives are queried in the order %v, want %v", got, want)
	}
}

func TestSlowDrivesAreReadLast(t *testing.T) {
	const local, unmeasured = -1, 0
	for _, tt := range []struct {
		name   string
		millis []time.Duration // response time of each drive
		need   int
		want   []int
	}{
		{"one slow drive", []time.Duration{local, 10, 1, 1}, 2, []int{0, 2, 3, 1}},
		{"the slow node has most of the remote drives", []time.Duration{local, local, 10, 10, 1}, 3, []int{0, 1, 4, 2, 3}},
		{"small differences", []time.Duration{local, 3, 2, 1}, 2, []int{0, 1, 2, 3}},
		{"too few fast drives to complete the read", []time.Duration{10, 9, 8, 1}, 2, []int{0, 1, 2, 3}},
		{"a slow node among distant ones", []time.Duration{local, 100, 10, 1}, 2, []int{0, 3, 2, 1}},
		{"the local drives suffice", []time.Duration{local, local, 10, 1}, 2, []int{0, 1, 3, 2}},
		{"too few measurements", []time.Duration{10, 1, unmeasured, unmeasured}, 3, []int{0, 1, 2, 3}},
	} {
		c := NewClient(ClientConfig{Far: func(drive uint16) bool { return tt.millis[drive] != local }})
		var order []int
		for drive, ms := range tt.millis {
			order = append(order, drive)
			if ms > 0 {
				c.times.of(uint16(drive)).average.Store(int64(ms * time.Millisecond))
			}
		}
		c.SlowLast(order, tt.need, func(i int) uint16 { return uint16(i) })
		if !slices.Equal(order, tt.want) {
			t.Errorf("%s: the drives are read in the order %v, want %v", tt.name, order, tt.want)
		}
	}
}
