package replicate_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/upkeep/health"
)

const day = 24 * time.Hour

// watched is a world whose sender verifies its copies. Its wall clock can jump, because a day of polling
// would take too long even in virtual time.
type watched struct {
	*world
	replicate.MemoryRecords
	window   string
	volatile bool // a start discards the records, as it does before an upgrade is finalized
	ahead    atomic.Int64

	probes, lookups, listings, saves atomic.Int64

	mu           sync.Mutex // guards the fields below
	probeError   error
	lookupError  error
	duringLookup func()
}

func inWatchedWorld(t *testing.T, rule bucket.ReplicationRule, f func(*watched)) {
	inWorld(t, object.Unversioned, rule, func(w *world) { f(&watched{world: w}) })
}

func (w *watched) start() {
	if w.volatile {
		w.MemoryRecords = replicate.MemoryRecords{}
	}
	env := w.runner().Env
	env.Now = func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }
	env.Configure(health.Settings{Window: w.window})
	s := replicate.New(env, w.store.Store, w, func() bool { return true })
	s.EnableVerification(w, w)
	w.sender = s
	w.running.Go(func() { s.Run(w.ctx) })
}

// skip advances the wall clock, and lets the sender notice.
func (w *watched) skip(d time.Duration) {
	w.ahead.Add(int64(d))
	pass(20 * time.Second)
}

func (w *watched) set(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *watched) rule() *bucket.ReplicationRule {
	return w.bucket().Config.Replication().EnabledRule(destination)
}

func (w *watched) evidence() replicate.Evidence { return w.sender.EvidenceOf(w.bucket(), w.rule()) }

func (w *watched) wantMisses(keys ...string) {
	w.t.Helper()
	var got []string
	for _, m := range w.evidence().Misses {
		got = append(got, m.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, keys) {
		w.t.Errorf("the misses are %q, want %q", got, keys)
	}
}

func (w *watched) lose(key string) { w.remote.change(func() { delete(w.remote.history, key) }) }

func (w *watched) IsDurable() bool { return !w.volatile }

func (w *watched) Update(ctx context.Context, key string, change func(*replicate.Verification)) error {
	w.saves.Add(1)
	return w.MemoryRecords.Update(ctx, key, change)
}

func (w *watched) Open(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (replicate.Destination, error) {
	return w.remote.Open(ctx, b, rule)
}

func (w *watched) Identify(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (replicate.Identity, error) {
	w.probes.Add(1)
	var err error
	w.set(func() { err = w.probeError })
	if errors.Is(err, context.DeadlineExceeded) {
		<-ctx.Done()
	}
	if err != nil {
		return replicate.Identity{}, err
	}
	return w.remote.Identify(ctx, b, rule)
}

func (w *watched) faultOf(key string) replicate.Fault {
	switch writes, _ := w.remote.of(key); {
	case len(writes) == 0:
		return replicate.Fault{Problem: "absent", NotFound: true}
	case writes[len(writes)-1] == "stale":
		return replicate.Fault{Problem: "different"}
	}
	return replicate.Fault{}
}

func (w *watched) InspectCopy(_ context.Context, _ object.Bucket, _ *bucket.ReplicationRule, c *replicate.Copy) (replicate.Fault, error) {
	w.lookups.Add(1)
	fault := w.faultOf(c.Version.Key)
	var err error
	var during func()
	w.set(func() {
		err = w.lookupError
		during = w.duringLookup
		w.duringLookup = nil
	})
	if during != nil {
		during()
	}
	return fault, err
}

func (w *watched) ListSuspects(ctx context.Context, b object.Bucket, _ *bucket.ReplicationRule, after string,
	expect func(context.Context, *object.Info) (*replicate.Copy, error),
) (suspects []string, next string, err error) {
	w.listings.Add(1)
	page, err := w.store.Store.List(ctx, b, object.ListOptions{After: after, Limit: 10, Attributes: true})
	for i := range page.Objects {
		if c, _ := expect(ctx, &page.Objects[i]); c != nil && w.faultOf(c.Version.Key).Problem != "" {
			suspects = append(suspects, c.Version.Key)
		}
	}
	if page.Truncated {
		next = page.Next
	}
	return suspects, next, err
}

func TestSilentDestinationIsOverdueAfter36HoursDespiteARestart(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.start()
		pass(10 * time.Second)
		answered := w.evidence().Answered
		w.set(func() { w.probeError = context.DeadlineExceeded })
		pass(110 * time.Second)
		if e := w.evidence(); e.Failure == "" || e.SupportsCurrent() || e.Overdue || answered.IsZero() || !e.Answered.Equal(answered) {
			w.t.Errorf("after two minutes: %+v, want a failure and the last answer %v", e, answered)
		}
		w.skip(35 * time.Hour)
		pass(time.Minute)

		w.powerCut()
		w.start()
		if e := w.evidence(); e.SupportsCurrent() {
			w.t.Errorf("before the first probe: %+v", e)
		}
		pass(30 * time.Second)
		if e := w.evidence(); e.Overdue || !e.Answered.Equal(answered) {
			w.t.Errorf("after 35 hours and a restart: %+v, want the last answer %v", e, answered)
		}
		w.skip(time.Hour)
		if !w.evidence().Overdue {
			w.t.Errorf("after 36 hours: %+v", w.evidence())
		}

		w.set(func() { w.probeError = nil })
		pass(80 * time.Second)
		w.powerCut()
		w.set(func() { w.probeError = errors.New("connection refused") })
		w.start()
		pass(20 * time.Second)
		if w.evidence().Overdue {
			w.t.Errorf("a new outage continues the one that has ended: %+v", w.evidence())
		}
	})
}

func TestRejectedCredentialsAreOverdueAfterFiveMinutes(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.probeError = replicate.ErrRejected
		w.start()
		if _, err := w.tryWait(10 * time.Second); !errs.Is(err, errs.Unavailable) {
			w.t.Errorf("the wait returns %v, want an unavailable destination", err)
		}
		w.skip(4 * time.Minute)
		if w.evidence().Overdue {
			w.t.Errorf("before five minutes: %+v", w.evidence())
		}
		w.skip(time.Minute)
		if !w.evidence().Overdue {
			w.t.Errorf("after five minutes: %+v", w.evidence())
		}
	})
}

