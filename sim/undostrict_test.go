package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file requires that a rewind of a bucket with a strict undo window, to any time that the window
// claims to cover, equals the recorded past. Between the recorded moments, faults occur, a client
// writes, purges the bucket and forges replicas, another site replicates, a lifecycle rule removes
// whatever it can, the window changes, and the cluster is down for weeks.

// strictRun is one run of the simulation.
type strictRun struct {
	*undoRun
	history *historyRecorder
	// checks run after each round, when no fault is active.
	checks []func()
}

func TestSimStrictUndoWindow(t *testing.T) {
	skipIfShort(t)
	want := []string{"past restored", "deleted key stayed deleted", "past no longer covered", "marker kept", "replica forged", "downtime"}
	playUndoSeeds(t, want, func(u *undoRun) {
		r := newStrictRun(u)
		r.checks = []func(){r.rewindToCoveredTimes}
		r.run()
	})
}

func newStrictRun(u *undoRun) *strictRun {
	return &strictRun{undoRun: u, history: newHistoryRecorder(u.site, u.now)}
}

func (r *strictRun) run() {
	r.prepare()
	r.mustRequest(bucket.UndoRequest{Days: 2, Strict: new(true)})
	for round := 0; round < 5 && !r.pair.failed(); round++ {
		endFault := r.grid.fault(options{faults: undoFaults})
		for range 6 {
			r.change()
		}
		if endFault != nil {
			endFault()
		}
		r.grid.booting.Wait()

		for range 3 {
			r.awaitReplicas()
			r.history.record()
			r.change()
			r.change()
		}
		r.purge()
		r.passTime(round == 1)
		r.changeWindow()
		r.awaitReplicas()
		for _, check := range r.checks {
			check()
		}
	}
	if !r.pair.failed() {
		r.requireExpiryAfterDowntime()
	}
}

// passTime skips up to a day and a half, and lets the lifecycle rule run.
func (r *strictRun) passTime(withDowntime bool) {
	r.skipTime(time.Duration(6+r.client.intn(30)) * time.Hour)
	if withDowntime {
		r.skipDowntime(20 * oneDay)
	}
	sleep(lifecycleDay)
}

// skipDowntime moves only the wall clocks ahead, as if the whole cluster had been stopped.
func (r *strictRun) skipDowntime(d time.Duration) {
	r.skipped += d
	r.downtime += d
	r.setClocks(0)
	r.w.count("downtime")
}

func (r *strictRun) change() {
	sleep(time.Duration(r.client.intn(2000)) * time.Millisecond)
	key := fmt.Sprint("key-", r.client.intn(3))
	switch n := r.client.intn(12); {
	case n < 3:
		r.put(key, nil)
	case n < 6:
		r.addMarker(key, nil)
	case n < 7:
		r.other().write(true)
	case n < 8:
		r.put(key, r.forgedOrigin())
	case n < 9:
		r.addMarker(key, r.forgedOrigin())
	default:
		r.purge()
	}
}

// forgedOrigin returns the origin of a replica with a misleading time, that becomes the oldest or the
// newest version.
func (r *strictRun) forgedOrigin() *object.Origin {
	r.keys++
	offsets := []time.Duration{-oneYear, 50 * time.Minute}
	return &object.Origin{
		VersionID: fmt.Sprint("forged-", r.keys),
		ModTime:   r.now().Add(offsets[r.client.intn(2)]),
		Replica:   &object.Replica{Seq: uint64(r.now().Add(offsets[r.client.intn(2)]).UnixNano())},
	}
}

func (r *strictRun) put(key string, origin *object.Origin) (id string) {
	r.keys++
	data := fmt.Append(nil, "data ", r.keys)
	r.addVersion(key, origin, func(ctx context.Context, s *server) error {
		info, err := s.store.Put(ctx, replicatedBucket, key, bytes.NewReader(data), object.PutOptions{Size: int64(len(data)), Origin: origin})
		id = info.VersionID
		return err
	})
	return id
}

func (r *strictRun) addMarker(key string, origin *object.Origin) {
	r.addVersion(key, origin, func(ctx context.Context, s *server) error {
		_, err := s.store.Delete(ctx, replicatedBucket, key, object.DeleteOptions{Origin: origin})
		return err
	})
}

func (r *strictRun) addVersion(key string, origin *object.Origin, write func(context.Context, *server) error) {
	err := r.try(20*time.Second, write)
	r.w.tracef("write of %s with the origin %+v: %v", key, origin, err)
	r.w.countIf(origin != nil && err == nil, "replica forged")
	r.history.wrote(key, err)
}

