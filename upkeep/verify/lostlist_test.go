package verify_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// One drive is lost while other drives have undetected damage, which leaves two objects with too
// few shards. The rebuild must finish anyway and report those objects as lost.
func TestRebuildFinishesDespiteLostData(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.Fill(14)
	w.Heal()
	// One object is inline, and the other has several chunks.
	lostKeys := []string{"key-003", "key-006"}
	for _, key := range lostKeys {
		w.Vanish(2, key)
		w.Vanish(3, key)
		delete(want, key)
	}
	w.Replace(1, 6)
	w.Rebuilt()
	status := w.Healer.Status()
	i := slices.IndexFunc(status.Jobs, func(job health.Job) bool { return job.Kind == health.KindRebuild })
	if i < 0 || status.Jobs[i].State != health.JobDone || status.Jobs[i].Bad-status.Jobs[i].Repaired != int64(len(lostKeys)) {
		t.Fatalf("with two objects lost, the jobs are %+v, want a finished rebuild with 2 unrepaired records", status.Jobs)
	}
	expectLost := func(when string, status health.Status) {
		t.Helper()
		if status.State != health.StateDegraded {
			t.Errorf("%s, the state is %s, want degraded", when, status.State)
		}
		for _, key := range lostKeys {
			if !upkeeptest.Names(&status, key) {
				t.Errorf("%s, the status does not list %s as lost: %q", when, key, status.Why)
			}
		}
	}
	expectLost("after the rebuild", status)
	w.Reborn()
	if err := w.Healer.Parts.Check.LoadState(context.Background()); err != nil {
		t.Fatal(err)
	}
	// No pass has run yet, so the status comes from the saved state.
	expectLost("right after a restart", w.Healer.Status())
	w.Heal()
	expectLost("after a restart", w.Check())
	w.Heal()
	w.EqualDigests() // Every drive has the records of the lost objects.
	w.Same(want)
	if len(w.Healer.Status().Why) > 10 || w.Repairs() == 0 {
		t.Errorf("with two objects lost, %d repairs are queued and the status reasons are %q, want at least 1 queued repair and at most 10 reasons",
			w.Repairs(), w.Healer.Status().Why)
	}
	// Delete one object and overwrite the other.
	w.Delete(lostKeys[0])
	want[lostKeys[1]] = w.Put(lostKeys[1], 20<<10)
	for range 4 {
		w.Heal()
	}
	w.Healer.StartCheck()
	for range 3 {
		status = w.Check()
	}
	if status.State != health.StateHealthy {
		t.Errorf("after the lost objects were deleted or overwritten, the status is %+v, want healthy", status)
	}
	w.Reborn()
	w.Heal()
	if status = w.Check(); status.State != health.StateHealthy {
		t.Errorf("after another restart, the status is %+v, want healthy", status)
	}
	w.Same(want)
}

func TestLostListIsBounded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 3 * heal.MaxLost {
		key := fmt.Sprintf("k%03d", i)
		w.Put(key, 2000)
	}
	w.Heal()
	for i := range 3 * heal.MaxLost {
		for driveNum := range uint16(3) {
			w.Vanish(driveNum+1, fmt.Sprintf("k%03d", i))
		}
	}
	w.Healer.StartCheck()
	status := w.Check()
	listedCount := 0
	for i := range 3 * heal.MaxLost {
		if upkeeptest.Names(&status, fmt.Sprintf("k%03d", i)) {
			listedCount++
		}
	}
	if listedCount != heal.MaxLost || !slices.ContainsFunc(status.Why,
		func(reason string) bool { return strings.Contains(reason, "more objects") }) {
		t.Errorf("the status lists %d lost objects, want %d and a note that there are more: %q", listedCount,
			heal.MaxLost, status.Why)
	}
	// Deleting the objects empties the work lists without any repair. Empty lists prove that no
	// lost data remains.
	for i := range 3 * heal.MaxLost {
		w.Delete(fmt.Sprintf("k%03d", i))
	}
	for range 5 {
		w.Heal()
	}
	if err := w.Healer.Parts.Check.SaveLostList(context.Background()); err != nil {
		t.Fatal(err)
	}
	if stillLost, _ := w.Healer.Lost(); len(stillLost) != 0 {
		t.Errorf("after all objects were deleted, %+v are still listed as lost, want none", stillLost)
	}
}

// The list is loaded after a restart, and its next review can come after the check.
func TestCheckDoesNotReportADeletedObjectAsLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("report.pdf", 2000)
	w.Heal()
	for driveNum := range uint16(3) {
		w.Vanish(driveNum+1, "report.pdf")
	}
	w.Healer.StartCheck()
	if status := w.Check(); !upkeeptest.Names(&status, "report.pdf") {
		t.Fatalf("test setup: the status is %+v, want report.pdf listed as lost", status)
	}
	w.Delete("report.pdf")
	w.Reborn()
	for range 4 {
		w.Heal()
	}
	w.Healer.StartCheck()
	if status := w.Check(); upkeeptest.Names(&status, "report.pdf") {
		t.Errorf("after the check, the status is %+v, want the deleted object not listed as lost", status)
	}
}
