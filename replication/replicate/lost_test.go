package replicate_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
)

// rottenDrive reports every shard file as damaged. Inline data stays readable.
type rottenDrive struct{ node.Drive }

var errRotten = errs.E("test", errs.Corrupt, "checksum mismatch")

func (rottenDrive) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errRotten
}

func (rottenDrive) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	return nil, errRotten
}

// lostData is what the destination records for the version that putAndWriteOff writes.
var lostData = strings.Repeat("x", 100)

// putAndWriteOff writes the key "k", damages its data, and writes it off. It returns the version ID, and a
// function that repairs the data and removes the write-off.
func (w *world) putAndWriteOff() (id string, repair func()) {
	w.t.Helper()
	ctx, losses := w.t.Context(), object.NewLosses(w.store.Store)
	a, _ := w.address("k")
	id = w.put("k", strings.Repeat(lostData, 3000)).VersionID
	pass(time.Second)
	w.rotten.Store(true)
	w.check(losses.WriteOff(ctx, w.bucket(), object.LostItem{Key: "k", VersionID: id, Data: w.current().Data.ID}))
	v := w.current()
	return id, func() {
		w.rotten.Store(false)
		_, err := losses.Recheck(ctx, a, v)
		w.check(err)
	}
}

func TestWrittenOffVersionIsListedAsLostUntilItsRepair(t *testing.T) {
	for name, c := range map[string]struct {
		latestOnly     bool
		lost, repaired history
	}{
		"versioned destination":   {false, history{"k": {"old"}}, history{"k": {"old", lostData}}},
		"unversioned destination": {true, history{}, history{"k": {lostData}}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.latestOnly = c.latestOnly
				w.put("k", "old")
				id, repair := w.putAndWriteOff()
				written := time.Now()
				w.start()
				w.wait()
				s := w.survey()
				if s.Lost != 1 || len(s.LostVersions) != 1 || s.LostVersions[0].VersionID != id {
					w.t.Errorf("got %+v, want the version %s listed as lost", s, id)
				}
				if s.Pending+s.Failed+s.Bytes != 0 || len(s.Failures) != 0 || s.Watermark.Before(written) {
					w.t.Errorf("got %+v, want no backlog, and a watermark after %v", s, written)
				}
				w.want(c.lost)

				repair()
				w.wait()
				w.want(c.repaired)
				if s := w.survey(); s.Lost != 0 {
					w.t.Errorf("got %+v after the repair, want no lost version", s)
				}
			})
		})
	}
}

func TestLostVersionDoesNotHideAPendingOne(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.putAndWriteOff()
		w.remote.inject(outage)
		written := time.Now()
		w.put("k", "new")
		w.start()
		pass(10 * time.Second)
		if s := w.survey(); s.Lost != 1 || s.Pending != 1 || len(s.Failures) != 0 || s.Watermark.After(written) {
			w.t.Errorf("got %+v, want one lost version, and a pending one that holds back the watermark", s)
		}
	})
}

func TestRemovingTheRuleDropsTheMarkOfALostVersion(t *testing.T) {
	for name, rules := range map[string][]bucket.ReplicationRule{"no rule": nil, "another rule": {{Remote: "other", Bucket: "other"}}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.noLeader = true
				w.putAndWriteOff()
				w.start()
				w.wait()
				w.setRules(rules...)
				pass(time.Minute)
				if w.indexed() != 0 {
					w.t.Errorf("%d index rows remain, want none", w.indexed())
				}
			})
		})
	}
}

func TestLostVersionCanExpire(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.noLeader = true
		w.putAndWriteOff()
		w.put("k", "new")
		w.start()
		w.wait()
		expire := bucket.Lifecycle{Rules: []bucket.LifecycleRule{{ID: "all", Status: bucket.RuleEnabled,
			Filter: &bucket.LifecycleFilter{Prefix: new("")}, NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1}}}}
		w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.LifecycleDocument, expire.Document()))
		w.startUpkeep()
		pass(4 * lifecycleDay)
		if s := w.survey(); s.Lost != 0 {
			w.t.Errorf("got %+v, want the lost version to have expired", s)
		}
	})
}

func TestWatermarkDoesNotCoverALostVersionThatIsPendingAgain(t *testing.T) {
	for _, cause := range []string{"repair", "retry", "change of tags"} {
		t.Run(cause, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.noLeader = true
				_, repair := w.putAndWriteOff()
				written := time.Now()
				w.start()
				w.wait()
				w.cancel() // Without the sender, the version stays pending.
				w.running.Wait()

				switch cause {
				case "repair":
					repair()
				case "retry":
					_, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination)
					w.check(err)
				default:
					w.tag("k", "new")
				}
				for range 2 {
					pass(time.Second)
					if s := w.survey(); s.Lost != 0 || s.Pending != 1 || !s.Watermark.Before(written) {
						w.t.Errorf("got %+v, want a pending version, and no watermark after %v", s, written)
					}
				}

				w.ctx, w.cancel = context.WithCancel(w.t.Context())
				w.start()
				w.wait()
				if s := w.survey(); !s.Watermark.After(written) {
					w.t.Errorf("got %+v, want a watermark after %v", s, written)
				}
			})
		})
	}
}

func TestLostVersionKeepsTheWatermarkKnownDuringAnOutage(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.noLeader = true
		w.putAndWriteOff()
		w.start()
		w.wait()
		watermark := w.survey().Watermark
		w.remote.inject(outage)
		for _, key := range []string{"other", "k"} {
			pass(time.Second)
			w.put(key, "new")
			if s := w.survey(); s.Watermark.IsZero() || !s.Watermark.Equal(watermark) {
				w.t.Errorf("after writing %q: got the watermark %v, want %v", key, s.Watermark, watermark)
			}
		}
	})
}
