package heal_test

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
)

// runPassAfter advances the clock and runs a repair pass.
func (w *world) runPassAfter(delay time.Duration) {
	w.T.Helper()
	w.Clock.Pass(delay)
	if err := w.Healer.Pass(context.Background()); err != nil {
		w.T.Fatal(err)
	}
}

func TestBackwardClockChangeDoesNotDelayWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("small", 100)
	w.Put("large", 175<<10)
	w.Settle()
	w.Clock.Pass(24 * time.Hour) // Set the clock a day ahead.
	w.Delete("small")
	w.Delete("large")
	w.Settle()
	w.useReplicas(decisionDroppingDrives{world: w}) // Drop all decision messages.
	w.Put("undecided", 100)
	w.useReplicas(w)
	w.Clock.Pass(-24 * time.Hour)
	if unsettled, garbage := w.Marks(); unsettled == 0 || garbage == 0 {
		t.Fatalf("test setup: %d unconfirmed records and %d garbage list entries have future timestamps, want some of each",
			unsettled, garbage)
	}
	// No shard may be deleted during the grace period, regardless of the timestamps in the garbage
	// rows.
	shardsBefore := 0
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		shardsBefore += len(rows)
	}
	w.runPassAfter(time.Second)
	w.runPassAfter(w.Healer.Config.Grace / 2)
	shardsAfter := 0
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		shardsAfter += len(rows)
	}
	if shardsAfter != shardsBefore {
		t.Errorf("%d of %d shards were deleted during the grace period, want none", shardsBefore-shardsAfter, shardsBefore)
	}
	for range 8 {
		w.runPassAfter(2 * time.Minute)
		w.Settle()
	}
	if unsettled, garbage := w.Marks(); unsettled != 0 || garbage != 0 {
		t.Errorf("%d unconfirmed records and %d garbage list entries remain more than 16 minutes after the clock moved backward, want none", unsettled, garbage)
	}
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
		if err != nil || len(rows) != 1 {
			t.Errorf("drive %d has %d shards, want only the shard of the remaining object (error: %v)", drive.Num(),
				len(rows), err)
		}
	}
	w.Whole("undecided")
}
