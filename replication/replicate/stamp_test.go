package replicate_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// After a restart, ballots are ahead of the clock. The order of changes across sites must not be.
func TestLaterChangeFromAnotherSiteWinsAfterARestart(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		id := w.put("k", "data").VersionID
		pass(time.Millisecond)
		w.powerCut()
		w.tag("k", "earlier")
		pass(time.Millisecond)

		later := object.ReplicaUpdate{
			Tags:   []metadata.Field{{Name: "tag", Value: "later"}},
			Stamps: object.Stamps{Tags: uint64(time.Now().UnixMicro())},
		}
		_, err := object.NewReplicator(w.store.Store).Update(w.t.Context(), w.bucket(), "k", id, later)
		w.check(err)
		if got := w.current().Tags; !slices.Equal(got, later.Tags) {
			w.t.Errorf("got the tags %v, want %v", got, later.Tags)
		}
	})
}
