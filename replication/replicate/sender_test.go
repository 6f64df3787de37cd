package replicate_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

type history = map[string][]string

var (
	withDeletes = bucket.ReplicationRule{ID: "all", Deletes: true}
	withMarkers = bucket.ReplicationRule{ID: "all", DeleteMarkers: true}
)

func TestChangesAreSentPromptlyAndOnce(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.start()
		pass(3 * time.Second)
		first := w.put("k", "one")
		w.delete("k")
		w.put("k", "two")
		pass(200 * time.Millisecond)
		w.want(history{"k": {"one", deleted, "two"}})

		w.tag("k", "new")
		_, err := w.store.Delete(w.t.Context(), source, "k", object.DeleteOptions{VersionID: &first.VersionID})
		w.check(err)
		w.wait()
		w.startUpkeep() // A drive that was too slow for a write keeps its index row until it is healed.
		pass(time.Minute)
		w.want(history{"k": {"one", deleted, "two"}})
		if _, got := w.remote.of("k"); !strings.Contains(got, "new") || w.indexed() != 0 {
			w.t.Errorf("the destination has the tags %s, and %d index rows remain", got, w.indexed())
		}
	})
}

func TestVersionsKeepTheirOrderAfterAnOutage(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.inject(outage)
		w.noLeader = true
		w.start()
		var want []string
		for i := range 2*object.MaxAcks + 5 {
			want = append(want, fmt.Sprint(i))
			w.put("k", want[i])
		}
		pass(time.Minute)
		if lanes := w.sender.Lanes(); len(lanes) != 1 || lanes[0].Error != "connection refused" {
			w.t.Errorf("during the outage: %+v", lanes)
		}
		w.remote.inject(nil)
		w.wait()
		w.want(history{"k": want})
		if lanes := w.sender.Lanes(); lanes[0].Error != "" || lanes[0].Sent != uint64(len(want)) {
			w.t.Errorf("after the outage: %+v", lanes)
		}
	})
}

func TestDeletionsSurviveAnOutageWithRestartsAndLifecycle(t *testing.T) {
	for _, versioning := range []object.Versioning{object.Unversioned, object.Enabled} {
		t.Run(fmt.Sprint("versioning ", versioning), func(t *testing.T) {
			inWorld(t, versioning, bucket.ReplicationRule{DeleteMarkers: true, Deletes: true}, func(w *world) {
				w.start()
				w.put("deleted", "one")
				w.put("expired", "two")
				w.wait()
				w.remote.inject(outage)
				w.delete("deleted")
				w.put("pending", "three")
				expire := bucket.Lifecycle{Rules: []bucket.LifecycleRule{{ID: "all", Status: bucket.RuleEnabled,
					Filter: &bucket.LifecycleFilter{Prefix: new("")}, Expiration: &bucket.LifecycleExpiration{Days: new(1)},
					NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1}}}}
				w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.LifecycleDocument, expire.Document()))
				for range 3 {
					w.powerCut()
					w.start()
					w.startUpkeep()
					pass(3 * lifecycleDay)
				}
				if _, err := w.store.Head(w.t.Context(), source, "expired", object.GetOptions{}); !errors.Is(err, object.ErrNoSuchKey) {
					w.t.Errorf("the replicated object has not expired: %v", err)
				}
				if s := w.survey(); s.Pending != 2 || !s.Watermark.IsZero() {
					w.t.Errorf("after the outage: %+v", s)
				}
				w.remote.inject(nil)
				w.wait()
				pass(4 * lifecycleDay)
				w.want(history{"deleted": {"one", deleted}, "expired": {"two"}, "pending": {"three"}})
			})
		})
	}
}

func TestMirrorEndsWithTheLastOfPutDeletePut(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.start()
		w.put("k", "one")
		w.wait()
		w.remote.inject(delayFirst(deleted, 5*time.Second))
		w.delete("k")
		pass(time.Second)
		w.put("k", "two")
		w.delete("k")
		w.put("k", "three")
		w.wait()
		w.want(history{"k": {"one", deleted, "three"}})
	})
}

func TestRestartDoesNotRepeatDeletions(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.start()
		w.put("delivered", "one")
		w.put("superseded", "one")
		w.wait()
		w.delete("delivered")
		w.wait()
		w.remote.inject(outage)
		w.delete("superseded")
		w.put("superseded", "two")
		w.powerCut()
		w.remote.inject(nil)
		w.start()
		w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		w.wait()
		pass(time.Minute)
		delivered, _ := w.remote.of("delivered")
		superseded, _ := w.remote.of("superseded")
		if !slices.Equal(delivered, []string{"one", deleted}) || slices.Contains(superseded, deleted) || !slices.Contains(superseded, "two") {
			w.t.Errorf("the destination has received %q and %q", delivered, superseded)
		}
	})
}