// purge tries to delete every version and delete marker, as `rclone purge` does.
func (r *strictRun) purge() {
	versions := r.list()
	var requests []object.DeleteRequest
	for _, v := range versions {
		options := object.DeleteOptions{VersionID: &v.VersionID, BypassGovernance: true}
		requests = append(requests, object.DeleteRequest{Key: v.Key, DeleteOptions: options})
	}
	var outcomes []object.DeleteOutcome
	err := r.try(time.Minute, func(ctx context.Context, s *server) (err error) {
		outcomes, err = s.store.DeleteMany(ctx, replicatedBucket, requests)
		return err
	})
	r.w.tracef("purge of %d versions: %v", len(versions), err)
	for i, outcome := range outcomes {
		r.w.countIf(versions[i].DeleteMarker && errors.Is(outcome.Err, object.ErrLocked), "marker kept")
		r.w.countIf(!versions[i].DeleteMarker && outcome.Err == nil, "version purged")
	}
}

// changeWindow requests another length, with or without the wait, and sometimes leaves strict mode.
func (r *strictRun) changeWindow() {
	q := bucket.UndoRequest{Days: uint32(1 + r.client.intn(4)), Immediately: r.client.intn(3) == 0}
	if r.client.intn(6) == 0 {
		q.Strict = new(false)
	}
	r.mustRequest(q)
	r.purge()

	// A longer window must not claim the past that the previous one has released.
	if q.Strict != nil && q.Immediately || r.client.intn(2) == 0 {
		r.mustRequest(bucket.UndoRequest{Days: uint32(2 + r.client.intn(3)), Strict: new(true)})
	}
}

func (r *strictRun) mustRequest(q bucket.UndoRequest) {
	r.w.tracef("requesting the window %+v", q)
	r.must("changing the window", func(ctx context.Context, s *server) error {
		return object.NewUndoWindows(r.storageNode(s).store.Store).Set(ctx, replicatedBucket, q)
	})
}

// isCovered reports whether the window claims that the history is complete at the given time.
func (r *strictRun) isCovered(at time.Time) (covered bool) {
	r.must("reading the start of the history", func(ctx context.Context, s *server) error {
		b, err := s.store.LatestBucket(ctx, replicatedBucket)
		if err != nil {
			return err
		}
		from, err := object.NewUndoWindows(s.store.Store).HistoryFrom(b)
		covered = err == nil && !at.Before(from)
		if errs.Is(err, errs.Precondition) { // The window is not strict.
			return nil
		}
		return err
	})
	return covered
}

func (r *strictRun) rewindToCoveredTimes() {
	for _, past := range r.history.states {
		if !r.isCovered(past.at) {
			r.w.count("past no longer covered")
			continue
		}
		r.rewind(past.at)
		got := r.history.read()
		if difference := past.difference(got); difference != "" && r.isCovered(past.at) {
			r.w.failf("after a rewind, %s", difference)
		}
		r.w.count("past restored")
		r.w.countIf(len(got) < 3, "deleted key stayed deleted")
	}
}

func (r *strictRun) rewind(to time.Time) {
	sleep(time.Second)
	rewind := &object.Rewind{
		To:          to,
		Started:     r.now(),
		DeleteNewer: true,
		Authorize:   func(string, *object.Info, *object.Info) error { return nil },
		Form:        func(*object.Info) ([]object.Transform, bool, error) { return nil, false, nil },
	}
	r.must("rewinding", func(ctx context.Context, s *server) error {
		b, err := s.store.LatestBucket(ctx, replicatedBucket)
		if err != nil {
			return err
		}
		page, err := rewind.Page(ctx, s.store.Store, b, "", object.MaxListKeys)
		for _, result := range page.Results {
			if result.Err != nil {
				r.history.wrote(result.Key, result.Err)
			}
			err = errors.Join(err, result.Err)
		}
		return err
	})
}

// requireExpiryAfterDowntime checks that the earlier downtime does not extend the protection of a
// version that is replaced now.
func (r *strictRun) requireExpiryAfterDowntime() {
	r.mustRequest(bucket.UndoRequest{Days: 2, Strict: new(true), Immediately: true})
	sleep(6 * time.Minute) // Every process confirms its lock time, and waits for those of the nodes.
	const key = "after-downtime"
	id := r.put(key, nil)
	if r.put(key, nil) == "" || id == "" {
		r.w.failf("cannot write %s", key)
		return
	}
	exists := func() (found bool) {
		r.purge()
		r.must("reading the replaced version", func(ctx context.Context, s *server) error {
			page, err := s.store.ListVersions(ctx, replicatedBucket, object.ListVersionsOptions{Prefix: key, Limit: object.MaxListKeys})
			found = slices.ContainsFunc(page.Versions, func(v object.Info) bool { return v.VersionID == id })
			return err
		})
		return found
	}

	r.skipTime(47 * time.Hour)
	if !exists() {
		r.w.failf("a window of 2 days has released a version after 47 hours")
	}
	r.skipTime(28 * time.Hour) // A process that has not synchronized its lock time adds up to 25 hours.
	if exists() {
		r.w.failf("a window of 2 days still protects a version after 75 hours of operation")
	}
}
