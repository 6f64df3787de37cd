package replicate_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// loseFirst returns a fault that leaves the first request with the given data unanswered and unapplied. If
// hang is true, the request lasts until its process stops.
func loseFirst(data string, hang bool) fault {
	var done atomic.Bool
	return func(ctx context.Context, t *replicate.Transfer, got string) error {
		switch {
		case got != data || done.Swap(true):
			return nil
		case hang:
			<-ctx.Done()
		}
		t.Unanswered = true
		return errors.New("gateway timeout")
	}
}

// arrive applies a request that was sent earlier.
func (r *remote) arrive(key, data string) {
	r.change(func() { r.history[key] = append(r.history[key], data) })
}

// retryAmbiguous has the operator replace the copies that a restarted sender has not repaired.
func (w *world) retryAmbiguous() {
	w.t.Helper()
	n, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination)
	if w.check(err); n == 0 {
		w.t.Error("no change has failed")
	}
	w.wait()
}

func TestLateRequestIsRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		versioning  object.Versioning
		late, next  string
		crash, hang bool
	}{
		"overwrite":                {object.Unversioned, "old", "new", false, false},
		"deletion":                 {object.Unversioned, "old", deleted, false, false},
		"late deletion":            {object.Unversioned, deleted, "new", false, false},
		"crash after the timeout":  {object.Unversioned, "old", "new", true, false},
		"crash during the request": {object.Unversioned, "old", deleted, true, true},
		"new version":              {object.Enabled, "old", "new", true, true},
		"delete marker":            {object.Enabled, "old", deleted, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.versioning, bucket.ReplicationRule{Deletes: true, DeleteMarkers: true}, func(w *world) {
				write := func(data string) {
					if data == deleted {
						w.delete("k")
					} else {
						w.put("k", data)
					}
				}
				w.remote.latestOnly, w.noLeader = true, true
				w.start()
				write("first")
				w.wait()
				w.remote.inject(loseFirst(c.late, c.hang))
				write(c.late)
				pass(300 * time.Millisecond)
				if write(c.next); c.crash {
					w.powerCut()
					w.start()
				}
				w.startUpkeep() // It removes tombstones.
				w.wait()
				pass(10 * time.Minute)
				if s := w.survey(); s.Pending != 0 || s.Rechecks != 1 {
					w.t.Errorf("before the late request: got %+v, want one key to recheck", s)
				}
				w.remote.arrive("k", c.late)
				if pass(2 * time.Minute); c.crash {
					w.want(history{"k": {"first", c.next, c.late}})
					w.retryAmbiguous()
				}
				w.want(history{"k": {"first", c.next, c.late, c.next}})
				if pass(8 * time.Minute); w.survey().Rechecks != 0 || w.indexed() != 0 {
					w.t.Errorf("%d index rows remain: %+v", w.indexed(), w.survey())
				}
			})
		})
	}
}

// After a failover, clients write to the destination while the source still has keys to recheck.
func TestRecheckKeepsAClientWrite(t *testing.T) {
	for name, write := range map[string]string{"overwrite": "client", "deletion": deleted} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Unversioned, withDeletes, func(w *world) {
				w.remote.inject(loseFirst("old", false))
				w.start()
				w.put("k", "old")
				w.wait()
				w.powerCut()
				w.remote.arrive("k", write)
				w.start()
				pass(2 * time.Minute)
				if s := w.survey(); s.Rechecks != 1 {
					w.t.Errorf("got %+v, want one key to recheck", s)
				}
				w.wait()
				w.want(history{"k": {"old", write}})
			})
		})
	}
}

func TestAmbiguousCopyIsReportedAndReplacedOnlyByARetry(t *testing.T) {
	for _, next := range []string{"new", deleted} {
		t.Run(next, func(t *testing.T) {
			inWorld(t, object.Unversioned, withDeletes, func(w *world) {
				w.remote.inject(loseFirst("old", false))
				w.start()
				w.put("k", "old")
				if w.wait(); next == deleted {
					w.delete("k")
				} else {
					w.put("k", next)
				}
				w.wait()
				w.remote.arrive("k", ambiguous)
				if s, err := w.tryWait(time.Minute); !errs.Is(err, errs.Precondition) || s[0].Failed != 1 {
					w.t.Fatalf("got %+v, %v, want one failed change", s, err)
				}
				pass(time.Minute)
				w.want(history{"k": {"old", next, ambiguous}})
				_, err := w.sender.RetryFailed(w.t.Context(), w.bucket(), destination)
				w.check(err)
				w.wait()
				w.want(history{"k": {"old", next, ambiguous, next}})
			})
		})
	}
}

func TestWaitRepairsALateRequest(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(loseFirst("old", false))
		w.start()
		w.put("k", "old")
		pass(300 * time.Millisecond)
		w.put("k", "new")
		pass(40 * time.Second)
		w.remote.arrive("k", "old")
		w.wait()
		w.want(history{"k": {"new", "old", "new"}})
	})
}

