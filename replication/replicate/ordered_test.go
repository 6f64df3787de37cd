package replicate_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// orderedRemote is an in-memory destination that orders versions itself, as Ostraka and MinIO do. The
// mutex of remote guards its fields.
type orderedRemote struct {
	*remote
	// minio makes a repeated marker remove itself, and the last change of tags to arrive win.
	minio    bool
	versions map[string]map[uint64]storedVersion // by key and sequence number
	requests []func()                            // repeats a request that has created a marker or set tags
	// stored, if set, runs after a version has been stored. Its error replaces the response.
	stored func(*replicate.Transfer) error
}

type storedVersion struct {
	data string
	tags uint64
}

// ordered replaces the world's destination. Call it before a sender starts.
func (w *world) ordered(minio bool) *orderedRemote {
	r := &orderedRemote{remote: w.remote, minio: minio, versions: map[string]map[uint64]storedVersion{}}
	w.remote.opened, w.noLeader = r, true
	return r
}

func (r *orderedRemote) Ordered() bool { return true }

func (r *orderedRemote) Send(ctx context.Context, t *replicate.Transfer) (string, error) {
	data, err := r.read(ctx, t)
	if err != nil {
		return "", err
	}
	v, sent := t.Version, storedVersion{data, object.HashTags(t.Version.Tags)}
	r.mu.Lock()
	if r.versions[t.Key] == nil {
		r.versions[t.Key] = map[uint64]storedVersion{}
	}
	versions, f := r.versions[t.Key], r.fault
	_, exists := versions[v.Seq]
	r.mu.Unlock()
	if exists && v.DeleteMarker || !exists && t.AttributesOnly {
		return "", nil
	}
	request := func() {
		if _, exists := versions[v.Seq]; exists && v.DeleteMarker && r.minio {
			delete(versions, v.Seq)
		} else {
			versions[v.Seq] = sent
		}
	}
	if r.minio && (exists || v.DeleteMarker) {
		if err := t.Announce(ctx); err != nil {
			return "", err
		}
		r.change(func() { r.requests = append(r.requests, request) })
	}
	if f != nil {
		if err := f(ctx, t, data); err != nil {
			return "", err
		}
	}
	r.change(func() {
		request()
		r.history[t.Key] = append(r.history[t.Key], data)
	})
	if r.stored != nil {
		err = r.stored(t)
	}
	return "", err
}

func (r *orderedRemote) Verify(_ context.Context, t *replicate.Transfer) (replicate.Difference, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookups++
	switch v, exists := r.versions[t.Key][t.Version.Seq]; {
	case !exists && t.Version.DeleteMarker:
		return replicate.OtherData, nil
	case !exists, v.tags == object.HashTags(t.Version.Tags):
		return replicate.Same, nil
	case slices.ContainsFunc(t.Requests, func(q object.VersionRequest) bool { return q.Seq == t.Version.Seq && q.Tags == v.tags }):
		return replicate.OtherAttributes, nil
	}
	return replicate.ClientChange, nil
}

// remove deletes all versions of the key "k" that have the given data.
func (r *orderedRemote) remove(data string) {
	r.change(func() {
		maps.DeleteFunc(r.versions["k"], func(_ uint64, v storedVersion) bool { return v.data == data })
	})
}

// repeat applies an earlier request again.
func (r *orderedRemote) repeat(i int) { r.change(func() { r.requests[i]() }) }

// want checks the versions of the key "k", oldest first, and returns them.
func (r *orderedRemote) want(data ...string) (list []storedVersion) {
	r.w.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	var got []string
	for _, seq := range slices.Sorted(maps.Keys(r.versions["k"])) {
		list, got = append(list, r.versions["k"][seq]), append(got, r.versions["k"][seq].data)
	}
	if !slices.Equal(got, data) {
		r.w.t.Fatalf("the destination has the versions %q, want %q", got, data)
	}
	return list
}

func hashOfTag(value string) uint64 {
	return object.HashTags([]metadata.Field{{Name: "tag", Value: value}})
}

func TestMarkerFollowsAnExistingVersion(t *testing.T) {
	for name, newer := range map[string][]string{"current": nil, "noncurrent": {"new"}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				r := w.ordered(false)
				w.setRules()
				w.put("k", "old")
				w.setRules(withMarkers)
				w.start()
				w.delete("k")
				w.wait()
				r.remove(deleted) // It has expired.
				for _, data := range newer {
					w.put("k", data)
				}
				w.wait()
				w.powerCut()
				w.noLeader = false // The leader marks existing objects.
				w.setRules(bucket.ReplicationRule{DeleteMarkers: true, Existing: true})
				w.start()
				w.wait()
				r.want(append([]string{"old", deleted}, newer...)...)
			})
		})
	}
}

