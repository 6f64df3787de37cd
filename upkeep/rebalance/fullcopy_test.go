package rebalance_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// meteredMover is a Mover that counts what it reads from drive 1, and can simulate faults of that drive.
type meteredMover struct {
	rebalance.Mover
	w          *world
	beforeSwap func(swap metadata.Swap) // optional
	hasNoLog   bool                     // The drive behaves like one of release 0.8.0.
	losesLog   bool                     // The drive reports a gap in its log during each swap.
	damagedKey string                   // If set, all scans fail, and so do lookups of this key.

	swapping                  atomic.Bool
	swaps, mostRows           int
	scans, scansWhileSwapping atomic.Int64 // Each scan examines all rows.
	rowsRead                  atomic.Int64
}

func (w *world) installMeteredMover(t *testing.T) *meteredMover {
	mover := &meteredMover{w: w}
	client := metadata.NewClient(metadata.ClientConfig{Replicas: mover})
	t.Cleanup(func() { _ = client.Close(context.Background()) })
	mover.Mover = client
	w.Rewire(func(config *upkeep.Config) { config.Mover = mover })
	return mover
}

func (m *meteredMover) Swap(ctx context.Context, swap metadata.Swap) (metadata.SwapReport, error) {
	if m.beforeSwap != nil {
		m.beforeSwap(swap)
	}
	m.swapping.Store(true)
	defer m.swapping.Store(false)
	report, err := m.Mover.Swap(ctx, swap)
	m.swaps++
	m.mostRows = max(m.mostRows, report.Rows)
	return report, err
}

func (m *meteredMover) Replica(num uint16) (metadata.Replica, bool) {
	drive, ok := m.w.Shards(num)
	if ok && num == 1 {
		return meteredDrive{drive, m}, true
	}
	return drive, ok
}

type meteredDrive struct {
	node.Drive
	mover *meteredMover
}

func (d meteredDrive) Rows(ctx context.Context, request *metadata.RowsRequest) (*metadata.RowsReply, error) {
	received := *request
	if d.mover.hasNoLog {
		received.NewSince = 0
	} else if d.mover.losesLog && d.mover.swapping.Load() {
		received.NewSince = min(received.NewSince, 1)
	}
	if !request.Marked && d.mover.damagedKey != "" {
		return nil, errs.E("test", errs.Drive, "the table is damaged")
	}
	if !request.Marked && request.After == nil {
		d.mover.scans.Add(1)
		if d.mover.swapping.Load() {
			d.mover.scansWhileSwapping.Add(1)
		}
	}
	reply, err := d.Drive.Rows(ctx, &received)
	if err == nil {
		d.mover.rowsRead.Add(int64(len(reply.Rows)))
	}
	return reply, err
}

func (d meteredDrive) Lookup(ctx context.Context, request *metadata.LookupRequest) (*metadata.RowsReply, error) {
	if slices.ContainsFunc(request.Addresses, func(a metadata.Address) bool { return string(a.Key) == d.mover.damagedKey }) {
		return nil, errs.E("test", errs.Drive, "the table is damaged")
	}
	d.mover.rowsRead.Add(int64(len(request.Addresses)))
	return d.Drive.Lookup(ctx, request)
}

// fillSmall writes small objects, and returns their contents by key.
func (w *world) fillSmall(count int) map[string][]byte {
	want := map[string][]byte{}
	for i := range count {
		key := fmt.Sprintf("key-%04d", i)
		want[key] = w.Put(key, 10)
	}
	w.Settle()
	return want
}

// keyIn returns a key with the given prefix in a partition.
func (w *world) keyIn(partition uint32, prefix string) string {
	for i := range 100_000 {
		if key := fmt.Sprint(prefix, i); w.Control.Layout().PartitionOf(1, []byte(key)) == partition {
			return key
		}
	}
	w.T.Fatalf("no key of partition %d was found", partition)
	return ""
}