func TestRejectedDeletionStaysVisibleUntilItIsRetried(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.start()
		w.put("k", "one")
		w.wait()
		var attempts atomic.Int32
		w.remote.inject(func(context.Context, *replicate.Transfer, string) error {
			attempts.Add(1)
			return replicate.Permanent("access denied")
		})
		pass(time.Second)
		before := time.Now()
		w.delete("k")
		if _, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) {
			w.t.Errorf("waiting for a rejected deletion: %v", err)
		}
		pass(time.Minute)
		want := []replicate.Failure{{Key: "k", Reason: "access denied"}}
		if s := w.survey(); s.Failed != 1 || !slices.Equal(s.Failures, want) || s.Watermark.After(before) || attempts.Load() != 1 {
			w.t.Errorf("after %d attempts: %+v", attempts.Load(), s)
		}
		w.remote.inject(nil)
		if n, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination); n != 1 || err != nil {
			w.t.Errorf("retried %d changes: %v", n, err)
		}
		w.wait()
		w.want(history{"k": {"one", deleted}})
	})
}

// The first process is still sending old data when the second takes over its partition.
func TestSlowOldPutIsRepaired(t *testing.T) {
	for _, c := range []struct {
		name       string
		versioning object.Versioning
		next       string
		lost       bool // the response to the slow request is lost
		want       []string
	}{
		{"overwrite", object.Unversioned, "new", false, []string{"new", "old", "new"}},
		{"lost response", object.Unversioned, "new", true, []string{"new", "old", "new"}},
		{"deletion", object.Unversioned, deleted, false, []string{deleted, "old", deleted}},
		{"new version", object.Enabled, "new", false, []string{"old", "new", "old", "new"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, c.versioning, withDeletes, func(w *world) {
				_, group := w.address("k")
				w.start(group.Drives[0])
				w.start(group.Drives[1:]...)
				var slow atomic.Bool
				w.remote.inject(func(ctx context.Context, x *replicate.Transfer, data string) error {
					if slow.Swap(true) || !retry.Sleep(ctx, time.Minute) || !c.lost {
						return ctx.Err()
					}
					return errors.Join(w.remote.apply(ctx, x, data), errors.New("timeout"))
				})
				w.put("k", "old")
				pass(2 * time.Second)
				w.down.Store(int32(group.Drives[0]))
				if c.next == deleted {
					w.delete("k")
				} else {
					w.put("k", c.next)
				}
				pass(2 * time.Minute)
				w.want(history{"k": c.want})
			})
		})
	}
}

func TestKeyIsSentIfTheResponsibleDriveIsMissingIt(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		_, group := w.address("k")
		w.down.Store(int32(group.Drives[0]))
		w.put("k", "one")
		pass(time.Minute)
		w.down.Store(0)
		w.start(group.Drives[1:]...)
		if s := w.survey(); s.Pending != 1 {
			w.t.Errorf("before the delivery: %+v", s)
		}
		w.powerCut()
		w.start(group.Drives[0])
		pass(time.Minute)
		w.want(history{"k": {"one"}})
	})
}

func TestChangeIsSentPromptlyIfTheResponsibleDriveMissedIt(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		_, group := w.address("k")
		w.start(group.Drives[0])
		pass(3 * time.Second)
		w.down.Store(int32(group.Drives[0]))
		w.put("k", "one")
		w.down.Store(0)
		pass(200 * time.Millisecond)
		w.want(history{"k": {"one"}})

		w.put("k", "two") // The drive rejects this write, because it lacks the previous version.
		pass(200 * time.Millisecond)
		w.want(history{"k": {"one", "two"}})
	})
}

func TestBadObjectsDelayNoOther(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.inject(func(ctx context.Context, _ *replicate.Transfer, data string) error {
			switch data {
			case "hangs":
				<-ctx.Done()
				return ctx.Err()
			case "fails":
				return errors.New("internal error")
			case "rejected":
				return replicate.Permanent("access denied")
			}
			return nil
		})
		w.start()
		before := time.Now()
		for _, bad := range []string{"hangs", "fails", "rejected"} {
			w.put(bad, bad)
		}
		for i := range 20 {
			pass(3 * time.Second)
			w.put(fmt.Sprint("z", i), "good")
			if pass(200 * time.Millisecond); w.remote.count() != i+1 {
				w.t.Fatalf("%d of %d good objects have arrived", w.remote.count(), i+1)
			}
		}
		if s := w.survey(); s.Pending != 3 || s.Failed != 1 || s.Watermark.After(before) {
			w.t.Errorf("%+v", s)
		}
	})
}