// The watermark does not move back for a repair, so Confirm must report the repair until it is delivered.
func TestConfirmWaitsForAPendingRepair(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(loseFirst("old", false))
		w.start()
		w.put("k", "old")
		pass(300 * time.Millisecond)
		w.put("k", "new")
		w.wait()
		before := w.survey()
		w.remote.inject(outage)
		w.remote.arrive("k", "old")
		pass(10 * time.Second)
		for name, status := range map[string]replicate.Status{"before": before, "during": w.survey()} {
			if confirmed, err := w.sender.Confirm(w.t.Context(), source, []replicate.Status{status}); confirmed || err != nil {
				w.t.Errorf("with a survey from %s the repair: got %v, %v, want false", name, confirmed, err)
			}
		}
		w.remote.inject(nil)
		w.wait()
		w.want(history{"k": {"new", "old", "new"}})
	})
}

func TestConfirmExplainsAFailedRecheck(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(loseFirst("one", false))
		w.start()
		w.put("k", "one")
		w.wait()
		w.remote.change(func() { w.remote.unreadable = errors.New("access denied") })
		_, err := w.sender.Confirm(w.t.Context(), source, []replicate.Status{w.survey()})
		if !errs.Is(err, errs.Unavailable) || !strings.Contains(errs.Public(err), "access denied") {
			w.t.Errorf("got %q, want the destination's error", errs.Public(err))
		}
	})
}

func TestAnsweredRequestsNeedNoRecheck(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(outage)
		w.start()
		w.put("k", "one")
		pass(5 * time.Second)
		w.remote.inject(nil)
		w.wait()
		if pass(time.Minute); w.survey().Rechecks != 0 || w.remote.lookups != 0 {
			w.t.Errorf("%d lookups: %+v", w.remote.lookups, w.survey())
		}
	})
}

func TestVersionThatBecomesCurrentIsSentAfterACrash(t *testing.T) {
	for name, latestOnly := range map[string]bool{"single version": true, "versioned": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Enabled, withMarkers, func(w *world) {
				w.remote.latestOnly = latestOnly
				w.start()
				w.put("overwritten", "good")
				w.put("deleted", "good")
				w.wait()
				bad := w.put("overwritten", "bad")
				marker, err := w.store.Delete(w.t.Context(), source, "deleted", object.DeleteOptions{})
				w.check(err)
				w.wait()
				w.powerCut()
				w.deleteVersion("overwritten", bad.VersionID)
				w.deleteVersion("deleted", marker.VersionID)
				w.powerCut()
				w.start()
				if w.wait(); latestOnly {
					w.want(history{"overwritten": {"good", "bad", "good"}, "deleted": {"good", deleted, "good"}})
				} else {
					w.want(history{"overwritten": {"good", "bad"}, "deleted": {"good", deleted}})
				}
			})
		})
	}
}

func TestRemovalOfAVersionNeverDeletesTheCopy(t *testing.T) {
	inWorld(t, object.Enabled, withMarkers, func(w *world) {
		w.remote.latestOnly, w.noLeader = true, true
		w.start()
		only := w.put("only", "one")
		w.delete("marker")
		w.wait()
		w.remote.inject(loseFirst("one", false)) // The key is rechecked after the removal.
		above := w.put("marker", "one")
		w.wait()
		w.deleteVersion("only", only.VersionID)
		w.deleteVersion("marker", above.VersionID)
		w.wait()
		pass(20 * time.Minute)
		w.want(history{"only": {"one"}, "marker": {deleted, "one"}})
	})
}

func TestChecksOfARemovedRuleAreDropped(t *testing.T) {
	inWorld(t, object.Unversioned, withDeletes, func(w *world) {
		w.remote.inject(loseFirst("one", false))
		w.start()
		w.startUpkeep()
		w.put("k", "one")
		w.wait()
		w.setRules()
		if pass(time.Minute); w.indexed() != 0 {
			w.t.Errorf("%d index rows remain", w.indexed())
		}
	})
}

// After a failover, a client deletes a key at the mirror. The old source has sent a deletion of that
// key without a response, so it cannot tell who has deleted the copy.
func TestRestartedSourceLeavesAMatchingChangeToTheOperator(t *testing.T) {
	for name, duringRequest := range map[string]bool{"crash after the timeout": false, "crash during the request": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, object.Unversioned, withDeletes, func(w *world) {
				w.start()
				w.put("k", "first")
				w.wait()
				w.remote.inject(loseFirst(deleted, duringRequest))
				w.delete("k")
				pass(300 * time.Millisecond)
				w.put("k", "new")
				if !duringRequest {
					w.wait()
				}
				w.powerCut()
				w.start()
				w.wait()

				w.remote.arrive("k", deleted)
				if s, err := w.tryWait(3 * time.Minute); !errs.Is(err, errs.Precondition) || s[0].Failed != 1 {
					w.t.Fatalf("got %+v, %v, want one failed change", s, err)
				}
				pass(time.Hour)
				w.want(history{"k": {"first", "new", deleted}})
				w.retryAmbiguous()
				w.want(history{"k": {"first", "new", deleted, "new"}})
			})
		})
	}
}
