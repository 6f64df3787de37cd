package recode_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// completeWithoutCleanup re-encodes an open upload of the key k, and completes it while its cleanup
// fails. It returns the object's content, and the old shards of the first part.
func (w *world) completeWithoutCleanup() (want []byte, old map[uint16]disk.ShardRow) {
	w.T.Helper()
	want, complete := w.Upload("k", 20<<10, 500)
	w.Heal()
	old = w.FirstChunks("k", 1)
	w.Reduce(2, 2)
	if err := w.Recode(); err != nil {
		w.T.Fatal(err)
	}
	w.Heal()

	w.refuse(func(_ uint16, request any) error {
		if m, ok := request.(*metadata.PrepareRequest); ok && m.Address.Kind == metadata.KindPart {
			return errs.E("test", errs.Drive, "the cleanup fails")
		}
		return nil
	})
	complete()
	if err := w.Store.Flush(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
	w.Settle()
	w.Fault.Store(nil)
	if !w.isReferenced(old) {
		w.T.Fatal("test setup: the old data was released")
	}
	return want, old
}

// isReferenced reports whether any drive's record references its shard.
func (w *world) isReferenced(shards map[uint16]disk.ShardRow) bool {
	w.T.Helper()
	w.Settle()
	for num, row := range shards {
		drive, _ := w.Shards(num)
		referenced, err := drive.Names(w.T.Context(), row.Address, row.ID.Data)
		if err != nil {
			w.T.Fatal(err)
		}
		if referenced {
			return true
		}
	}
	return false
}

func TestOrphanCollectionFinishesTheCleanupOfACompletion(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want, old := w.completeWithoutCleanup()
	w.Pass(time.Hour)
	if _, err := w.Healer.Orphans(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}
	if w.isReferenced(old) {
		t.Error("the part still references its old data")
	}
	w.Collected()
	w.Reads("k", want)
}

func TestLostDataThatAnObjectDoesNotUseIsNoLoss(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want, old := w.completeWithoutCleanup()
	w.Destroy(old)
	for num, row := range old {
		drive, _ := w.Shards(num)
		partition := w.Control.Layout().PartitionOf(row.Address.Bucket, row.Address.Key)
		repair := metadata.RepairRow{Address: row.Address, Partition: partition, Positions: []uint8{0, 1, 2, 3}}
		if err := drive.AddRepair(t.Context(), repair); err != nil {
			t.Fatal(err)
		}
	}
	w.Heal()
	w.Heal()
	if lost, _ := w.Healer.Lost(); len(lost) > 0 || w.Repairs() > 0 || w.isReferenced(old) {
		t.Errorf("got the lost records %v and %d repairs, want the old data to be released", lost, w.Repairs())
	}
	w.Reads("k", want)
}

// heldLoss is an accepted loss of all partitions. Its shards are retained while isHeld is true.
type heldLoss struct {
	work.Losses
	isHeld bool
}

func (l *heldLoss) HoldsShards(uint32) bool { return l.isHeld }

// endCounter is a Recoder that counts the re-encodings that a walk ends.
type endCounter struct {
	objecttest.Named
	ended atomic.Int32
}

func (r *endCounter) EndRecode(ctx context.Context, a metadata.Address) error {
	r.ended.Add(1)
	return r.Store.EndRecode(ctx, a)
}

// Ending a re-encoding deletes its parts if the object has no record, which a loss may have destroyed.
func TestWalkEndsNoReencodingWhileShardsAreRetained(t *testing.T) {
	t.Parallel()
	for _, isHeld := range []bool{false, true} {
		w := newWorld(t, object.Unversioned)
		w.old(75<<10, 900)
		w.refuse(func(_ uint16, m any) error {
			if accept, ok := m.(*metadata.AcceptRequest); ok && accept.Address.Kind == metadata.KindPart {
				return errs.E("test", errs.Drive, "injected fault")
			}
			return nil
		})
		if _, err := w.RecodeKey(w.Store, "k", nil); err == nil {
			t.Fatal("test setup: the re-encoding has finished")
		}
		w.Fault.Store(nil)
		w.Delete("k")
		w.Settle()

		loss := &heldLoss{Losses: w.Healer.Losses(), isHeld: isHeld}
		recoder := &endCounter{Named: w.Store}
		c := w.Healer.Config
		c.Losses = func() work.Losses { return loss }
		c.Recoder = recoder
		if err := w.RecodeIn(t.Context(), upkeep.New(c)); err != nil {
			t.Fatal(err)
		}
		if ended := recoder.ended.Load(); (ended == 0) != isHeld {
			t.Errorf("with retained shards = %t, the walk has ended %d re-encodings", isHeld, ended)
		}
	}
}
