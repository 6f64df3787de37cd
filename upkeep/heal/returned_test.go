package heal_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// countingDrives wraps the world's drives and counts the Rows and Digests calls.
type countingDrives struct {
	*world
	mu                      sync.Mutex // guards the fields below
	rowsCalls, digestsCalls int
	lastRequestedSlices     []uint16 // slices requested by the most recent Rows call
	wholeDriveScans         int
}

type countingDrive struct {
	node.Drive
	counters *countingDrives
}

func (d countingDrive) Rows(ctx context.Context, request *metadata.RowsRequest) (*metadata.RowsReply, error) {
	d.counters.mu.Lock()
	d.counters.rowsCalls++
	d.counters.lastRequestedSlices = request.Slices
	if request.Slices == nil {
		d.counters.wholeDriveScans++
	}
	d.counters.mu.Unlock()
	return d.Drive.Rows(ctx, request)
}

func (d countingDrive) Digests(ctx context.Context) ([]metadata.Digest, error) {
	d.counters.mu.Lock()
	d.counters.digestsCalls++
	d.counters.mu.Unlock()
	return d.Drive.Digests(ctx)
}

func (d *countingDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := d.World.Shards(driveNum)
	return countingDrive{drive, d}, ok
}

func TestDriveThatReturnsIsComparedByDigests(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	w.Fill(20)
	w.Heal()
	counters := &countingDrives{world: w}
	w.Rewire(func(config *upkeep.Config) { config.Drives = counters })
	w.Rewire(func(config *upkeep.Config) { config.OrphanEvery = -1 })
	w.Upkeep()
	if counters.digestsCalls == 0 || counters.rowsCalls != 0 {
		t.Fatalf("comparing identical drives took %d digest requests and %d row scans, want some digest requests and no scan", counters.digestsCalls, counters.rowsCalls)
	}
	counters.digestsCalls = 0
	w.Upkeep()
	if counters.digestsCalls != 0 {
		t.Errorf("%d digests were requested although no drive returned, want 0", counters.digestsCalls)
	}
	// The drive misses writes while it is offline, and the repair rows for those writes are lost.
	// Only comparing digests can reveal the missed writes.
	w.Down[1].Store(true)
	w.Put("key-003", 10)
	w.Put("new", 75<<10)
	w.Heal()
	ctx := context.Background()
	for _, drive := range w.Healer.Config.Local() {
		list, err := drive.Repairs(ctx, nil, 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range list {
			if err := drive.ClearRepair(ctx, row); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.Down[1].Store(false)
	w.Healer.Returned(1)
	w.Upkeep()
	if counters.rowsCalls == 0 || counters.wholeDriveScans != 0 || len(counters.lastRequestedSlices) > 2 {
		t.Errorf("the digest comparison read %d pages of rows, with %d whole-drive scans and %d key ranges; want only the 2 changed key ranges", counters.rowsCalls, counters.wholeDriveScans, len(counters.lastRequestedSlices))
	}
	if w.Repairs() == 0 {
		t.Fatal("the digest comparison queued no repair for the writes that the drive missed")
	}
	w.Heal()
	w.Whole("key-003")
	w.Whole("new")
	if count := w.Repairs(); count != 0 {
		t.Errorf("%d repair rows remain after healing, want 0", count)
	}
}

func TestRegistersWithTheLeastRedundancyComeFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	var keys []string
	for i := range 12 {
		keys = append(keys, fmt.Sprintf("k%02d", i))
		w.Put(keys[i], 75<<10)
	}
	w.Heal()
	// Every repair row lists one position, but the register with the last key is actually missing
	// two shards.
	for _, key := range keys {
		w.Vanish(1, key)
		drive, _ := w.Shards(1)
		group := w.Control.Present.Group(w.Control.Present.PartitionOf(1, []byte(key)))
		err := drive.AddRepair(context.Background(),
			metadata.RepairRow{Partition: group.Partition, Positions: []uint8{uint8(group.Position(1))},
				Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}})
		if err != nil {
			t.Fatal(err)
		}
	}
	leastRedundantKey := keys[len(keys)-1]
	w.Vanish(2, leastRedundantKey)
	recorder := &repairOrderRecorder{world: w}
	w.Rewire(func(config *upkeep.Config) { config.Drives = recorder })
	w.Rewire(func(config *upkeep.Config) { config.Concurrency = 1 })
	w.Heal()
	if len(recorder.keys) != len(keys) || recorder.keys[0] != leastRedundantKey && recorder.keys[1] != leastRedundantKey {
		t.Errorf("the repair order was %v, want all %d keys, with the least redundant key %s among the first two",
			recorder.keys, len(keys), leastRedundantKey)
	}
	for _, key := range keys {
		w.Whole(key)
	}
}

// repairOrderRecorder wraps the world's drives and records the order in which keys receive new
// shards.
type repairOrderRecorder struct {
	*world
	mu   sync.Mutex // guards keys
	keys []string
}

type orderRecordingDrive struct {
	node.Drive
	recorder *repairOrderRecorder
}

func (d orderRecordingDrive) PersistShard(ctx context.Context, addr metadata.Address, persist *metadata.Persist) error {
	d.recorder.mu.Lock()
	if key := string(addr.Key); !slices.Contains(d.recorder.keys, key) {
		d.recorder.keys = append(d.recorder.keys, key)
	}
	d.recorder.mu.Unlock()
	return d.Drive.PersistShard(ctx, addr, persist)
}

func (o *repairOrderRecorder) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := o.World.Shards(driveNum)
	return orderRecordingDrive{drive, o}, ok
}

