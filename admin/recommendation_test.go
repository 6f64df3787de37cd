package admin

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestRecommendedProfile(t *testing.T) {
	equal := func(n int) []uint64 { return slices.Repeat([]uint64{4 << 40}, n) }
	for _, c := range []struct {
		current string
		sizes   []uint64
		want    string
	}{
		{"1+0", equal(1), ""},
		{"1+0", equal(2), "1+1"},
		{"1+0", equal(3), "2+1"},
		{"1+0", equal(4), "2+2"},
		{"1+0", equal(20), "8+4"},
		{"2+0", equal(2), ""},
		{"2+0", equal(3), "2+1"},
		{"12+0", equal(13), "9+4"},
		{"32+0", equal(33), ""},
		{"1+1", equal(3), ""},
		{"2+1", equal(4), ""},
		{"1+0", []uint64{8, 4, 4}, "2+1"}, // 1+1 has the same capacity.
		{"1+0", []uint64{1, 8, 8}, "1+1"}, // 2+1 has a capacity of 2 instead of 8.5.
		{"2+0", []uint64{1, 8, 8}, "2+1"}, // 1+1 is not wider.
		{"1+0", []uint64{0, 8, 8}, "2+1"},
	} {
		layout := adminapi.LayoutReport{Profile: c.current, Drives: []adminapi.LayoutDrive{{Capacity: 9, GivenUp: true}}}
		for _, size := range c.sizes {
			layout.Drives = append(layout.Drives, adminapi.LayoutDrive{Capacity: size})
		}
		if got := recommendedProfile(&layout); got != c.want {
			t.Errorf("%s on drives of the sizes %v: got %q, want %q", c.current, c.sizes, got, c.want)
		}
	}
}
