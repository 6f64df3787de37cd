package rebalance_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// An object that is deleted after its shards have moved leaves copies on the source drive, which never
// learns of the deletion. They must be removed without waiting a day for orphan collection, but not
// while the partition's drives have shards that could belong to a write in progress.
func TestSourceDriveDropsShardsOfDeletedObjects(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	ctx := t.Context()
	want := map[string][]byte{}
	for _, key := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
		want[key] = w.Put(key, 20<<10)
	}
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	for range 10 {
		if err := w.Healer.Work(ctx); err != nil {
			t.Fatal(err)
		}
	}
	shardsBefore := w.ShardsOn(1)
	if _, open := control.Plan(); open || shardsBefore == 0 {
		t.Fatalf("test setup: plan in progress = %t and the source drive has %d shards, want false and at least 1", open, shardsBefore)
	}
	for key := range want {
		w.Delete(key)
	}
	for range 2 {
		w.Pass(2 * time.Minute)
		w.Upkeep()
	}
	if got := w.ShardsOn(1); got != shardsBefore {
		t.Fatalf("the source drive kept only %d of %d shards while the other drives still have theirs, want all", got,
			shardsBefore)
	}
	// The test drives do not collect their garbage automatically.
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(ctx, erasure.DataID{}, 0, 1000)
		for i := 0; err == nil && drive.Num() != 1 && i < len(rows); i++ {
			err = drive.DeleteShard(ctx, rows[i].Address, rows[i].ID.Data, rows[i].ID.Chunk,
				metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	w.Pass(4 * time.Minute)
	w.Upkeep()
	if got := w.ShardsOn(1); got != 0 {
		t.Errorf("after the other drives deleted their shards, the source drive still has %d of %d shards, want 0", got,
			shardsBefore)
	}
}
