package rebalance_test

import (
	"context"
	"io"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/lost"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestDrainCarriesTheShardsOfWrittenOffData(t *testing.T) {
	t.Parallel()
	for _, drainsDamagedShard := range []bool{true, false} {
		w := newWorldOf(t, object.Unversioned, 6)
		want := w.Put("k", 20<<10)
		w.Heal()
		shards := w.FirstChunks("k", 0)
		w.Rot(shards)
		if err := w.WriteOff(w.Affected(true)...); err != nil {
			t.Fatal(err)
		}
		var source uint16
		for num, row := range shards {
			if row.ID.Index > 0 == drainsDamagedShard {
				source = num
			}
		}
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(source), source)
		w.runPlanToCompletion(control)
		if entries := w.Affected(false); len(entries) != 1 || entries[0].State != lost.WrittenOff {
			t.Fatalf("after the drain, the list of lost objects is %+v, want one object that is written off (accepted as lost)", entries)
		}
		// Undo the damage of one file. The object then needs the shard that has moved.
		moved := map[uint16]disk.ShardRow{}
		for num, row := range w.FirstChunks("k", 0) {
			_, heldShardBefore := shards[num]
			if num != source && row.ID.Index > 0 && heldShardBefore != drainsDamagedShard && len(moved) == 0 {
				moved[num] = row
			}
		}
		w.Rot(moved)
		w.Reads("k", want)
	}
}

// A repair cannot verify a retired member, and that member is replaced only after the job has finished.
func TestWrittenOffDataDoesNotWaitForRetiredMembers(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	w.Put("k", 20<<10)
	w.Heal()
	shards := w.FirstChunks("k", 0)
	w.Rot(shards)
	if err := w.WriteOff(w.Affected(true)...); err != nil {
		t.Fatal(err)
	}
	members := slices.Sorted(maps.Keys(shards))
	source, retired := members[0], members[1]
	control := w.installFakeMoveControl()
	w.Down[retired].Store(true)
	w.forceRemove(control, retired)
	layout := w.Control.Layout()
	control.startPlan(slices.DeleteFunc(w.drainMoves(source), func(move placement.Move) bool {
		return move.Partition != layout.PartitionOf(1, []byte("k"))
	}))
	w.runPlanToCompletion(control)
	if entries := w.Affected(false); len(entries) != 1 || entries[0].State != lost.WrittenOff {
		t.Errorf("after the move, the list of lost objects is %+v, want one object that is written off (accepted as lost)", entries)
	}
}

// A replicated deletion reads the whole object if a repair row reports damage.
func TestOfflineDriveOfALaterChunkIsNotReportedAsDamage(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	layout := w.Control.Layout()
	group, offline := layout.Group(layout.PartitionOf(1, []byte("k"))), uint16(1)
	for group.Position(offline) >= 0 {
		offline++
	}
	w.Down[offline].Store(true)
	w.Put("k", 40*64<<10) // so many chunks that the offline drive should have one
	for _, want := range []bool{false, true} {
		w.Heal()
		for _, num := range group.Drives {
			d, _ := w.Shards(num)
			if rows, err := d.Repairs(t.Context(), nil, 2); len(rows) != 1 || object.ReportsDamage(&rows[0], 2) != want {
				t.Fatalf("drive %d has the queued repairs %+v (error: %v), want one with damage reported = %v", num, rows, err, want)
			}
		}
		w.Rot(w.FirstChunks("k", 0))
	}
}

// faultyReadDrive is a drive whose copy of one shard is truncated, or fails if it is read while
// failNextRead is set.
type faultyReadDrive struct {
	node.Drive
	id              erasure.ShardID
	truncatedLength int64
	failNextRead    *atomic.Bool
}

func (d faultyReadDrive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	src, err := d.Drive.OpenShard(ctx, id)
	if err != nil || id != d.id {
		return src, err
	}
	return faultySource{src, d}, nil
}

type faultySource struct {
	erasure.Source
	d faultyReadDrive
}

func (s faultySource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if s.d.failNextRead.Swap(false) {
		return 0, errs.E("test", errs.Unavailable, "simulated connection reset")
	}
	n, err := s.Source.ReadAt(ctx, p, off)
	if bytesLeft := max(s.d.truncatedLength-off, 0); int64(n) > bytesLeft {
		return int(bytesLeft), io.EOF
	}
	return n, err
}

func TestDrainKeepsADamagedShardThatIsHardToCopy(t *testing.T) {
	t.Parallel()
	for _, truncated := range []bool{true, false} {
		w := newWorldOf(t, object.Unversioned, 6)
		w.Put("k", 20<<10)
		w.Heal()
		shards := w.FirstChunks("k", 0)
		w.Rot(shards)
		if err := w.WriteOff(w.Affected(true)...); err != nil {
			t.Fatal(err)
		}
		var source uint16
		faultyDrive := faultyReadDrive{truncatedLength: math.MaxInt64, failNextRead: new(atomic.Bool)}
		for num, row := range shards {
			if row.ID.Index == 1 {
				source, faultyDrive.id = num, row.ID
			}
		}
		if faultyDrive.Drive, _ = w.Shards(source); truncated {
			faultyDrive.truncatedLength = shards[source].Size - erasure.Align
		}
		// A read that follows the creation of the copy fails, until the move has tried it often.
		var attempts atomic.Int32
		interruptCopy := upkeeptest.Fault(func(_ uint16, request any) error {
			if spec, ok := request.(disk.ShardSpec); ok && spec.ID == faultyDrive.id && !truncated && attempts.Add(1) <= 12 {
				faultyDrive.failNextRead.Store(true)
			}
			return nil
		})
		w.Fault.Store(&interruptCopy)
		w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(map[uint16]node.Drive{source: faultyDrive}) })
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(source), source)
		w.runPlanToCompletion(control)
		damagedShardCopied := false
		for num, row := range w.FirstChunks("k", 0) {
			damagedShardCopied = damagedShardCopied || num != source && row.ID == faultyDrive.id
		}
		if !damagedShardCopied {
			t.Errorf("shard file truncated = %v: the drain finished without copying the damaged shard, after %d attempts", truncated, attempts.Load())
		}
	}
}
