package heal_test

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/upkeep/heal"
)

// Each of two stripes has exactly k intact blocks, and every shard is damaged. No shard can be
// rebuilt from the other shards alone.
func TestDamagedShardIsRepairedFromItsOwnIntactBlocks(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, object.Unversioned), context.Background()
	smallChunks := w.Store
	w.Store = objecttest.Named{Store: object.New(object.Config{Control: w.Control, Drives: w, Meta: w.Meta, Now: w.Clock.Now, CacheBytes: -1})}
	defer func() {
		if err := w.Store.Close(ctx); err != nil {
			t.Error(err)
		}
		w.Store = smallChunks
	}()
	want := w.Put("k", 4*erasure.BlockSize)
	w.Heal()
	l, a := w.Control.Layout(), metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")}
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	view, err := w.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		t.Fatal(err)
	}
	d := view.State.Current.Data
	flip := func(shard, block int) {
		drive := g.Drives[g.Places(d.Profile, d.Width, d.ID)[shard]]
		w.Flip(drive, erasure.ShardID{Data: d.ID, Index: uint8(shard)}, 4096+int64(block)*erasure.BlockSize)
	}
	expect := func(want object.Availability) {
		t.Helper()
		b, _ := w.Control.BucketByID(a.Bucket)
		if got := w.Store.Availability(ctx, b, a.Key, view.State.Current, true); got != want {
			t.Errorf("the availability is %d, want %d", got, want)
		}
	}
	for shard := range 4 {
		flip(shard, shard/2)
	}
	expect(object.DataAvailable)
	w.Down[1].Store(true)
	expect(object.DataOffline)
	w.Down[1].Store(false)
	flip(0, 1)
	expect(object.DataLost)
	flip(0, 1)

	// Before finalization, a drive might remove the file that the repair needs.
	before := heal.NewShards(w.Healer.Env, w.Healer.Parts.Lists, upgrade.At(3))
	if _, err := before.Chunk(ctx, l, g, a, d, 0); err == nil || before.Bytes.Load() != 0 {
		t.Errorf("at cluster version 3, the repair wrote %d bytes and returned %v", before.Bytes.Load(), err)
	}
	w.Ask(1, "k")
	w.Heal()
	w.Whole("k")
	w.Reads("k", want)
}