func TestIdleSourceSendsFewRequestsAndLetsItsDrivesSleep(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.window = "22:00-04:00" // Virtual time starts at midnight.
		w.start()
		for i := range 25 {
			w.put(fmt.Sprint("key-", i), "x")
		}
		w.wait()
		counters := []*atomic.Int64{&w.probes, &w.lookups, &w.listings, &w.saves}
		measure := func(f func()) (counts []int64, driveOperations int64) {
			for _, c := range append(counters, &w.fileOperations) {
				c.Store(0)
			}
			f()
			for _, c := range counters {
				counts = append(counts, c.Load())
			}
			return counts, w.fileOperations.Load()
		}

		w.skip(12*time.Hour + day)
		pass(2 * time.Minute) // for the cleanup after the writes
		got, operations := measure(func() { pass(6 * time.Minute) })
		if got[0] < 5 || got[0] > 6 || got[1]+got[2]+got[3] != 0 || operations != 0 {
			w.t.Errorf("in six minutes outside the window: %v probes, lookups, listings and saves, and %d operations on drives", got, operations)
		}
		got, _ = measure(func() {
			for range 5 {
				w.skip(time.Hour + 90*time.Minute)
			}
		})
		if e := w.evidence(); got[1] != 16 || got[2] != 3 || e.Compared.IsZero() {
			w.t.Errorf("in the first window: %v and %+v, want one sample and one comparison", got, e)
		}
		got, _ = measure(func() {
			for range 6 {
				w.skip(8 * time.Hour)
			}
		})
		if got[1] != 2*16 || got[2] != 0 || got[3] != 2 {
			w.t.Errorf("in two days: %v, want two samples and no comparison", got)
		}
		if got, _ = measure(func() { w.skip(29 * day) }); got[2] != 3 {
			w.t.Errorf("after a month: %v, want a comparison", got)
		}
	})
}

func TestMissFailsTheWaitButNeitherStopsNorRepeatsDeliveries(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{Prefix: "other/"}, func(w *watched) {
		w.put("before the rule", "x")
		w.setRules(bucket.ReplicationRule{})
		w.start()
		w.put("lost", "x")
		w.wait()
		w.lose("lost")
		w.put("later", "y")
		if _, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "resync") {
			w.t.Errorf("got %v, want a request for a resync", err)
		}
		w.wantMisses("lost")
		w.put("last", "z")
		w.skip(2 * day)
		w.want(history{"later": {"y"}, "last": {"z"}})

		w.check(w.sender.DeclareExpiry(w.ctx, w.bucket(), w.rule(), new(3)))
		w.wantMisses("lost")
		w.check(w.sender.DeclareExpiry(w.ctx, w.bucket(), w.rule(), new(2)))
		w.wantMisses()
		w.wait()
		w.check(w.sender.DeclareExpiry(w.ctx, w.bucket(), w.rule(), nil))
		w.skip(day)
		w.wantMisses("lost")

		w.check(w.sender.Resync(w.ctx, w.bucket(), destination))
		w.wantMisses()
		w.wait()
		if w.evidence().Verified.IsZero() {
			w.t.Errorf("after the resync: %+v", w.evidence())
		}
	})
}

func TestOnlyAConfirmedAbsenceOfAnUnchangedVersionIsAMiss(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.start()
		w.put("k", "x")
		w.wait()
		for _, during := range []func(){
			func() { w.remote.change(func() { w.remote.history["k"] = []string{"x"} }) },
			func() { w.delete("k") },
		} {
			w.lose("k")
			w.set(func() { w.duringLookup = during })
			w.wait()
		}

		w.put("k", "y")
		w.wait()
		w.lose("k")
		w.set(func() { w.lookupError = errs.E("test", errs.Unavailable, "InternalError") })
		if _, err := w.tryWait(5 * time.Second); err == nil || errs.Is(err, errs.Precondition) {
			w.t.Errorf("with a failing lookup, the wait returns %v", err)
		}
		w.set(func() { w.lookupError = errs.E("test", errs.Precondition, "allow s3:GetObject") })
		w.wait()
		if w.evidence().NotVerified != "allow s3:GetObject" {
			w.t.Errorf("without the permission: %+v", w.evidence())
		}
		w.wantMisses()
	})
}

