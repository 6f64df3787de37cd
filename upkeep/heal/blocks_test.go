package heal_test

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
)

// Each of two stripes has exactly k intact blocks, and every shard is damaged. No shard can be
// rebuilt from the other shards alone.
func TestDamagedShardIsRepairedFromItsOwnIntactBlocks(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, object.Unversioned), context.Background()
	originalStore := w.Store
	w.Store = objecttest.Named{Store: object.New(object.Config{Control: w.Control, Drives: w, Meta: w.Meta, Now: w.Clock.Now, CacheBytes: -1})}
	defer func() {
		if err := w.Store.Close(ctx); err != nil {
			t.Error(err)
		}
		w.Store = originalStore
	}()
	want := w.Put("k", 4*erasure.BlockSize)
	w.Heal()
	layout, addr := w.Control.Layout(), metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")}
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	view, err := w.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		t.Fatal(err)
	}
	data := view.State.Current.Data
	corruptBlock := func(shard, block int) {
		drive := group.Drives[group.Places(data.Profile, data.Width, data.ID)[shard]]
		w.Flip(drive, erasure.ShardID{Data: data.ID, Index: uint8(shard)}, 4096+int64(block)*erasure.BlockSize)
	}
	expectAvailability := func(want loss.State) {
		t.Helper()
		bucket, _ := w.Control.BucketByID(addr.Bucket)
		if got := object.NewLosses(w.Store.Store).Examine(ctx, bucket, addr.Key, view.State.Current, true).Worst.State(); got != want {
			t.Errorf("the availability of the damaged object is %d, want %d (see loss.State)", got, want)
		}
	}
	for shard := range 4 {
		corruptBlock(shard, shard/2)
	}
	expectAvailability(loss.Readable)
	w.Down[1].Store(true)
	expectAvailability(loss.Unavailable)
	w.Down[1].Store(false)
	corruptBlock(0, 1)
	expectAvailability(loss.Lost)
	corruptBlock(0, 1)

	w.Ask(1, "k")
	w.Heal()
	w.Whole("k")
	w.Reads("k", want)
}
