package replicate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

func TestLockedVersionsWaitWithoutDelayingOtherKeys(t *testing.T) {
	const keys = 10 // more than an outage needs
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.needsLock = map[string]bool{}
		for i := range keys {
			key := fmt.Sprint("locked", i)
			w.remote.needsLock[w.put(key, "one").VersionID] = true
			w.put(key, "two")
		}
		w.start()
		pass(10 * time.Second)
		// During an outage, only one key per second would be tried again.
		if got := w.survey(); got.Pending != 2*keys || got.Failed != 0 || len(got.Stalled) != keys {
			w.t.Errorf("got %+v, want all versions pending, and all keys listed", got)
		}

		want := history{"free": {"data"}}
		w.put("free", "data")
		pass(time.Second)
		if got := w.remote.count(); got != 1 {
			w.t.Errorf("the destination has %d keys, want 1", got)
		}

		w.remote.change(func() { w.remote.needsLock = nil })
		for i := range keys {
			want[fmt.Sprint("locked", i)] = []string{"one", "two"}
		}
		w.wait()
		w.want(want)
	})
}
