package verify_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestPartialCheckRestoresHealthAfterBriefOutage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(14)
	w.Heal()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * 24 * time.Hour })
	w.Healer.StartCheck()
	status := w.Check()
	if status.State != health.StateHealthy {
		t.Fatalf("after a check, the status is %+v, want healthy", status)
	}
	lastCheckTime := status.Verified
	noop := func() {}
	simulateOutage := func(driveNum uint16, duringOutage, afterReturn func()) health.Status {
		t.Helper()
		w.Down[driveNum].Store(true)
		w.Heal()
		if status := w.Check(); status.State != health.StateDegraded {
			t.Fatalf("with a drive offline, the status is %+v, want degraded", status)
		}
		duringOutage()
		w.Down[driveNum].Store(false)
		afterReturn()
		w.Clock.Pass(time.Minute)
		w.Heal()
		return w.Check()
	}
	if status := simulateOutage(1, func() { w.Put("key-003", 100); w.Put("new", 75<<10) },
		noop); status.State != health.StateHealthy || !status.Verified.Equal(lastCheckTime) {
		t.Errorf("after a drive outage, the status is %+v, want healthy without a new full check", status)
	}
	w.Whole("key-003")
	w.Whole("new")

	// If the drive lost small and large shards while it was offline, they must be found and
	// repaired before the state becomes healthy.
	if status := simulateOutage(2, noop, func() { w.Vanish(2, "key-006"); w.Vanish(2, "key-002") }); status.State != health.StateHealthy {
		t.Errorf("after a drive lost shards while offline, the status is %+v, want healthy", status)
	}
	w.Whole("key-006")
	w.Whole("key-002")

	// The partial check must not inspect the drives that stayed online. Full checks and scrubs
	// cover those.
	shardsBefore := w.ShardsOn(3)
	simulateOutage(2, noop, func() { w.Vanish(3, "key-006") })
	if w.ShardsOn(3) >= shardsBefore {
		t.Error("the check after an outage repaired a drive that never went offline, want it to check only the drive that returned")
	}
	// The set of drives that were offline must survive a restart.
	w.Down[1].Store(true)
	w.Heal()
	w.Check()
	w.Reborn()
	w.Down[1].Store(false)
	w.Vanish(1, "key-004")
	w.Clock.Pass(time.Minute)
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after a restart, the status is %+v, want healthy", status)
	}
	w.Whole("key-004")
}

func TestOutageDuringPartialCheckInvalidatesIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * 24 * time.Hour })
	w.Healer.StartCheck()
	w.Check()
	runner := w.Healer
	runner.Parts.Doubts.RecordOffline(1)
	if err := runner.Parts.Check.PersistTaint(context.Background()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(runner.Parts.Check.State().Away, []uint16{1}) || runner.Status().State != health.StateWorking {
		t.Fatalf("after an outage of drive 1, the check's state is %+v and the status is %+v, want drive 1 recorded as offline (Away = [1]) and health state working",
			runner.Parts.Check.State(), runner.Status())
	}
	runner.Parts.Doubts.RecordOffline(2) // Simulate an outage during the partial check.
	runner.Parts.Check.PartialState().Running, runner.Parts.Check.PartialState().Seen = true, runner.Parts.Doubts.Events()-1
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after a second outage, the status is %+v, want healthy", status)
	}
	// If the result was invalidated for any reason other than an outage, a full check is required.
	lastCheckTime := runner.Status().Verified
	runner.Parts.Doubts.Invalidate("a drive was replaced")
	runner.Parts.Doubts.RecordOffline(1)
	w.Clock.Pass(time.Hour)
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy || !status.Verified.After(lastCheckTime) {
		t.Errorf("after a drive replacement, the status is %+v, want healthy after a new full check", status)
	}
}