func TestManyFailingObjectsDelayNoOther(t *testing.T) {
	for name, failure := range map[string]error{"source": replicate.Unreadable(errors.New("no key")), "destination": errors.New("500")} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.inject(func(_ context.Context, _ *replicate.Transfer, data string) error {
					if data == "bad" {
						return failure
					}
					return nil
				})
				for i := range 60 {
					w.put(fmt.Sprint(i), "bad")
				}
				w.put("existing", "good")
				w.noLeader = true
				w.start()
				if pass(time.Second); name == "source" && w.remote.count() != 1 {
					w.t.Error("unreadable objects delay the walk")
				}
				pass(time.Minute)
				w.put("new", "good")
				pass(2 * time.Second)
				w.want(history{"existing": {"good"}, "new": {"good"}})
			})
		})
	}
}

func TestWaitCoversTheVersionThatAnOldOneHides(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.setRules()
		w.put("k", "old")
		w.setRules(withMarkers)
		w.put("k", "new")
		w.start()
		w.wait()
		w.remote.inject(outage)
		w.setRules(bucket.ReplicationRule{Existing: true})
		pass(3 * time.Second)
		before := w.survey().Oldest
		w.remote.inject(delayFirst("new", time.Minute))
		pass(30 * time.Second)
		w.want(history{"k": {"new", "old"}})
		if s := w.survey(); !s.Watermark.IsZero() || !s.Oldest.Equal(before) {
			w.t.Errorf("while the old version hides the new one: %+v", s)
		}
		w.wait()
		w.want(history{"k": {"new", "old", "new"}})
	})
}

func TestDisablingARuleHoldsItsDeletions(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.put("k", "one")
		w.delete("k")
		w.setRules(bucket.ReplicationRule{}, bucket.ReplicationRule{Priority: 1, Deletes: true, Disabled: true})
		w.start()
		if pass(15 * time.Second); w.remote.count() != 0 || w.survey().Pending != 1 {
			w.t.Errorf("%d keys were deleted: %+v", w.remote.count(), w.survey())
		}
		w.setRules(withDeletes)
		w.wait()
		w.want(history{"k": {deleted}})
	})
}

func TestOutageLimitsTheRequestRate(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		const keys = 300 // more than one page of the index
		w.noLeader = true
		var attempts atomic.Int32
		w.remote.inject(func(ctx context.Context, x *replicate.Transfer, data string) error {
			attempts.Add(1)
			return outage(ctx, x, data)
		})
		for i := range keys {
			w.put(fmt.Sprint(i), "x")
		}
		w.start()
		pass(3 * time.Minute)
		if s := w.survey(); s.Pending != keys || s.Bytes != keys || attempts.Load() > 2*180+50 { // two per second, after the first concurrent ones
			w.t.Errorf("after %d attempts: %+v", attempts.Load(), s)
		}
		w.remote.inject(nil)
		if pass(90 * time.Second); w.remote.count() != keys {
			w.t.Errorf("%d of %d objects have arrived", w.remote.count(), keys)
		}
	})
}

func TestEmptySourceDoesNotEmptyItsMirror(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Deletes: true, Existing: true}, func(w *world) {
		w.remote.history["k"] = []string{"only here"}
		w.start()
		w.delete("k")
		w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		w.wait()
		w.want(history{"k": {"only here"}})
	})
}

func TestDeletionsFollowTheCurrentRules(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.start()
		w.put("a/canceled", "one")
		w.put("b/outside", "two")
		w.wait()
		w.remote.inject(outage)
		w.delete("a/canceled")
		w.setRules(bucket.ReplicationRule{Prefix: "a/"}, bucket.ReplicationRule{Prefix: "c/", Deletes: true})
		w.delete("b/outside")
		w.remote.inject(nil)
		w.wait()
		w.want(history{"a/canceled": {"one"}, "b/outside": {"two"}})
	})
}

