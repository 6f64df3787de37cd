package replicate_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

var inMesh = bucket.ReplicationRule{ReplicaModifications: true, Replicas: bucket.SkipReplicas}

// thirdSite is a destination that receives replicas from their origin.
type thirdSite struct{ *orderedRemote }

func (w *world) thirdSite() thirdSite {
	r := thirdSite{w.ordered(false)}
	r.identity = replicate.Identity{ID: "third", HasRules: true}
	w.remote.opened = r
	return r
}

func (r thirdSite) Has(_ context.Context, t *replicate.Transfer) (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, exists := r.versions[t.Key][t.Version.Seq]
	return exists, nil
}

// receiveFromOrigin stores the oldest pending version of the key "k", without its tags.
func (r thirdSite) receiveFromOrigin() {
	a, _ := r.w.address("k")
	k, err := object.NewReplicator(r.w.store.Store).Backlog(r.w.t.Context(), a, 1, nil)
	r.w.check(err)
	r.change(func() { r.versions["k"] = map[uint64]storedVersion{k.Versions[0].Seq: {data: "data"}} })
}

func (w *world) wantChangedReplicaMissing() {
	w.t.Helper()
	list, err := w.tryWait(time.Minute)
	if !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "delete these versions here too") {
		w.t.Fatalf("got %v, want an error about a missing replica", err)
	}
	if s := list[0]; s.Missing == 0 || len(s.Stalled) == 0 || s.Stalled[0].Reason != replicate.MissingReplica {
		w.t.Errorf("got %+v, want a list of missing replicas", s)
	}
}

func TestChangingASkippedReplicaDoesNotRestoreIt(t *testing.T) {
	inWorld(t, object.Enabled, inMesh, func(w *world) {
		r := w.thirdSite()
		w.start()
		id := w.receive("k", "data", "origin")
		for _, value := range []string{"first", "second"} {
			w.tag("k", value)
			w.wantChangedReplicaMissing()
			r.want()
		}
		w.deleteVersion("k", id)
		w.wait()
		r.want()
	})
}

func TestChangeOfASkippedReplicaFollowsItsData(t *testing.T) {
	for name, late := range map[string]bool{"in transit": false, "reported as missing": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, inMesh, func(w *world) {
				r := w.thirdSite()
				w.start()
				w.receive("k", "data", "origin")
				w.tag("k", "new")
				pass(5 * time.Second)
				if s := w.survey(); s.Pending != 1 || s.Missing != 0 {
					w.t.Errorf("got %+v, want a pending change that is not reported yet", s)
				}
				if late {
					w.wantChangedReplicaMissing()
				}
				r.receiveFromOrigin()
				pass(30 * time.Second)
				w.wait()
				if r.want("data")[0].tags != hashOfTag("new") {
					w.t.Error("the copy has outdated tags")
				}
			})
		})
	}
}

func TestForwardingSendsAMissingChangedReplica(t *testing.T) {
	inWorld(t, object.Enabled, inMesh, func(w *world) {
		r := w.thirdSite()
		w.start()
		w.receive("k", "data", "origin")
		w.tag("k", "new")
		w.wantChangedReplicaMissing()
		w.setRules(bucket.ReplicationRule{ReplicaModifications: true, Replicas: bucket.ForwardReplicas})
		w.wait()
		r.want("data")
	})
}

func TestMissingChangedReplicasDoNotDelayOwnVersions(t *testing.T) {
	inWorld(t, object.Enabled, inMesh, func(w *world) {
		r := w.thirdSite()
		for range object.MaxAcks {
			w.receive("k", "data", "origin")
			w.tag("k", "new")
			pass(time.Millisecond)
		}
		w.put("k", "own")
		pass(time.Minute)
		w.start()
		pass(5 * time.Second)
		r.want("own")
	})
}