// digestHookDrive calls onDigests from Digests, which lets a test simulate that the drive comes
// back online a second time while it is being compared.
type digestHookDrive struct {
	node.Drive
	onDigests func()
}

func (d digestHookDrive) Digests(ctx context.Context) ([]metadata.Digest, error) {
	list, err := d.Drive.Digests(ctx)
	d.onDigests()
	return list, err
}

type digestHookDrives struct {
	*world
	onDigests func(driveNum uint16)
}

func (d digestHookDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := d.World.Shards(driveNum)
	return digestHookDrive{drive, func() { d.onDigests(driveNum) }}, ok
}

func TestDriveThatReturnsDuringComparisonIsComparedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	w.Upkeep()
	comparisons := 0
	w.Rewire(func(config *upkeep.Config) {
		config.Drives = digestHookDrives{w, func(driveNum uint16) {
			if driveNum != 1 {
				return
			}
			if comparisons++; comparisons == 1 {
				w.Healer.Returned(1)
			}
		}}
	})
	w.Healer.Returned(1)
	for want := 1; want <= 2; want++ {
		w.Upkeep()
		if comparisons != want {
			t.Fatalf("the returned drive was compared %d times in %d maintenance runs, want once per run", comparisons, want)
		}
		if pending := w.Healer.Parts.Returned.Pending(); pending != (want == 1) {
			t.Fatalf("after digest comparison %d of the returned drive, another comparison pending = %v, want true only after the first", want, pending)
		}
	}
	w.Upkeep()
	if comparisons != 2 {
		t.Errorf("the drive was compared %d times, want once for each of its 2 returns", comparisons)
	}
}

// rowsHookDrive is a drive that calls onRows whenever its rows are read.
type rowsHookDrive struct {
	node.Drive
	onRows func()
}

func (d rowsHookDrive) Rows(ctx context.Context, request *metadata.RowsRequest) (*metadata.RowsReply, error) {
	d.onRows()
	return d.Drive.Rows(ctx, request)
}

// A drive that comes back online cannot serve the partitions whose members changed until background
// work has processed its return. That work must interrupt a running daily scan instead of waiting
// for it.
func TestReturnedDriveInterruptsScan(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 3 * upkeeptest.Page {
		w.Put(fmt.Sprintf("k%03d", i), 1)
	}
	w.Heal()
	w.Upkeep()
	w.Clock.Pass(25 * time.Hour)
	var pagesRead atomic.Int32
	local := w.Healer.Config.Local
	w.Rewire(func(config *upkeep.Config) {
		config.Local = func() (list []node.Drive) {
			for _, drive := range local() {
				list = append(list, rowsHookDrive{drive, func() {
					if pagesRead.Add(1) == 2 {
						w.Healer.Returned(3)
					}
				}})
			}
			return list
		}
	})
	w.Upkeep()
	if !w.Healer.Parts.Returned.Pending() || pagesRead.Load() != 2 {
		t.Errorf("a drive came back online during page 2 of the tombstone scan: the scan read %d pages and digest comparison pending = %v, want 2 and true",
			pagesRead.Load(), w.Healer.Parts.Returned.Pending())
	}
	w.Upkeep()
	if w.Healer.Parts.Returned.Pending() || pagesRead.Load() < 4*3 {
		t.Errorf("after resuming, the tombstone scan has read %d pages and digest comparison pending = %v, want at least 12 and false",
			pagesRead.Load(), w.Healer.Parts.Returned.Pending())
	}
}
