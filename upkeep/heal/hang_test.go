package heal_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
)

// hungDrive is a drive whose VerifyShard or CreateShard calls block until release is closed,
// regardless of their context.
type hungDrive struct {
	node.Drive
	hangInVerify, hangInCreate bool
	release                    chan struct{}
	hungCalls                  atomic.Int32
}

func (d *hungDrive) hangIf(hangs bool) {
	if hangs {
		d.hungCalls.Add(1)
		<-d.release
	}
}

func (d *hungDrive) VerifyShard(
	ctx context.Context, chunk erasure.Chunk, index int, throttle func(context.Context, int) error,
) error {
	d.hangIf(d.hangInVerify)
	return d.Drive.VerifyShard(ctx, chunk, index, throttle)
}

func (d *hungDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	d.hangIf(d.hangInCreate)
	return d.Drive.CreateShard(ctx, spec)
}

// deleteShardsAndQueueRepair deletes the shards of key from a drive without changing the record,
// and queues a repair.
func (w *world) deleteShardsAndQueueRepair(driveNum uint16, key string) {
	w.T.Helper()
	drive, _ := w.Shards(driveNum)
	unrelatedAddr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("unrelated")}
	id := w.DataOf(key)
	for chunk := range uint32(2) {
		if err := drive.DeleteShard(context.Background(), unrelatedAddr, id, chunk,
			metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}); err != nil {
			w.T.Fatal(err)
		}
	}
	w.Ask(3, key)
}

func TestDriveThatHangsDoesNotStopRepairs(t *testing.T) {
	for name, hung := range map[string]*hungDrive{"in VerifyShard": {hangInVerify: true},
		"in CreateShard": {hangInCreate: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, object.Unversioned)
				keys := []string{"a", "b", "c", "d", "e", "f"}
				for _, key := range keys {
					w.Put(key, 75<<10)
				}
				w.Heal()
				for _, key := range keys {
					w.deleteShardsAndQueueRepair(2, key)
					if hung.hangInCreate {
						w.deleteShardsAndQueueRepair(1, key)
					}
				}
				hung.Drive, _ = w.Shards(1)
				hung.release = make(chan struct{})
				w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(map[uint16]node.Drive{1: hung}) })
				shardsBefore := w.Healer.Progress().Shards
				for range 3 {
					w.Heal()
				}
				if count := w.Healer.Progress().Shards - shardsBefore; count < int64(len(keys)) {
					t.Errorf("only %d shards were repaired on other drives while one drive hung, want at least %d; progress: %+v",
						count, len(keys), w.Healer.Progress())
				}
				if count := hung.hungCalls.Load(); count > int32(w.Healer.Config.Concurrency) {
					t.Errorf("%d calls are blocked in the hung drive, want at most %d (the repair concurrency)",
						count, w.Healer.Config.Concurrency)
				}
				if w.Repairs() < len(keys) {
					t.Errorf("only %d repair rows remain while the drive hangs, want at least %d", w.Repairs(), len(keys))
				}
				close(hung.release)
				if err := w.Healer.Wait(context.Background()); err != nil {
					t.Fatal(err)
				}
				for range 2 {
					w.Heal()
				}
				for _, key := range keys {
					w.Whole(key)
				}
				if count := w.Repairs(); count != 0 {
					t.Errorf("%d repair rows remain after the hung drive recovered, want 0; progress: %+v", count,
						w.Healer.Progress())
				}
			})
		})
	}
}