func TestMarkerFollowsAPostponedVersion(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(false)
		r.inject(func(ctx context.Context, t *replicate.Transfer, data string) error {
			if t.Key == "k" {
				return nil
			}
			return delayFirst(data, time.Minute)(ctx, t, data)
		})
		w.start()
		large := strings.Repeat("x", largeSize)
		for _, key := range []string{"a", "b", "c", "d"} {
			w.put(key, large)
		}
		pass(time.Second)
		w.put("k", large)
		w.delete("k")
		pass(10 * time.Second)
		r.want(deleted)
		r.remove(deleted)
		w.wait()
		r.want(large[:100], deleted)
	})
}

func TestMarkerFromTheDestinationFollowsAVersion(t *testing.T) {
	for name, lost := range map[string]bool{"delivered": false, "unanswered and then deleted": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				r := w.ordered(false)
				r.identity.ID = "peer"
				r.inject(delayFirst("old", time.Minute))
				r.stored = func(t *replicate.Transfer) error {
					if t.Unanswered = lost && !t.Version.DeleteMarker; t.Unanswered {
						return errors.New("gateway timeout")
					}
					return nil
				}
				w.start()
				old := w.put("k", "old")
				pass(10 * time.Second)
				// During the transfer, a client deletes the key at the destination, where the marker expires.
				origin := &object.Origin{VersionID: "marker", ModTime: time.Now(),
					Replica: &object.Replica{Seq: uint64(time.Now().UnixNano()), Via: []string{"peer"}}}
				_, err := w.store.Delete(w.t.Context(), source, "k", object.DeleteOptions{Origin: origin})
				if w.check(err); lost {
					w.deleteVersion("k", old.VersionID)
					pass(time.Minute)
				}
				w.wait()
				r.want("old", deleted)
			})
		})
	}
}

func TestResyncSendsNoMarkerThatTheRuleExcludes(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(false)
		w.noLeader = false // The leader runs the resync.
		w.start()
		w.put("k", "data")
		w.delete("k")
		w.wait()
		w.setRules(bucket.ReplicationRule{})
		r.remove(deleted) // A client restores the key at the destination.
		w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		w.wait()
		r.want("data")
	})
}

// A destination that lags behind a steady stream of deletions always has a marker in transit.
func TestConfirmIgnoresANewMarkerButNotARepair(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(true)
		wantConfirmed := func(want bool) {
			w.t.Helper()
			got, err := w.sender.Confirm(w.t.Context(), source, []replicate.Status{w.survey()})
			if got != want || err != nil {
				w.t.Errorf("got %v, %v, want %v", got, err, want)
			}
		}
		r.inject(delayFirst(deleted, 10*time.Second))
		w.start()
		w.delete("k")
		pass(time.Second)
		wantConfirmed(true)

		w.wait()
		r.inject(delayFirst(deleted, time.Minute))
		r.repeat(0)
		pass(30 * time.Second)
		wantConfirmed(false)
		w.wait()
		r.want(deleted)
	})
}

func TestMarkersInOrderAreSentOnce(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.ordered(false)
		for range 2 {
			w.put("k", "data")
			w.delete("k")
		}
		w.start()
		if w.wait(); w.sender.Lanes()[0].Sent != 4 {
			w.t.Errorf("got %+v, want 4 transfers", w.sender.Lanes())
		}
	})
}

func TestOnlyAResyncRestoresADeletedCopy(t *testing.T) {
	for name, write := range map[string]func(*world){
		"own version":        func(w *world) { w.put("k", "data") },
		"replica":            func(w *world) { w.receive("k", "data", "peer") },
		"forwarded replica":  func(w *world) { w.receive("k", "data", "origin", "peer", "other") },
		"replica from 0.3.0": func(w *world) { w.receive("k", "data") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, bucket.ReplicationRule{ReplicaModifications: true}, func(w *world) {
				r := w.ordered(false)
				r.identity, w.noLeader = replicate.Identity{ID: "peer", HasRules: true}, false
				w.start()
				write(w)
				for _, value := range []string{"before a resync", "after a resync"} {
					w.wait()
					r.remove("data")
					for range 2 {
						w.tag("k", value)
						w.tag("k", "other")
						w.wait()
						r.want()
					}
					r.inject(outage)
					w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
					pass(10 * time.Second)
					w.tag("k", value) // A change must not cancel the resync.
					r.inject(nil)
					if w.wait(); r.want("data")[0].tags != hashOfTag(value) {
						w.t.Errorf("the copy does not have the tag %q", value)
					}
				}
			})
		})
	}
}

