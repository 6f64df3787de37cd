package heal_test

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
)

// putWithDriveOffline stores an object while a drive is offline.
func (w *world) putWithDriveOffline(drive uint16, key string) {
	w.Down[drive].Store(true)
	w.Put(key, 20<<10)
	w.Settle()
	w.Down[drive].Store(false)
}

func TestWritesThatAReturnedDriveMissedAreRepairedFirst(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.putWithDriveOffline(1, "a")
	w.putWithDriveOffline(2, "z")
	w.Healer.Returned(2)
	tasks, err := w.Healer.Parts.Passes.ReadWorkLists(t.Context())
	if got := heal.TaskOrder(tasks); err != nil || !slices.Equal(got, []string{"z", "a"}) {
		t.Errorf("the repair order is %q (error: %v), want z, which the returned drive missed, before a", got, err)
	}
}

func TestSurveyFindsMissedWritesInTheListsOfOtherDrives(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.putWithDriveOffline(1, "a")
	strictSurvey := health.Survey{Strict: true}
	got := w.Healer.Survey(t.Context(), strictSurvey)
	if total, _ := countOutstanding(&got, 1); total != 1 || len(got.Silent) != 0 {
		t.Errorf("before the repair, the survey of the drives' repair queues returned %+v, want one record that needs repair", got)
	}
	w.Heal()
	if got := w.Healer.Survey(t.Context(), strictSurvey); len(got.Wants) != 0 {
		t.Errorf("after the repair, the survey of the drives' repair queues returned %+v, want no records that need repair", got)
	}
}

// A repair row can remain although nothing is missing, for example if its key keeps changing.
func TestStrictSurveyOmitsIntactRecords(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.putWithDriveOffline(1, "hot")
	w.Put("hot", 75<<10)
	w.Settle()
	if got := w.Healer.Survey(t.Context(), health.Survey{}); len(got.Wants) != 1 {
		t.Fatalf("a non-strict survey of the repair queues returned %+v, want one record, queued for repair by the write that drive 1 missed", got)
	}
	if got := w.Healer.Survey(t.Context(), health.Survey{Strict: true}); len(got.Wants) != 0 {
		t.Errorf("with all shards intact, a strict survey of the repair queues (see health.Survey) returned %+v, want no records that need repair", got)
	}
}

// A survey counts the shards that exist. It must not report a record as readable if a repair has
// found that too few of those shards are intact.
func TestSurveyDoesNotReportDamagedShardsAsReadable(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("key", 75<<10)
	w.Settle()
	group, _, data := w.registerOf("key")
	for shardIndex, pos := range group.Places(data.Profile, data.Width, data.ID) {
		if group.Drives[pos] == 1 {
			w.Flip(1, erasure.ShardID{Data: data.ID, Index: uint8(shardIndex)}, 5000)
		}
	}
	w.Ask(2, "key")
	w.Down[3].Store(true)
	w.Down[4].Store(true)
	w.Heal()
	got := w.Healer.Survey(t.Context(), health.Survey{})
	if len(got.Wants) != 1 || got.Wants[0].Checked == health.Readable {
		t.Errorf("with two drives offline and a damaged shard, the survey returned %+v, want one record that is not known to be readable",
			got.Wants)
	}
}
