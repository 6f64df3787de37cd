package heal_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// badSectorDrive is a drive on which the first chunk of one data ID is unreadable until it is
// rewritten.
type badSectorDrive struct {
	node.Drive
	badData erasure.DataID
	failed  bool // the whole drive has failed

	mu        sync.Mutex // guards rewritten
	rewritten bool
}

var errBadSector = &errs.Error{Op: "disk.Read", Kind: errs.Drive, Msg: "shard cannot be read",
	Err: errors.New("input/output error")}

func (b *badSectorDrive) isUnreadable(id erasure.DataID, chunk uint32) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return id == b.badData && chunk == 0 && !b.rewritten
}

func (b *badSectorDrive) VerifyShard(
	ctx context.Context, chunk erasure.Chunk, index int, throttle func(context.Context, int) error,
) error {
	if b.isUnreadable(chunk.Data, chunk.Index) || b.failed {
		return errBadSector
	}
	return b.Drive.VerifyShard(ctx, chunk, index, throttle)
}

func (b *badSectorDrive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	src, err := b.Drive.OpenShard(ctx, id)
	if err != nil || !b.isUnreadable(id.Data, id.Chunk) {
		return src, err
	}
	return unreadableShard{src}, nil
}

type unreadableShard struct{ io.Closer }

func (unreadableShard) ReadAt(context.Context, []byte, int64) (int, error) { return 0, errBadSector }

func (b *badSectorDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	writer, err := b.Drive.CreateShard(ctx, spec)
	if err == nil && spec.ID.Data == b.badData && spec.ID.Chunk == 0 && spec.Replace {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.rewritten = true
	}
	return writer, err
}

func (b *badSectorDrive) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	if b.failed {
		return nil, errBadSector
	}
	return b.Drive.ShardRows(ctx, after, chunk, limit)
}

func TestUnreadableShardIsRewritten(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	drive, _ := w.Shards(1)
	faultyDrive := &badSectorDrive{Drive: drive, badData: w.DataOf("k")}
	w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(map[uint16]node.Drive{1: faultyDrive}) })
	w.Ask(2, "k")
	w.Heal()
	if !faultyDrive.rewritten || w.Repairs() != 0 {
		t.Fatalf("after repairing an unreadable shard: rewritten = %v with %d repair rows left, want true and 0; progress: %+v",
			faultyDrive.rewritten, w.Repairs(), w.Healer.Progress())
	}
	w.Whole("k")
}

func TestFailedDriveIsNotWrittenTo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	drive, _ := w.Shards(1)
	faultyDrive := &badSectorDrive{Drive: drive, badData: w.DataOf("k"), failed: true}
	w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(map[uint16]node.Drive{1: faultyDrive}) })
	w.Ask(2, "k")
	w.Heal()
	if faultyDrive.rewritten || w.Repairs() == 0 {
		t.Fatalf("after a repair on a failed drive: shard rewritten = %v with %d repair rows left, want false and at least 1",
			faultyDrive.rewritten, w.Repairs())
	}
	w.Whole("k")
}

// countingBuckets wraps Buckets and counts calls to ResumeDeletions.
type countingBuckets struct {
	work.Buckets
	resumeCalls int
}

func (c *countingBuckets) ResumeDeletions(ctx context.Context) error {
	c.resumeCalls++
	return errors.Join(c.Buckets.ResumeDeletions(ctx), errBadSector)
}

func TestPassContinuesIfResumingDeletionsFails(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	w.deleteShardsAndQueueRepair(2, "k")
	buckets := &countingBuckets{Buckets: w.Healer.Config.Buckets}
	w.Rewire(func(config *upkeep.Config) { config.Buckets = buckets })
	w.Heal()
	if buckets.resumeCalls != 1 {
		t.Errorf("ResumeDeletions was called %d times in one repair pass, want 1", buckets.resumeCalls)
	}
	w.Whole("k")
}
