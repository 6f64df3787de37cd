package share

import (
	"fmt"
	"slices"
	"testing"
)

func TestGreedyAccountsLeaveSlotsForOthers(t *testing.T) {
	s := New(Limits{Tenants: 256, PerTenant: 64, Reserve: 64, Operator: 10})
	var releases []func()
	fill := func(o Owner) (n int) {
		for ; n <= 256; n++ {
			release, ok := s.Take(o)
			if !ok {
				break
			}
			releases = append(releases, release)
		}
		return n
	}
	var got []int
	for i := range 30 {
		got = append(got, fill(Owner{Account: fmt.Sprint(i)}))
	}
	if !slices.Equal(got[:5], []int{64, 64, 64, 8, 7}) || got[20] == 0 || s.InUse() != 256 {
		t.Errorf("the tenants got %v slots, %d in total", got, s.InUse())
	}
	if n := fill(Owner{Operator: true}); n != 10 {
		t.Errorf("the operator got %d slots, want 10", n)
	}
	for _, release := range releases {
		release()
		release()
	}
	if s.InUse() != 0 || s.tenants != 0 || len(s.held) != 0 {
		t.Errorf("%d slots of %v are still taken", s.InUse(), s.held)
	}
}