func TestTaggingDoesNotCancelForwarding(t *testing.T) {
	inWorld(t, object.Enabled, bucket.ReplicationRule{ReplicaModifications: true, Replicas: bucket.ForwardReplicas}, func(w *world) {
		r := w.ordered(false)
		r.identity = replicate.Identity{ID: "next", HasRules: true}
		w.receive("k", "data")
		w.tag("k", "new")
		w.start()
		w.wait()
		r.want("data")
	})
}

func TestLateRequestToAVersionIsRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		lost, crash bool
		delay       time.Duration
	}{
		"timeout":                     {true, false, 10 * time.Minute},
		"crash during the request":    {true, true, 10 * time.Minute},
		"duplicate":                   {false, false, 30 * time.Second},
		"duplicate, and then a crash": {false, true, 30 * time.Second},
	} {
		for _, late := range []string{deleted, "data"} {
			t.Run(name+"/"+late, func(t *testing.T) {
				inWorld(t, object.Enabled, withMarkers, func(w *world) {
					r := w.ordered(true)
					w.start()
					w.put("k", "data")
					if w.wait(); c.lost {
						r.inject(loseFirst(late, c.crash))
					}
					w.tag("k", "old")
					pass(300 * time.Millisecond)
					w.tag("k", "new")
					w.delete("k")
					w.put("k", "newest")
					if pass(2 * time.Second); c.crash {
						w.powerCut()
						w.start()
					}
					w.wait()
					if pass(c.delay); late == deleted {
						r.repeat(len(r.requests) - 1)
						r.want("data", "newest")
					} else {
						r.repeat(0)
					}
					if pass(2 * time.Minute); c.crash {
						w.retryAmbiguous()
					}
					if r.want("data", deleted, "newest")[0].tags != hashOfTag("new") {
						w.t.Error("the copy has outdated tags")
					}
					if pass(2*c.delay + time.Minute); w.survey().Rechecks != 0 {
						w.t.Errorf("got %+v, want no rechecks", w.survey())
					}
				})
			})
		}
	}
}

func TestWaitRestoresARemovedMarker(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(true)
		w.start()
		w.put("k", "data")
		w.delete("k")
		w.wait()
		r.repeat(0)
		w.wait()
		r.want("data", deleted)
		if pass(3 * time.Minute); w.survey().Rechecks != 0 {
			w.t.Errorf("got %+v, want no rechecks", w.survey())
		}
	})
}

func TestUnansweredRequestOutlastsABusyKey(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(true)
		r.inject(loseFirst(deleted, false))
		w.start()
		w.delete("k")
		w.wait()
		want := []string{deleted}
		for i := range 2 * object.MaxUnresolved {
			if i == object.MaxUnresolved+4 {
				r.repeat(0)
			}
			w.delete("k")
			want = append(want, deleted)
			pass(time.Second)
		}
		r.want(want...)
	})
}

func TestMarkerThatKeepsExpiringIsNotRestoredForever(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		r := w.ordered(true)
		w.start()
		w.delete("k")
		for range 60 {
			pass(5 * time.Second)
			r.remove(deleted)
		}
		if writes, _ := r.of("k"); len(writes) < 2 || len(writes) > 10 || w.survey().Rechecks != 0 {
			w.t.Errorf("got %d markers and %+v, want a few markers and no rechecks", len(writes), w.survey())
		}
	})
}

func TestStatusCountsKeysWithUnansweredRequests(t *testing.T) {
	for name, minio := range map[string]bool{"MinIO": true, "plain S3": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.noLeader = true
				if minio {
					w.ordered(true)
				}
				w.start()
				w.delete("answered")
				w.wait()
				w.remote.inject(loseFirst(deleted, false))
				w.delete("k")
				written := time.Now()
				w.wait()
				if s := w.survey(); s.Unanswered != 1 || !s.Watermark.After(written) {
					w.t.Errorf("got %+v, want one unanswered key, and a watermark after %v", s, written)
				}

				w.remote.inject(outage)
				w.put("k", "pending")
				pass(10 * time.Second)
				if s := w.survey(); s.Unanswered != 1 {
					w.t.Errorf("got %+v while the key has a pending change, want one unanswered key", s)
				}

				w.remote.inject(nil)
				pass(20 * time.Minute)
				if s := w.survey(); s.Unanswered != 0 {
					w.t.Errorf("got %+v after the rechecks, want no unanswered key", s)
				}
			})
		})
	}
}
