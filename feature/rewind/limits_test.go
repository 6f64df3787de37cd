package rewind

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestAnAccountWithoutSpaceRunsFewRewinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		control := upkeeptest.New(t, bucket.Enabled).OpenControl()
		s := new(service)
		s.Control = control
		limit := cluster.Document{Collection: cluster.LimitsCollection, Key: "full", Value: []byte(`{"bytes":1}`)}
		if _, err := control.PutDocument(t.Context(), limit); err != nil {
			t.Fatal(err)
		}
		for _, owner := range []string{"full", "other"} {
			for i := range guaranteedActive + 1 {
				b, err := control.CreateBucket(t.Context(), bucket.Bucket{Name: fmt.Sprint(owner, i), Owner: owner})
				if err != nil {
					t.Fatal(err)
				}
				err = s.store(t.Context(), &job{BucketID: b.ID, Caller: caller{Identity: auth.Identity{AccountID: owner}},
					Status: adminapi.Rewind{Bucket: b.Name, State: adminapi.RewindRunning}})
				if rejected := owner == "full" && i == guaranteedActive; (err != nil) != rejected || rejected && !errs.Is(err, errs.Precondition) {
					t.Errorf("rewind %d of the account %s: %v", i, owner, err)
				}
			}
		}
	})
}