// A drive goes offline and comes back while Run is active. The state must soon be healthy again.
func TestRunIsHealthySoonAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, object.Unversioned, 4)
		w.Fill(14)
		w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * 24 * time.Hour })
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { w.Healer.Run(ctx) })
		w.Until("the first check", func(status health.Status) bool { return status.State == health.StateHealthy })
		w.Down[1].Store(true)
		w.Until("the degraded state", func(status health.Status) bool { return status.State == health.StateDegraded })
		w.Put("key-001", 500)
		w.Down[1].Store(false)
		returnedAt := w.Clock.Now()
		w.Until("the healthy state after the drive's return",
			func(status health.Status) bool { return status.State == health.StateHealthy })
		if elapsed := w.Clock.Now().Sub(returnedAt); elapsed > 5*time.Minute {
			t.Errorf("the state became healthy %v after the drive returned, want at most 5 minutes", elapsed)
		}
		cancel()
		wg.Wait()
	})
}

func TestPartialCheckFindsLaterChunksOfRecordsOnOtherDrives(t *testing.T) {
	t.Parallel()
	const returnedDrive = 2
	w := newWorldOf(t, object.Unversioned, 7)
	config := w.Healer.Config
	config.CheckEvery = 7 * 24 * time.Hour
	w.Healer = upkeep.New(config)
	layout := w.Control.Layout()
	var keys []string
	for i := 0; len(keys) < 4; i++ {
		if key := fmt.Sprint("backup-", i); layout.Group(layout.PartitionOf(1, []byte(key))).Position(returnedDrive) < 0 {
			keys = append(keys, key)
			w.Put(key, 12*64<<10)
		}
	}
	w.Heal()
	lastCheckTime := w.Check().Verified
	w.Down[returnedDrive].Store(true)
	w.Heal()
	w.Check()
	w.Down[returnedDrive].Store(false)
	// The drive has lost the rows of some shards, and the pack of all others.
	for _, key := range keys[:2] {
		w.Vanish(returnedDrive, key)
	}
	shards := shardtest.Shards(w.FS, w.Paths[returnedDrive-1])
	if len(shards) == 0 || w.FS.Remove(shards[0].Path) != nil {
		t.Fatalf("test setup: cannot remove the pack file that stores the first of the shards %v", shards)
	}
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy || !status.Verified.Equal(lastCheckTime) {
		t.Errorf("after the returned drive's lost shards were repaired, the status is %+v, want healthy without a new full check", status)
	}
	for _, key := range keys {
		w.Whole(key)
	}
}

func TestPartialCheckGetsPastADamagedDatabase(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for _, key := range []string{"a", "b", "c"} {
		w.Put(key, 75<<10)
	}
	w.Heal()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * 24 * time.Hour })
	w.Healer.StartCheck()
	w.Check()
	w.Down[2].Store(true)
	w.Heal()
	w.Check()

	w.DamageRecord("a", 1)
	w.Down[2].Store(false)
	w.Vanish(2, "c")
	w.Clock.Pass(time.Minute)
	w.Heal()
	if err := w.Healer.Parts.Returned.Compare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.Healer.Parts.Check.RunPartialCheck(t.Context()); err == nil {
		t.Error("the check has passed, although a drive could not read a record")
	}
	w.Whole("c")
}

func TestStatusIsWorkingBeforeAnOutageIsSaved(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * 24 * time.Hour })
	w.Healer.StartCheck()
	want := func(when string, got health.Status, state string) {
		t.Helper()
		if got.State != state {
			t.Fatalf("%s, the status is %+v, want %s", when, got, state)
		}
	}
	want("after a check", w.Check(), health.StateHealthy)

	w.Healer.Parts.Doubts.RecordOffline(1)
	want("before the outage is saved", w.Healer.Status(), health.StateWorking)
	if err := w.Healer.Parts.Check.PersistTaint(t.Context()); err != nil {
		t.Fatal(err)
	}
	want("after the outage is saved", w.Healer.Status(), health.StateWorking)
	want("after the partial check", w.Check(), health.StateHealthy)
}
