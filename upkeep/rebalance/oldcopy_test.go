package rebalance_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

func (w *world) recordsOn(driveNum uint16) int {
	w.T.Helper()
	drive, _ := w.Shards(driveNum)
	page, err := drive.Rows(w.T.Context(), &metadata.RowsRequest{Limit: 1000})
	if err != nil {
		w.T.Fatal(err)
	}
	return len(page.Rows)
}

// The source's outdated records reference deleted data, and one of them has an unsettled write.
// Neither may keep healing busy, and the records must go once the finished move is readable.
func TestSourceKeepsItsRecordsUntilTheMoveHasFinished(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.Fill(14)
	w.Heal()
	source, _ := w.Shards(1)
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("key-002")}
	rows, err := source.Lookup(t.Context(), &metadata.LookupRequest{Addresses: []metadata.Address{addr}})
	if err != nil {
		t.Fatal(err)
	}
	row := rows.Rows[0].Row
	header := metadata.Header{Drive: 1, Partition: w.Control.Layout().PartitionOf(1, addr.Key), Epoch: 1, BucketEpoch: 1}
	ballot := metadata.Ballot{Counter: row.Ballot.Counter + 1e6, Proposer: 1}
	_, err = source.Accept(t.Context(), &metadata.AcceptRequest{Header: header, Address: addr, Ballot: ballot, State: row.State})
	if unsettled, _ := w.Marks(); err != nil || unsettled != 1 {
		t.Fatalf("test setup: %d writes are unsettled, want 1 (error: %v)", unsettled, err)
	}

	control := w.installFakeMoveControl()
	control.failHook = failCallsNamed("done")
	control.startPlan(w.movesBetween(1, 2))
	w.Check()
	w.Delete("key-006") // It has several chunks.
	delete(want, "key-006")
	w.Collected()
	if unsettled, _ := w.Marks(); w.recordsOn(1) != 14 || unsettled > 0 || w.Repairs() > 0 {
		t.Fatalf("the source has %d records, and %d unsettled writes and %d repairs remain, want 14, 0 and 0",
			w.recordsOn(1), unsettled, w.Repairs())
	}
	w.Same(want)

	control.failHook = nil
	w.Check()
	if _, open := control.Plan(); open {
		t.Fatal("the plan has not finished")
	}
	w.Down[2].Store(true)
	for range 3 {
		w.Pass(2 * time.Minute)
		_ = w.Healer.Upkeep(t.Context()) // The destination is offline.
	}
	if got := w.recordsOn(1); got != 14 {
		t.Errorf("the source has %d records while the destination is offline, want 14", got)
	}
	w.Down[2].Store(false)
	w.Collected()
	if records, displaced := w.recordsOn(1), w.displacedShards(); records > 0 || len(displaced) > 0 {
		t.Errorf("the source still has %d records and the shards %v", records, displaced)
	}
	w.Same(want)
}

// With 2+1, a second drive has silently lost its shards, so the rebuild needs the replaced drive.
func TestRebuildReadsFromTheReplacedDrive(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 4)
	layout, err := placement.NewLayout(w.Control.Layout().Drives()[:3], erasure.Profile{Data: 2, Parity: 1}, 3)
	if err != nil {
		t.Fatal(err)
	}
	w.Control.Present = layout
	oldDrives := node.NewOldDrives(w.Set)
	defer oldDrives.Close()
	w.Healer.Parts.Shards.OldDrives = oldDrives

	want := make(map[string][]byte)
	for _, size := range []int{3000, 20 << 10, 175 << 10} {
		key := fmt.Sprint("key-", size)
		want[key] = w.Put(key, size)
		w.Heal()
		w.Vanish(2, key)
	}
	w.ReplaceOnDiskOf(1, 5, 4)
	w.Rebuilt()
	w.Heal()
	w.assertReadableWithAnyDriveOffline(want)
}

func TestRetainedRecordsOfAFinishedMoveDoNotBlockGarbageCollection(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.Fill(14)
	w.Heal()
	w.Healer.Config.Losses = func() work.Losses { return &acceptedLoss{replacements: w.Replaces} }
	w.Reborn()

	// The source keeps the other partitions, and with them later chunks of the key.
	const key = "key-006"
	partition := w.Control.Layout().PartitionOf(1, []byte(key))
	control := w.installFakeMoveControl()
	control.startPlan(slices.DeleteFunc(w.movesBetween(1, 2), func(m placement.Move) bool { return m.Partition != partition }))
	w.Check()
	if _, open := control.Plan(); open || w.recordsOn(1) != 14 {
		t.Fatalf("test setup: the plan is open: %t, and the source has %d records, want 14", open, w.recordsOn(1))
	}

	w.Delete(key)
	delete(want, key)
	w.Collected()
	if repairs := w.Repairs(); repairs > 0 {
		t.Errorf("%d repairs remain, want 0", repairs)
	}
	w.Same(want)
}
