package replicate_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestLimitedDestinationIsUsedNearItsLimit(t *testing.T) {
	for _, limit := range []int{2, 20} {
		t.Run(fmt.Sprint(limit, " per second"), func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				const seconds = 15
				keys := limit * seconds
				w.noLeader, w.remote.limit = true, rate.NewLimiter(rate.Limit(limit), limit)
				for i := range keys {
					w.put(fmt.Sprint(i), "x")
				}
				w.start()
				pass(seconds * time.Second * 3 / 2)
				w.remote.change(func() {
					if len(w.remote.history) != keys || w.remote.rejected > keys/4+100 {
						w.t.Errorf("%d of %d objects have arrived, and %d requests were rejected", len(w.remote.history), keys, w.remote.rejected)
					}
				})
			})
		})
	}
}

func TestKeyThatKeepsFailingIsNamedOnEveryNode(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.inject(func(_ context.Context, x *replicate.Transfer, _ string) error {
			if x.Key == "bad" {
				return errors.New("internal error")
			}
			return nil
		})
		_, group := w.address("bad")
		w.start(group.Drives[1:]...) // The leader does not send the key.
		w.start(group.Drives[0])
		bad := w.put("bad", "one")
		w.put("good", "two")
		pass(10 * time.Second)
		if s := w.survey(); len(s.Stalled) != 1 || s.Stalled[0] != (replicate.Failure{Key: "bad", VersionID: bad.VersionID, Reason: "internal error"}) {
			w.t.Errorf("got %+v, want the key and the error", s)
		}
		w.remote.inject(nil)
		if w.wait(); len(w.survey().Stalled) != 0 {
			w.t.Errorf("after the delivery: %+v", w.survey())
		}
	})
}

func TestIdleRuleHasNoLane(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.start()
		w.startUpkeep()
		for sent := range uint64(3) {
			pass(3 * time.Minute)
			s := w.sender.Statuses()
			if n := w.sender.RunningLanes(); n != 0 || w.sender.Lanes()[0].Sent != sent || time.Since(s[0].Watermark) > 2*time.Second {
				w.t.Errorf("got %d lanes, %+v and %+v; want no lane, %d changes and a recent watermark", n, w.sender.Lanes(), s, sent)
			}
			w.put(fmt.Sprint(sent), "x")
			if pass(200 * time.Millisecond); w.remote.count() != int(sent)+1 {
				w.t.Errorf("%d objects have arrived, want %d", w.remote.count(), sent+1)
			}
		}
	})
}
