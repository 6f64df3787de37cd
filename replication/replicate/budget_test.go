package replicate_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestSlowDestinationLeavesMemoryForTheOthers(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{}, func(w *world) {
		w.noLeader = true
		w.setRules(bucket.ReplicationRule{Remote: "slow", Bucket: "archive", Prefix: "archive/"},
			bucket.ReplicationRule{Prefix: "documents/"})
		var config budget.Config
		config.Limits[budget.BackgroundReads].Bytes = 8
		memory := budget.New(config)
		w.remote.inject(func(ctx context.Context, t *replicate.Transfer, _ string) error {
			lease, err := memory.AdmitTransfer(ctx, budget.Transfer{Cost: budget.Cost{Bytes: 1}, Bucket: source})
			if err != nil {
				return err
			}
			defer lease.Release()
			if t.Rule.Remote == "slow" {
				retry.Sleep(ctx, time.Hour)
			}
			return ctx.Err()
		})
		w.start()
		for i := range 12 {
			w.put(fmt.Sprint("archive/", i), "old")
		}
		pass(5 * time.Second)
		if memory.Stats(budget.BackgroundReads).Waiting == 0 {
			w.t.Fatal("test setup: the slow destination has not exhausted the budget")
		}

		w.put("documents/k", "new")
		pass(5 * time.Second)
		w.want(history{"documents/k": {"new"}})
	})
}
