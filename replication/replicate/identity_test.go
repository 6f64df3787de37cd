package replicate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

func TestRecreatedDestinationNeedsAResync(t *testing.T) {
	for _, noticedBy := range []string{"delivery", "wait", "leader"} {
		t.Run(noticedBy, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.identity.ID = "first"
				w.start()
				w.put("old", "one")
				w.wait()
				w.powerCut()
				w.remote.identity.ID, w.remote.history = "second", history{}
				switch w.start(); noticedBy {
				case "delivery":
					w.put("new", "two")
					pass(5 * time.Second)
				case "wait":
					if _, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) {
						w.t.Errorf("got %v, want a request for a resync", err)
					}
				case "leader":
					pass(90 * time.Second)
				}
				if s := w.survey(); !strings.Contains(s.Problem(), "resync") || !s.Watermark.IsZero() {
					w.t.Errorf("got %+v, want a request for a resync and no watermark", s)
				}

				w.powerCut()
				w.setRules(bucket.ReplicationRule{Existing: true}) // A change of the rules does not accept the new bucket.
				if w.start(); noticedBy != "delivery" {
					w.put("new", "two")
				}
				pass(time.Minute)
				w.want(history{})
				w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
				w.wait()
				if n := w.remote.count(); n != 2 {
					w.t.Errorf("%d keys have arrived, want the old and the new one", n)
				}
				if s := w.survey(); s.State.Identity != "second" || s.Watermark.IsZero() {
					w.t.Errorf("after the resync: %+v", s)
				}
			})
		})
	}
}

func TestDeletedDestinationIsIncompleteUntilItIsBack(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.identity.ID = "first"
		w.start()
		w.put("k", "one")
		w.wait()
		w.remote.change(func() { w.remote.deleted = true })
		if _, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) || !w.survey().Watermark.IsZero() {
			w.t.Errorf("got %v and %+v, want an error and no watermark", err, w.survey())
		}
		w.remote.change(func() { w.remote.deleted = false }) // The remote was misrouted.
		w.wait()
	})
}

func TestRuleThatIsAddedAgainAcceptsANewBucket(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.identity.ID = "first"
		w.start()
		w.put("k", "one")
		w.wait()
		w.remote.change(func() { w.remote.identity.ID, w.remote.history = "second", history{} })
		w.setRules(bucket.ReplicationRule{Existing: true, Readded: "again"})
		w.wait()
		w.want(history{"k": {"one"}})
	})
}