// runInVirtualTime runs a subtest whose swaps copy many rows. In real time, a busy machine can exceed the
// two seconds that a drive gets while its partitions are stopped.
func runInVirtualTime(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestGrowthReadsEachRowAFewTimes(t *testing.T) {
	t.Parallel()
	const objects, partitions = 160, 16
	for name, c := range map[string]struct {
		writes, hasNoLog, losesLog, drains bool
		listBytes                          int
		maxScans, scansWhileSwapping       int64
	}{
		"idle":                            {maxScans: 1},
		"with writes":                     {writes: true, maxScans: 1},
		"a drain with writes":             {writes: true, drains: true, maxScans: 1},
		"a list for a third of the keys":  {writes: true, listBytes: 1500, maxScans: 5},
		"an idle drive of 0.8.0":          {hasNoLog: true, maxScans: 1},
		"a drive of 0.8.0 with writes":    {hasNoLog: true, writes: true, maxScans: partitions + 1, scansWhileSwapping: partitions},
		"a drive that loses its new keys": {losesLog: true, writes: true, maxScans: 2 * partitions, scansWhileSwapping: partitions},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			w := newSingleDriveWorldWithBits(t, object.Unversioned, 4, 4)
			want := w.fillSmall(objects)
			control := w.installFakeMoveControl()
			mover := w.installMeteredMover(t)
			mover.hasNoLog = c.hasNoLog
			mover.losesLog = c.losesLog
			var deleted []string
			if c.writes {
				// After its keys were listed, each partition gains a key and loses another.
				for partition := range uint32(partitions) {
					deleted = append(deleted, w.keyIn(partition, "old-"))
					w.Put(deleted[partition], 10)
				}
				mover.beforeSwap = func(swap metadata.Swap) {
					key := w.keyIn(swap.Groups[0].Partition, "new-")
					want[key] = w.Put(key, 10)
					w.Delete(deleted[swap.Groups[0].Partition])
					w.Settle() // A swap would find an unsettled write without the log.
				}
			}
			if c.drains {
				control.startPlan(w.drainMoves(1))
			} else {
				w.widen(control, 2, 1)
			}
			w.Healer.Parts.Moves.Batch = 1
			run := control.takeOver()
			if c.listBytes > 0 {
				run.LimitKeyList(c.listBytes)
			}
			if err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), run, false); err != nil || mover.swaps != partitions {
				t.Fatalf("ChangeMembers returned %v after %d swaps, want %d swaps", err, mover.swaps, partitions)
			}

			scans := mover.scans.Load()
			if scans > c.maxScans || c.listBytes > 0 && scans < 2 || mover.scansWhileSwapping.Load() != c.scansWhileSwapping {
				t.Errorf("the drive was scanned %d times, %d of them during a pause; want at most %d, and %d",
					scans, mover.scansWhileSwapping.Load(), c.maxScans, c.scansWhileSwapping)
			}
			if read := mover.rowsRead.Load(); c.scansWhileSwapping == 0 && read > 6*objects {
				t.Errorf("%d rows were read for %d objects, want at most six for each", read, objects)
			}
			w.Same(want)
			for _, key := range deleted {
				if _, _, err := w.Get(key, object.GetOptions{}); !errs.Is(err, errs.NotFound) {
					t.Errorf("reading the deleted key %s returned %v, want NotFound", key, err)
				}
			}
		})
	}
}

func TestListedKeyStaysDeletedAfterItsTombstoneIsDropped(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	w.Put("deleted", 10)
	control := w.installFakeMoveControl()
	mover := w.installMeteredMover(t)
	mover.beforeSwap = func(metadata.Swap) {
		w.Delete("deleted")
		w.Collected()
	}
	w.widen(control, 2, 1)
	if err := w.runMembershipPhase(control); err != nil || w.Heads() != 0 {
		t.Errorf("got %v and %d records on the drives, want none", err, w.Heads())
	}
}

