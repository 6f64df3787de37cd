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
	c.times.by = map[uint16]responseTime{slow: {average: 10 * time.Millisecond}, 3: {average: time.Millisecond}, 4: {average: time.Millisecond}}
	c.late.note(hung, c.Now)
	g := placement.Group{Drives: []uint16{hung, slow, 3, 4}}
	g.Quorum.N = len(g.Drives)

	r := c.newReading(t.Context(), &g, &Address{}, &ReadOptions{Inline: true})
	defer r.cancel()
	var got []uint16
	for _, pos := range r.order {
		got = append(got, g.Drives[pos])
	}
	if want := []uint16{3, 4, slow, hung}; !slices.Equal(got, want) {
		t.Errorf("the drives are queried in the order %v, want %v", got, want)
	}
}