func TestAppendAndResyncSendTheDataAgain(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.start()
		w.remote.inject(delayFirst("one", 5*time.Second))
		w.put("k", "one")
		pass(2 * time.Second)
		_, err := w.store.Put(w.t.Context(), source, "k", strings.NewReader("+two"), object.PutOptions{Size: 4, Append: new(int64(3))})
		w.check(err)
		w.wait()
		w.want(history{"k": {"one", "one+two"}})

		w.remote.inject(delayFirst("one+two", time.Minute))
		w.tag("k", "slow")
		pass(time.Second)
		w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
		if s := w.sender.Statuses(); len(s) != 1 || !s[0].Watermark.IsZero() {
			w.t.Errorf("the watermark is still shown after a resync: %+v", s)
		}
		w.wait()
		w.want(history{"k": {"one", "one+two", "one+two"}})
	})
}

func TestExistingObjectsAreSentBeforeTheWatermarkAdvances(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.setRules()
		w.put("k", "old")
		if w.indexed() != 0 {
			w.t.Error("a bucket without rules has index rows")
		}
		w.setRules(withMarkers)
		w.put("k", "new")
		w.start()
		w.wait()
		w.want(history{"k": {"new"}})

		w.setRules(bucket.ReplicationRule{Existing: true})
		if s := w.survey(); !s.Backfilling || !s.Watermark.IsZero() {
			w.t.Errorf("before the backfill: %+v", s)
		}
		w.wait()
		w.want(history{"k": {"new", "old", "new"}}) // The old version must not hide the new one.

		w.setRules(bucket.ReplicationRule{Existing: true, Readded: "again"})
		w.wait()
		w.want(history{"k": {"new", "old", "new", "old", "new"}})
	})
}

func TestNewVersionDoesNotOvertakeExistingOnes(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.setRules()
		w.put("k", "old")
		w.setRules(bucket.ReplicationRule{Existing: true})
		w.put("k", "new")
		w.noLeader = true // The backfill does not start.
		w.start()
		pass(time.Minute)
		w.want(history{"k": {"old", "new"}})
		w.powerCut()
		w.noLeader = false
		w.start()
		w.wait()
		w.want(history{"k": {"old", "new"}})
	})
}

func TestWaitReportsNoFailureDuringABackfill(t *testing.T) {
	for _, backfill := range []string{"existing", "resync"} {
		t.Run(backfill, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.inject(func(context.Context, *replicate.Transfer, string) error { return replicate.Permanent("access denied") })
				w.put("k", "one")
				w.noLeader = true // Without a leader, a backfill stays unfinished.
				w.start()
				if _, err := w.tryWait(10 * time.Minute); !errs.Is(err, errs.Precondition) {
					w.t.Fatalf("before the backfill: got %v, want the failure", err)
				}
				if backfill == "resync" {
					w.remote.inject(nil)
					w.check(w.sender.Resync(w.t.Context(), w.bucket(), destination))
				} else {
					w.setRules(bucket.ReplicationRule{ID: "all", Existing: true})
				}
				s, err := w.tryWait(3 * time.Second)
				if err == nil || errs.Is(err, errs.Precondition) || len(s) != 1 || !s[0].Backfilling || s[0].Failed != 1 {
					w.t.Errorf("during the backfill: got %+v, %v; want one failed change and a timeout", s, err)
				}

				w.powerCut()
				w.noLeader = false
				w.start()
				if backfill == "resync" { // Only a resync clears the failure.
					w.wait()
					w.want(history{"k": {"one"}})
				} else if _, err := w.tryWait(10 * time.Minute); !errs.Is(err, errs.Precondition) {
					w.t.Errorf("after the backfill: got %v, want the failure", err)
				}
			})
		})
	}
}

func TestWatermarkAdvancesUnderContinuousWrites(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(func(ctx context.Context, _ *replicate.Transfer, _ string) error {
			retry.Sleep(ctx, 2*time.Second)
			return ctx.Err()
		})
		w.start()
		for i := range 60 {
			w.put("k", fmt.Sprint(i))
			pass(500 * time.Millisecond)
		}
		if s := w.sender.Statuses()[0]; s.Pending != 1 || time.Since(s.Watermark) < 2*time.Second || time.Since(s.Watermark) > 10*time.Second {
			w.t.Errorf("at %v: %+v", time.Now(), s)
		}
	})
}