func TestFullCopyPausesFewRowsAtATime(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		partitionBits             uint8
		objects, minRows, maxRows int // The limits apply to the largest batch.
	}{
		"small partitions":  {partitionBits: 6, objects: 1200, minRows: 960, maxRows: 1024},
		"medium partitions": {partitionBits: 4, objects: 1200, minRows: 1200, maxRows: 1200},
		"large partitions":  {partitionBits: 4, objects: 4200, minRows: 3700, maxRows: 4096},
	} {
		runInVirtualTime(t, name, func(t *testing.T) {
			w := newSingleDriveWorldWithBits(t, object.Unversioned, 4, test.partitionBits)
			w.fillSmall(test.objects)
			control := w.installFakeMoveControl()
			mover := w.installMeteredMover(t)
			w.widen(control, 1, 1)
			run := control.takeOver()
			run.Size = 64 // Only its rows limit the first batch.
			err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), run, false)
			if err != nil || mover.mostRows < test.minRows || mover.mostRows > test.maxRows {
				t.Errorf("got %v after swaps of up to %d rows, want %d to %d", err, mover.mostRows, test.minRows, test.maxRows)
			}
		})
	}
}

func TestUnreadableRecordsStopNoPartition(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.fillSmall(40)
	control := w.installFakeMoveControl()
	mover := w.installMeteredMover(t)
	mover.damagedKey = "key-0007"
	w.Healer.Parts.Moves.Batch = 2
	w.widen(control, 2, 1)
	run := control.takeOver()
	err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), run, false)
	if started := control.startedMoves(); err == nil || !strings.Contains(err.Error(), "damaged") || len(started) > 0 {
		t.Fatalf("got %v and the started moves %+v, want the damage and no move", err, started)
	}
	w.Same(want)

	mover.damagedKey = ""
	if err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), run, false); err != nil {
		t.Fatalf("after the fault has passed: %v", err)
	}
	w.Same(want)
}

func TestDamageAfterTheListingDelaysOnlyItsBatch(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.fillSmall(40)
	key := w.keyIn(3, "damaged-")
	want[key] = w.Put(key, 10)
	w.Settle()
	control := w.installFakeMoveControl()
	mover := w.installMeteredMover(t)
	mover.beforeSwap = func(metadata.Swap) { mover.damagedKey = key }
	w.Healer.Parts.Moves.Batch = 1
	w.widen(control, 2, 1)
	err := w.runMembershipPhase(control)
	if layout := w.Control.Layout(); err == nil || layout.Narrow() != 1 || layout.Width(3) != 1 {
		t.Fatalf("got %v and %d narrow partitions, want an error and only partition 3", err, layout.Narrow())
	}
	w.Same(want)
}

func TestGrowthUsesTheRecordsOfAnIntactMember(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.fillSmall(10)
	control := w.installFakeMoveControl()
	w.widen(control, 1, 1)
	w.runPlanToCompletion(control)
	w.reencodeAll()

	mover := w.installMeteredMover(t)
	mover.damagedKey = "key-0007"
	w.widen(control, 2, 2)
	if err := w.runMembershipPhase(control); err != nil || w.Control.Layout().Narrow() != 0 {
		t.Fatalf("got %v and %d narrow partitions, want none", err, w.Control.Layout().Narrow())
	}
	for key, content := range want {
		w.Reads(key, content)
	}
}

func TestReplacementWithADamagedSurvivorStopsNoPartition(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.fillSmall(40)
	control := w.installFakeMoveControl()
	w.widen(control, 1, 1)
	w.runPlanToCompletion(control)
	w.reencodeAll()
	w.Settle() // A single survivor can serve only confirmed records.

	// Drive 1 is a member of every partition, and the only survivor in those of the replaced drive.
	old := w.Control.Layout().Group(0).Drives[1]
	w.Replace(old, 9)
	mover := w.installMeteredMover(t)
	mover.damagedKey = "key-0007"
	rebuilder := w.Healer.Parts.Rebuilds
	job := w.takeOverReplacement()
	if err := rebuilder.JoinPartitions(t.Context(), job); err == nil || !strings.Contains(err.Error(), "damaged") || mover.swaps > 0 {
		t.Fatalf("got %v after %d swaps, want the damage and no swap", err, mover.swaps)
	}
	for key, content := range want {
		w.Reads(key, content)
	}

	mover.damagedKey = ""
	job.Term = w.takeOverReplacement().Term
	if err := rebuilder.JoinPartitions(t.Context(), job); err != nil || mover.scansWhileSwapping.Load() > 0 {
		t.Fatalf("after the fault has passed: got %v and %d scans during pauses, want none", err, mover.scansWhileSwapping.Load())
	}
	w.Rebuilt()
	w.Same(want)
}
