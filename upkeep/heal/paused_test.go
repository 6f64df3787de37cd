package heal_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestLossThatAReadFindsIsReportedWhileHealingIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, object.Unversioned)
		keys := []string{"missing", "rotten", "degraded"}
		for _, key := range keys {
			w.Put(key, 300<<10)
		}
		w.Heal()
		w.Healer.Configure(health.Settings{Paused: true})
		for num := uint16(1); num <= 3; num++ {
			w.Vanish(num, "missing")
		}
		w.Rot(w.FirstChunks("rotten", 0))
		w.Vanish(1, "degraded")
		w.Ask(1, "degraded")
		for _, key := range keys {
			if _, _, err := w.Get(key, object.GetOptions{}); (err == nil) != (key == "degraded") {
				t.Fatalf("test setup: reading %s returned the error %v", key, err)
			}
		}
		var verifications atomic.Int32
		drives := map[uint16]node.Drive{}
		for num := uint16(1); num <= 4; num++ {
			drive, _ := w.Shards(num)
			drives[num] = &repairHookDrive{Drive: drive, verifications: &verifications, hookAfterVerifications: -1, hook: func() {}}
		}
		w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(drives) })
		w.Healer.Configure(health.Settings{Paused: true})
		expectLost := func(missing bool) {
			t.Helper()
			time.Sleep(time.Minute) // This is virtual time.
			w.Heal()
			status := w.Healer.Status()
			isExact := upkeeptest.Names(&status, "missing") == missing && upkeeptest.Names(&status, "rotten") && !upkeeptest.Names(&status, "degraded")
			if !isExact || status.State != health.StateDegraded {
				t.Fatalf("the status is %+v, want degraded, with rotten lost, and missing lost: %t", status, missing)
			}
		}
		shards := w.ShardsOn(1)

		expectLost(true)
		if got := w.ShardsOn(1); got != shards {
			t.Errorf("drive 1 has %d shards, want %d, because healing is paused", got, shards)
		}
		expectLost(true) // Being listed has changed the tasks.
		if verifications.Swap(0) == 0 {
			t.Fatal("test setup: no verification was counted")
		}
		expectLost(true)
		if n := verifications.Load(); n != 0 {
			t.Errorf("a pass without new requests has read %d shards, want none", n)
		}

		w.Put("missing", 10)
		expectLost(false)
	})
}

func TestOfflineDriveProvesNoLossWhileHealingIsPaused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	w.Healer.Configure(health.Settings{Paused: true})
	w.Vanish(1, "k")
	w.Vanish(2, "k")
	w.Down[3].Store(true)
	w.Ask(4, "k")
	w.Heal()
	if status := w.Healer.Status(); upkeeptest.Names(&status, "k") {
		t.Errorf("the status is %+v, want no lost object", status)
	}
}