func TestComparisonFindsOutdatedCopiesAndStopsAtItsLimit(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.start()
		for i := range 30 {
			w.put(fmt.Sprintf("%02d", i), "x")
		}
		w.wait()
		w.remote.change(func() { w.remote.history["29"] = []string{"stale"} })
		w.wait()
		w.check(w.sender.RequestComparison(w.ctx, w.bucket(), w.rule()))
		pass(30 * time.Second)
		w.wantMisses("29")
		w.put("29", "y")
		w.wait()
		w.wantMisses()

		w.remote.change(func() { clear(w.remote.history) })
		w.check(w.sender.RequestComparison(w.ctx, w.bucket(), w.rule()))
		pass(time.Minute)
		if e := w.evidence(); len(e.Misses) != replicate.MaxMisses || e.Requested || !e.Compared.IsZero() {
			w.t.Errorf("with all copies lost: %+v", e)
		}
		w.setRules()
		pass(20 * time.Second)
		if len(w.Keys()) != 0 {
			w.t.Errorf("the records %q outlast their rule", w.Keys())
		}
	})
}

func TestDestinationThatIsOfflineInTheWindowIsSampledWeekly(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.window = "12:00-13:00" // Virtual time starts at midnight, and skips the window.
		w.start()
		w.put("k", "x")
		w.wait()
		w.lookups.Store(0)
		w.skip(6 * day)
		if w.lookups.Load() != 0 || w.evidence().NotVerified != "" {
			w.t.Errorf("after six days: %d lookups and %+v", w.lookups.Load(), w.evidence())
		}
		w.skip(2 * day)
		if e := w.evidence(); w.lookups.Load() != 1 || w.listings.Load() != 0 || !strings.Contains(e.NotVerified, "maintenance window") {
			w.t.Errorf("after eight days: %d lookups, %d listings and %+v", w.lookups.Load(), w.listings.Load(), e)
		}
		w.check(w.sender.RequestComparison(w.ctx, w.bucket(), w.rule()))
		pass(20 * time.Second)
		if w.evidence().NotVerified != "" {
			w.t.Errorf("after a requested comparison: %+v", w.evidence())
		}

		w.lose("k")
		w.skip(7 * day)
		w.wantMisses("k")
	})
}

func TestRestartThatDiscardsTheResultsIsNotCurrentBeforeASample(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.volatile = true
		w.window = "12:00-13:00" // Virtual time starts at midnight.
		restart := func() {
			w.powerCut()
			w.lookups.Store(0)
			w.start()
			w.sender.Probe(w.ctx, w.bucket())
			if e := w.evidence(); !e.Known || e.SupportsCurrent() || e.SuggestsLoss() {
				w.t.Errorf("before a sample: %+v", e)
			}
			pass(3 * time.Minute)
		}
		w.start()
		w.put("k", "x")
		w.wait()

		restart()
		if e := w.evidence(); !e.SupportsCurrent() || w.lookups.Load() != 1 {
			w.t.Errorf("with an intact copy: %d lookups and %+v, want one sample", w.lookups.Load(), e)
		}

		w.set(func() { w.lookupError = errs.E("test", errs.Unavailable, "InternalError") })
		restart()
		if e := w.evidence(); e.SupportsCurrent() {
			w.t.Errorf("after a failed sample: %+v", e)
		}
		w.set(func() { w.lookupError = nil })
		w.skip(15 * time.Minute)
		if e := w.evidence(); !e.SupportsCurrent() {
			w.t.Errorf("15 minutes after a failed sample: %+v", e)
		}

		w.lose("k")
		restart()
		w.wantMisses("k")
	})
}

func TestBucketThatWasMissingIsNotCurrentBeforeASample(t *testing.T) {
	inWatchedWorld(t, bucket.ReplicationRule{}, func(w *watched) {
		w.start()
		w.put("k", "x")
		w.wait()
		w.set(func() {
			w.probeError = replicate.ErrNoBucket
			w.lookupError = errs.E("test", errs.Unavailable, "InternalError")
		})
		w.sender.Probe(w.ctx, w.bucket())
		w.set(func() { w.probeError = nil })
		w.sender.Probe(w.ctx, w.bucket())
		pass(20 * time.Second)
		if e := w.evidence(); e.Failure != "" || e.SupportsCurrent() || !e.SuggestsLoss() {
			w.t.Errorf("before a sample: %+v", e)
		}

		w.set(func() { w.lookupError = nil })
		w.wait()
		if e := w.evidence(); !e.SupportsCurrent() {
			w.t.Errorf("after a sample: %+v", e)
		}
	})
}
