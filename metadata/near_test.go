package metadata

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/erasure"
)

// A read must query local drives first, because they need no network round trip. The remaining
// drives must be queried in their usual order.
func TestReadsQueryLocalDrivesFirst(t *testing.T) {
	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 0)
	g := c.group("k")
	a := addr("k")
	for _, tt := range []struct {
		name   string
		near   []int // positions of the local drives in the group
		inline bool
		random uint64
		want   []int
	}{
		{"a small body", []int{2}, true, 3, []int{2, 0, 1, 3}},
		{"a record", []int{2}, false, 3, []int{2, 3, 0, 1}},
		{"two drives here", []int{1, 3}, true, 0, []int{1, 3, 0, 2}},
		{"a gateway", nil, true, 0, []int{0, 1, 2, 3}},
		{"one process", []int{0, 1, 2, 3}, false, 1, []int{1, 2, 3, 0}},
	} {
		cl := NewClient(ClientConfig{Replicas: c, Rand: func() uint64 { return tt.random },
			Far: func(drive uint16) bool { return !slices.Contains(tt.near, g.Position(drive)) }})
		r := cl.newQuorumRead(t.Context(), &g, &a, &ReadOptions{Inline: tt.inline})
		r.cancel()
		if !slices.Equal(r.order, tt.want) {
			t.Errorf("%s: the positions are queried in the order %v, want %v", tt.name, r.order, tt.want)
		}
	}
}