func TestDisabledRuleHasNoWatermark(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.start()
		w.put("k", "one")
		w.wait()
		w.setRules(bucket.ReplicationRule{Disabled: true})
		w.tag("k", "missed")
		if s, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) || !s[0].Disabled || !s[0].Watermark.IsZero() {
			w.t.Errorf("%+v: %v", s, err)
		}
		w.setRules(bucket.ReplicationRule{Existing: true})
		w.wait()
		if _, tags := w.remote.of("k"); !strings.Contains(tags, "missed") {
			w.t.Errorf("the destination has the tags %s", tags)
		}
	})
}

func TestMarksOfRemovedRulesAndBucketsAreDropped(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(outage)
		w.start()
		w.put("k", "one")
		pass(2 * time.Second)
		w.setRules()
		if pass(10 * time.Second); w.indexed() != 0 {
			w.t.Errorf("%d index rows remain after the removal of the rule", w.indexed())
		}
		w.setRules(withDeletes)
		w.delete("k")
		pass(2 * time.Second)
		// The sender retries at this instant. If the deletion races with that, the key can stay in
		// the index after its mark is dropped, until the next periodic cleanup.
		synctest.Wait()
		w.check(w.store.DeleteBucket(w.t.Context(), source))
		if pass(10 * time.Second); w.indexed() != 0 {
			w.t.Errorf("%d index rows remain after the deletion of the bucket", w.indexed())
		}
	})
}

func TestBandwidthLimitHoldsForAllProcessesTogether(t *testing.T) {
	const keys, size, limit = 64, 32 << 10, 16 << 10
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Bandwidth: limit}, func(w *world) {
		for i := range keys {
			w.put(fmt.Sprint(i), strings.Repeat("x", size))
		}
		w.noLeader = true
		w.start(1, 2)
		w.start(3, 4)
		pass(time.Minute)
		// Each process may start with a burst of 64 KiB.
		if sent, want := w.remote.count()*size, 60*limit; sent < want*3/4 || sent > want+128<<10 {
			w.t.Errorf("%d bytes were sent in a minute, want about %d", sent, want)
		}
	})
}

func TestLargeObjectsDelayNoSmallOnes(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.inject(func(ctx context.Context, x *replicate.Transfer, _ string) error {
			if x.Key != "small" {
				retry.Sleep(ctx, 3*time.Second)
			}
			return ctx.Err()
		})
		for i := range 40 { // more than a lane delivers concurrently
			w.put(fmt.Sprint(i), strings.Repeat("x", largeSize))
		}
		w.put("small", "x")
		w.noLeader = true
		w.start()
		if pass(time.Second); w.remote.count() != 1 {
			w.t.Errorf("%d objects have arrived, want only the small one", w.remote.count())
		}
		// Four large objects are sent at a time, without pauses.
		if pass(30 * time.Second); w.remote.count() != 41 {
			w.t.Errorf("%d of 41 objects have arrived", w.remote.count())
		}
	})
}

func TestOutcomesAreStoredAsEvents(t *testing.T) {
	const aws, minio = "arn:aws:sqs:us-east-1:111111111111:q", "arn:minio:sqs::q:webhook"
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		all := []string{"s3:Replication:*"}
		n := bucket.Notification{Rules: []bucket.NotificationRule{
			{ID: "aws", Target: aws, Events: all}, {ID: "minio", Target: minio, Events: all}}}
		w.check(w.store.SetBucketConfig(w.t.Context(), source, bucket.NotificationDocument, n.Encode()))
		w.remote.inject(func(_ context.Context, _ *replicate.Transfer, data string) error {
			if data == "bad" {
				return replicate.Permanent("access denied")
			}
			return nil
		})
		good, bad := w.put("k", "good"), w.put("k", "bad")
		w.start()
		pass(time.Minute)
		a, group := w.address("k")
		view, err := w.meta.Read(w.t.Context(), group, a, metadata.ReadOptions{BucketEpoch: w.bucket().Epoch})
		w.check(err)
		var got []string
		for _, pending := range view.State.Events {
			e, err := object.ParseEvent(pending.Note)
			w.check(err)
			r := e.Replication
			got = append(got, fmt.Sprintln(e.Name, e.Versions[0].ID, len(e.PendingRoutes()), e.Target, r.Rule, r.Destination, r.Failure))
		}
		want := []string{
			fmt.Sprintln(bucket.ReplicatedEvent, good.VersionID, 1, minio, "all", destination, ""),
			fmt.Sprintln(bucket.ReplicationFailedEvent, bad.VersionID, 2, aws, "all", destination, "access denied"),
		}
		if !slices.Equal(got, want) {
			w.t.Errorf("the record has the events %q, want %q", got, want)
		}
	})
}
