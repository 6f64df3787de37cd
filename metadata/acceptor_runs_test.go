package metadata

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// addressesOfOneSlice returns ascending addresses that share a lock stripe.
func addressesOfOneSlice(count int) (list []Address) {
	for i := 0; len(list) < count; i++ {
		if next := addr(fmt.Sprintf("k%07d", i)); placement.Slice(next.Bucket, next.Key) == 0 {
			list = append(list, next)
		}
	}
	return list
}

func TestRunsAreReadLikeSingleRows(t *testing.T) {
	c := newCluster(t, 1, erasure.Profile{Data: 1}, 0)
	cl := c.client()
	all := addressesOfOneSlice(4)
	for _, stored := range []int{0, 1, 3} {
		_, err := c.put(t.Context(), cl, string(all[stored].Key), fmt.Sprint("etag-", stored))
		must(t, err)
	}
	must(t, cl.Close(t.Context()))
	a := c.drives[0].Acceptor

	// A transfer would apply the second row of a repeated address to an outdated state.
	list := append(all, all[3], all[0])
	if _, heads := a.nextRun(len(list), func(i int) *Address { return &list[i] }); len(heads) != 4 {
		t.Errorf("the first run has %d addresses, want 4", len(heads))
	}
	together, err := a.Lookup(t.Context(), &LookupRequest{Addresses: list})
	must(t, err)
	for i := range list {
		single, err := a.Lookup(t.Context(), &LookupRequest{Addresses: list[i : i+1]})
		must(t, err)
		got := together.Rows[i]
		want := single.Rows[0]
		if (got.Row == nil) != (i == 2) || got.Unsettled != want.Unsettled || !reflect.DeepEqual(got.Address, want.Address) {
			t.Fatalf("row %d is %+v, want %+v", i, got, want)
		}
		if got.Row != nil && got.Row.State.ID != want.Row.State.ID {
			t.Errorf("row %d has the state %v, want %v", i, got.Row.State.ID, want.Row.State.ID)
		}
	}
}
