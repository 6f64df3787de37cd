package replicate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

func TestPausedBucketKeepsItsBacklogUntilItIsResumed(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.start()
		w.put("before", "one")
		w.wait()
		w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.PausedDocument, []byte("a drill")))
		w.put("during", "two") // The lane is still running.
		pass(10 * time.Minute)
		if s := w.survey(); w.remote.count() != 1 || s.Pending != 1 || !s.Watermark.IsZero() || !strings.Contains(s.Problem(), "a drill") {
			w.t.Errorf("%d keys have arrived, and the status is %+v; want one key, one pending change and the reason", w.remote.count(), s)
		}
		if _, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) {
			w.t.Errorf("waiting: got %v, want a rejection", err)
		}
		w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.PausedDocument, nil))
		if w.wait(); w.remote.count() != 2 {
			w.t.Errorf("%d keys have arrived after the pause, want 2", w.remote.count())
		}
	})
}
