package replicate_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestUnversionedDestinationGetsOnlyTheNewestVersion(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly = true
		w.remote.inject(outage)
		w.put("k", "one")
		w.noLeader = true
		w.start()
		pass(time.Second)
		w.survey()
		w.delete("k")
		w.put("k", "two")
		if pass(10 * time.Second); w.survey().Pending != 3 || !w.survey().Watermark.IsZero() {
			w.t.Errorf("during the outage: %+v", w.survey())
		}
		w.remote.inject(nil)
		w.wait()
		w.want(history{"k": {"two"}})
	})
}

func TestOldVersionIsSentIfItsSuccessorsAreDeleted(t *testing.T) {
	reject := func(context.Context, *replicate.Transfer, string) error { return replicate.Permanent("too large") }
	for name, c := range map[string]struct {
		fault fault
		want  []string
	}{
		"pending":   {outage, []string{"one"}},
		"failed":    {reject, []string{"one"}},
		"delivered": {nil, []string{"three", "one"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.latestOnly = true
				w.remote.inject(c.fault)
				w.put("k", "one")
				two, three := w.put("k", "two"), w.put("k", "three")
				w.start()
				pass(10 * time.Second)
				before := w.survey().Oldest
				w.remote.inject(outage)
				w.deleteVersion("k", three.VersionID)
				w.deleteVersion("k", two.VersionID)
				if got := w.survey().Oldest; !before.IsZero() && !got.Equal(before) {
					w.t.Errorf("the oldest pending change is from %v, want %v", got, before)
				}
				synctest.Wait() // A transfer that read "two" before its deletion must still fail.
				w.remote.inject(nil)
				w.wait()
				w.want(history{"k": c.want})
			})
		})
	}
}

func TestVersionThatBecomesCurrentDuringADeliveryIsSentOnce(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly = true
		w.put("k", "one")
		two := w.put("k", "two")
		w.remote.beforeSelection = sync.OnceFunc(func() { w.deleteVersion("k", two.VersionID) })
		w.start()
		w.wait()
		w.want(history{"k": {"one"}})
	})
}

func TestOldVersionIsSentIfItsSuccessorIsDeletedBelowADeleteMarker(t *testing.T) {
	inWorld(t, object.Enabled, bucket.ReplicationRule{}, func(w *world) {
		w.remote.latestOnly = true
		w.remote.inject(outage)
		w.put("k", "one")
		two := w.put("k", "two")
		w.delete("k") // The rule does not replicate the delete marker.
		w.start()
		pass(10 * time.Second)
		w.deleteVersion("k", two.VersionID)
		if s := w.survey(); s.Pending != 1 || !s.Watermark.IsZero() {
			w.t.Errorf("got %+v, want one pending version and no watermark", s)
		}
		w.remote.inject(nil)
		w.wait()
		w.want(history{"k": {"one"}})
	})
}

func TestUnversionedDestinationGetsTheNewestOfManyVersions(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly = true
		for range 2*object.MaxAcks + 5 {
			w.put("k", "old")
		}
		w.put("k", "new")
		w.start()
		w.wait()
		w.want(history{"k": {"new"}})
	})
}

func TestWatermarkOfAnUnversionedDestinationAdvancesUnderContinuousWrites(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly = true
		w.remote.inject(func(ctx context.Context, _ *replicate.Transfer, _ string) error {
			retry.Sleep(ctx, 2*time.Second)
			return ctx.Err()
		})
		w.start()
		for i := range 60 {
			w.put("k", fmt.Sprint(i))
			pass(500 * time.Millisecond)
		}
		if lag := time.Since(w.sender.Statuses()[0].Watermark); lag < 2*time.Second || lag > 10*time.Second {
			w.t.Errorf("the watermark is %v old, want 2 to 10 seconds", lag)
		}
	})
}

// The first process is still sending the old version when the second delivers the new one.
func TestSlowOldPutIsRepairedAtAnUnversionedDestination(t *testing.T) {
	for name, response := range map[string]time.Duration{"after the new version is acknowledged": 0, "before": 2 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.latestOnly, w.noLeader = true, true
				w.remote.responseTime = map[string]time.Duration{"new": response}
				w.remote.inject(delayFirst("old", time.Minute))
				_, group := w.address("k")
				w.start(group.Drives[0])
				w.start(group.Drives[1:]...)
				w.put("k", "old")
				pass(2 * time.Second)
				w.down.Store(int32(group.Drives[0]))
				w.put("k", "new")
				pass(5 * time.Minute)
				w.want(history{"k": {"new", "old", "new"}})
			})
		})
	}
}

func TestWaitIgnoresAVersionThatIsWrittenDuringTheTransfer(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly = true
		w.remote.inject(delayFirst("one", 10*time.Second))
		w.start()
		w.put("k", "one")
		pass(2 * time.Second)
		w.remote.inject(outage)
		w.running.Go(func() {
			pass(4 * time.Second)
			w.put("k", "two")
		})
		w.wait()
		w.want(history{"k": {"one"}})
	})
}
