package replicate_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// current returns the current version of the key "k".
func (w *world) current() *metadata.Version {
	w.t.Helper()
	a, group := w.address("k")
	view, err := w.meta.Read(w.t.Context(), group, a, metadata.ReadOptions{BucketEpoch: w.bucket().Epoch})
	w.check(err)
	return view.State.Current
}

// destroyShards destroys the current data of the key "k", and lets a failed read report the damage.
func (w *world) destroyShards() {
	w.t.Helper()
	ctx := w.t.Context()
	pass(time.Minute)
	data := w.current().Data.ID
	stranger, _ := w.address("stranger")
	for _, d := range w.set.Open() {
		w.check(d.DeleteShard(ctx, stranger, data, 0, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}))
	}
	if _, err := w.store.Get(ctx, source, "k", object.GetOptions{}); err == nil {
		w.t.Fatal("test setup: the object is readable")
	}
	w.check(w.store.Flush(ctx))
}

// deleteLostObject replicates the object "k", destroys its shards, and deletes it after a failed read.
func (w *world) deleteLostObject() {
	w.t.Helper()
	w.start()
	w.put("k", "data")
	w.wait()
	w.destroyShards()
	w.delete("k")
	w.wait()
	w.startUpkeep()
	pass(5 * time.Minute)
	w.want(map[string][]string{"k": {"data"}})
	if s := w.survey(); s.Withheld != 1 || !slices.Equal(s.WithheldKeys, []string{"k"}) || s.Pending != 0 {
		w.t.Errorf("the status is %+v, want one withheld deletion and no pending change", s)
	}
}

func TestOnlyAnExplicitRequestForgetsAWithheldDeletion(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Deletes: true}, func(w *world) {
		w.deleteLostObject()
		w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		w.wait()
		if s := w.survey(); s.Withheld != 1 {
			t.Errorf("%d deletions are withheld after a resync, want 1", s.Withheld)
		}
		w.check(w.sender.ForgetWithheld(w.t.Context(), w.bucket(), destination))
		if s := w.survey(); s.Withheld != 0 {
			t.Errorf("%d deletions are withheld, want none", s.Withheld)
		}
		w.want(map[string][]string{"k": {"data"}})
	})
}

func TestRemovingTheRuleDropsAWithheldDeletion(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Deletes: true}, func(w *world) {
		w.deleteLostObject()
		w.setRules()
		if pass(5 * time.Minute); w.indexed() != 0 {
			t.Errorf("%d index rows remain, want none", w.indexed())
		}
	})
}

// loseNewestVersion replicates two versions of the key "k" to a destination that keeps only one, and
// destroys the data of the newer one. It returns the ID of that version.
func (w *world) loseNewestVersion() string {
	w.t.Helper()
	w.remote.latestOnly = true
	w.start()
	w.put("k", "old")
	w.wait()
	lost := w.put("k", "only copy")
	w.wait()
	w.destroyShards()
	return lost.VersionID
}

func TestResyncKeepsTheCopyOfADeletedLostVersion(t *testing.T) {
	for name, c := range map[string]struct {
		resolve func(*world)
		current string
	}{
		"copied back": {current: "restored", resolve: func(w *world) {
			w.put("k", "restored")
			_, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination)
			w.check(err)
		}},
		"forgotten": {current: "old", resolve: func(w *world) {
			w.check(w.sender.ForgetWithheld(w.t.Context(), w.bucket(), destination))
			w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.deleteVersion("k", w.loseNewestVersion())
				wantProtected := func(after string) {
					w.t.Helper()
					list, err := w.tryWait(time.Minute)
					if !errs.Is(err, errs.Precondition) || list[0].Withheld != 1 ||
						!strings.Contains(list[0].Failures[0].Reason, "--forget-withheld") {
						w.t.Fatalf("after %s: got %+v and %v, want a failure that names the option", after, list, err)
					}
					w.want(history{"k": {"old", "only copy"}})
				}
				w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
				wantProtected("a resync")
				_, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination)
				w.check(err)
				wantProtected("a retry")
				w.tag("k", "new")
				wantProtected("a change of tags")

				c.resolve(w)
				w.wait()
				if writes, _ := w.remote.of("k"); writes[len(writes)-1] != c.current || w.survey().Withheld != 0 {
					w.t.Errorf("got the writes %q and %+v, want %q last and no withheld deletion", writes, w.survey(), c.current)
				}
			})
		})
	}
}

func TestUndeleteKeepsTheCopyOfADeletedLostVersion(t *testing.T) {
	for name, rule := range map[string]bucket.ReplicationRule{"with markers": withMarkers, "without markers": {}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, rule, func(w *world) {
				lost := w.loseNewestVersion()
				marker, err := w.store.Delete(w.t.Context(), source, "k", object.DeleteOptions{})
				w.check(err)
				w.deleteVersion("k", lost)
				w.deleteVersion("k", marker.VersionID)
				w.wait()
				w.want(history{"k": {"old", "only copy"}})
				if s := w.survey(); s.Withheld != 1 {
					w.t.Errorf("got %+v, want one withheld deletion", s)
				}
			})
		})
	}
}
