package replicate_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// receive stores a replica that has passed through the given buckets, and returns its ID.
func (w *world) receive(key, data string, via ...string) string {
	w.t.Helper()
	origin := &object.Origin{VersionID: rand.Text(), ModTime: time.Now(), Replica: &object.Replica{Seq: uint64(time.Now().UnixNano()), Via: via}}
	_, err := w.store.Put(w.t.Context(), source, key, strings.NewReader(data), object.PutOptions{Size: int64(len(data)), Origin: origin})
	w.check(err)
	return origin.VersionID
}

func (w *world) wantMissing(n int64) {
	w.t.Helper()
	s, err := w.tryWait(time.Minute)
	if !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "--replicas forward") {
		w.t.Fatalf("got %v, want an error that names the option", err)
	}
	if pass(20 * time.Second); w.survey().Missing != n || s[0].Stalled[0].Reason != replicate.MissingReplica {
		w.t.Errorf("got %+v, want %d missing replicas", w.survey(), n)
	}
}

func TestChainIsIncompleteUntilTheRuleForwardsOrSkipsReplicas(t *testing.T) {
	for mode, want := range map[string]history{
		bucket.ForwardReplicas: {"named": {"own", "one"}, "unnamed": {"two"}},
		bucket.SkipReplicas:    {"named": {"own"}},
	} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.identity.ID = "last"
				w.start()
				w.put("named", "own")
				pass(time.Second)
				before := time.Now()
				w.receive("named", "one", "first")
				w.receive("unnamed", "two")
				w.wantMissing(2)
				o, err := w.store.Head(w.t.Context(), source, "named", object.GetOptions{})
				if w.check(err); o.Info.Replication != object.ReplicationReplica || w.survey().Watermark.After(before) {
					w.t.Errorf("the replica has the status %s: %+v", o.Info.Replication, w.survey())
				}
				w.setRules(bucket.ReplicationRule{Replicas: mode})
				w.wait()
				w.want(want)
			})
		})
	}
}

func TestReplicasFromTheDestinationAreComplete(t *testing.T) {
	for _, mode := range []string{"", bucket.ForwardReplicas} {
		t.Run("mode "+mode, func(t *testing.T) {
			inWorld(t, object.Enabled, bucket.ReplicationRule{Replicas: mode}, func(w *world) {
				w.remote.identity = replicate.Identity{ID: "peer", HasRules: true}
				w.start()
				for range 2 { // The second time, the destination's ID is stored.
					if w.receive("k", "deleted there since", "origin", "peer", "other"); mode == "" {
						w.receive("unnamed", "from an older release")
					}
					w.wait()
					pass(time.Second)
				}
				if w.want(history{}); w.remote.lookups != 0 {
					w.t.Errorf("got %d lookups, want none", w.remote.lookups)
				}
			})
		})
	}
}

func TestReplicaMayReachTheDestinationFromAnotherSite(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.start()
		w.receive("prompt", "one", "first")
		w.running.Go(func() {
			pass(5 * time.Second)
			w.remote.arrive("prompt", "one")
		})
		w.wait()
		w.receive("slow", "two", "first")
		w.wantMissing(1)
		w.remote.arrive("slow", "two")
		pass(30 * time.Second)
		w.wait()
	})
}

func TestMissingReplicasDelayNeitherOwnVersionsNorExpiry(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly, w.noLeader = true, true
		const replicas = object.MaxAcks + 5
		for i := range replicas {
			w.receive("k", fmt.Sprint(i), "first")
			pass(time.Millisecond)
		}
		w.start()
		w.wantMissing(replicas)
		w.put("k", "own")
		pass(time.Second)
		w.want(history{"k": {"own"}})
		expire := bucket.Lifecycle{Rules: []bucket.LifecycleRule{{ID: "all", Status: bucket.RuleEnabled,
			Filter: &bucket.LifecycleFilter{Prefix: new("")}, NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1}}}}
		w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.LifecycleDocument, expire.Document()))
		w.startUpkeep()
		pass(4 * lifecycleDay)
		w.wait()
	})
}

// Before cluster version 4, replicas got no marks, and backfills ignored them.
func TestReplicasThatAnOldBackfillIgnoredAreVerified(t *testing.T) {
	inWorld(t, object.Enabled, bucket.ReplicationRule{Existing: true}, func(w *world) {
		ctx := w.t.Context()
		rules := w.bucket().Config.Document(bucket.ReplicationDocument)
		w.check(w.store.SetBucketConfig(ctx, source, bucket.ReplicationDocument, nil))
		w.receive("k", "one", "first")
		w.check(w.store.SetBucketConfig(ctx, source, bucket.ReplicationDocument, rules))

		b := w.bucket()
		finished := fmt.Appendf(nil, `{%q: {"bucket": %d, "epoch": %d, "done": true}}`, destination, b.ID, b.Epoch)
		w.check(w.store.SetBucketConfig(ctx, source, bucket.BackfillDocument, finished))

		w.start()
		w.wantMissing(1)
	})
}

func TestMergedTagsAreForwardedOnce(t *testing.T) {
	inWorld(t, object.Enabled, bucket.ReplicationRule{Replicas: bucket.ForwardReplicas}, func(w *world) {
		w.start()
		id := w.receive("k", "one", "first")
		w.wait()
		for range 3 { // In a ring, the change comes back.
			update := object.ReplicaUpdate{Tags: []metadata.Field{{Name: "a", Value: "new"}}, Stamps: object.Stamps{Tags: 1}}
			_, err := object.NewReplicator(w.store.Store).Update(w.t.Context(), w.bucket(), "k", id, update)
			w.check(err)
			w.wait()
		}
		if writes, tags := w.remote.of("k"); len(writes) != 1 || !strings.Contains(tags, "new") || w.sender.Lanes()[0].Sent != 2 {
			w.t.Errorf("got the writes %q and the tags %s after %+v", writes, tags, w.sender.Lanes())
		}
	})
}
