package verify_test

import (
	"testing"

	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/verify"
)

func TestOnlyNewDamageCountsAsRepeated(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	scrub := func(what string, want int) {
		t.Helper()
		w.Healer.StartScrub(1)
		w.runDueScrubSteps(1)
		if got := w.Healer.Scrubs()[0].DamagedRounds; got != want {
			t.Errorf("after a scrub of %s, %d rounds count as damaged, want %d", what, got, want)
		}
	}
	for round := 1; round <= 2; round++ {
		w.corruptShard(1, "k")
		scrub("a damaged shard", round)
		w.Heal()
	}
	scrub("a repaired shard", 0)
	for drive := uint16(1); drive <= 3; drive++ {
		w.corruptShard(drive, "k")
	}
	scrub("a lost object", 1)
	scrub("the same lost object", 1)
}

// A check repairs a deleted file before its scrub round could find it.
func TestDeletedShardFilesCountAsRepeatedDamage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.WaitForSlowDrives()
	w.runUntilStable()
	drive := w.Set.Status()[0]
	deleteFile := func() {
		if err := w.FS.Remove(shardtest.Shards(w.FS, drive.Path)[0].Path); err != nil {
			t.Fatal(err)
		}
	}
	for i, step := range []struct {
		damage func()
		want   int
	}{
		{deleteFile, 1},
		{deleteFile, 2},
		{func() { w.corruptShard(drive.Num, "k") }, 3},
		{func() { w.Vanish(drive.Num, "k") }, 0}, // as if the drive had missed the write
	} {
		step.damage()
		w.Healer.StartCheck()
		w.Check()
		for _, scrub := range w.Healer.Scrubs() {
			want := 0
			if scrub.Drive == drive.Num {
				want = step.want
			}
			if scrub.DamagedRounds != want {
				t.Errorf("step %d: drive %d has %d damaged rounds, want %d", i, scrub.Drive, scrub.DamagedRounds, want)
			}
		}
	}
}

func TestCheckGetsPastADamagedDatabase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for _, key := range []string{"a", "b", "c"} {
		w.Put(key, 75<<10)
	}
	w.Heal()
	w.Vanish(2, "c")
	check := w.Healer.Parts.Check
	check.StartCheckFor(t.Context(), verify.DueRequested)

	w.DamageRecord("b", 1, 3, 4)
	if err := check.CheckPage(t.Context()); err == nil {
		t.Fatal("the check has continued without a read quorum")
	}

	w.DamageRecord("b", 1)
	if err := check.CheckPage(t.Context()); err != nil {
		t.Fatal(err)
	}
	if state := check.State(); !state.Walked || state.Done != 3 || state.Bad != 2 {
		t.Errorf("got %+v, want 3 records with findings for the damaged record and the missing shard", state)
	}
	w.Whole("c")
}
