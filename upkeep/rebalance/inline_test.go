package rebalance_test

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// corruptingDrive is a drive that corrupts one byte of each inline shard that it returns. It stops
// after the first inline shard is written to it, unless alwaysCorrupt is set.
type corruptingDrive struct {
	node.Drive
	alwaysCorrupt bool

	mu      sync.Mutex // guards written
	written int        // inline shards written
}

func (d *corruptingDrive) InlineShards(ctx context.Context, ids []erasure.DataID) ([][]byte, error) {
	rows, err := d.Drive.InlineShards(ctx, ids)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range rows {
		if rows[i] != nil && (d.alwaysCorrupt || d.written == 0) {
			rows[i] = bytes.Clone(rows[i])
			rows[i][len(rows[i])-1] ^= 1
		}
	}
	return rows, err
}

func (d *corruptingDrive) PersistInline(ctx context.Context, list []disk.InlineShard) error {
	d.mu.Lock()
	d.written += len(list)
	d.mu.Unlock()
	return d.Drive.PersistInline(ctx, list)
}

// inlineTasksFor returns, for each key, the inline shard that belongs on a drive.
func (w *world) inlineTasksFor(driveNum uint16, keys ...string) (shards []*rebalance.InlineShardTask) {
	w.T.Helper()
	layout := w.Control.Layout()
	for _, key := range keys {
		addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
		group := layout.Group(layout.PartitionOf(1, addr.Key))
		view, err := w.Meta.Read(context.Background(), group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		if err != nil {
			w.T.Fatal(err)
		}
		data := view.State.Current.Data
		positions := group.Places(data.Profile, data.Width, data.ID)
		shards = append(shards, &rebalance.InlineShardTask{Addr: addr, Group: group, Data: *data,
			Index: slices.Index(positions, group.Position(driveNum))})
	}
	return shards
}

// rebuildInlineShards rebuilds the inline shards of the given keys that belong on drive 2, and
// writes them to the given drive.
func (w *world) rebuildInlineShards(drive node.Drive, keys ...string) []*rebalance.InlineShardTask {
	w.T.Helper()
	shards := w.inlineTasksFor(2, keys...)
	w.Healer.Parts.Rebuilds.Filler().Fill(context.Background(), drive, shards)
	return shards
}

func TestInlineShardCountsOnlyAfterReadBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("a", 100)
	w.Put("b", 2000)
	w.Heal()
	drive, _ := w.Shards(2)
	faultyDrive := &corruptingDrive{Drive: drive}
	for _, shard := range w.rebuildInlineShards(faultyDrive, "a", "b") {
		if shard.Err != nil || !shard.Written {
			t.Errorf("the damaged shard of %s: written = %v and error = %v, want it rewritten", shard.Addr.Key,
				shard.Written, shard.Err)
		}
	}
	for _, shard := range w.rebuildInlineShards(faultyDrive, "a", "b") {
		if shard.Err != nil || shard.Written {
			t.Errorf("the intact shard of %s: written = %v and error = %v, want it left unchanged", shard.Addr.Key,
				shard.Written, shard.Err)
		}
	}
	if faultyDrive.written != 2 {
		t.Errorf("%d shards were written, want the two that were damaged", faultyDrive.written)
	}
	faultyDrive.alwaysCorrupt = true
	writtenBefore := w.Healer.Parts.Shards.Written.Load()
	for _, shard := range w.rebuildInlineShards(faultyDrive, "a", "b") {
		if !errs.Is(shard.Err, errs.Corrupt) || shard.Written {
			t.Errorf("the shard of %s that is corrupt when read back after the write: written = %v and error = %v, want false and Corrupt",
				shard.Addr.Key, shard.Written, shard.Err)
		}
	}
	if count := w.Healer.Parts.Shards.Written.Load() - writtenBefore; count != 0 {
		t.Errorf("the counter of written shards grew by %d although every shard was corrupt when read back, want 0", count)
	}
}
