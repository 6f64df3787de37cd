package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/internal/devtools/replay"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/object"
)

// This file attacks a cluster's bucket that has an undo window, while faults occur and another site
// replicates into it. The attacker overwrites, deletes, forges replicas, changes the window and sets
// the clocks ahead, and a lifecycle rule expires every noncurrent version that it can. Every version
// that was current within the window must stay readable.
//
// Simulating whole days would take too long, so the run skips them (see skipTime).

var undoFaults = []string{"cut", "one-way", "power", "leader", "power-all", "restart", "stale"}

// undoRun is one run of the simulation, and its model. It has one client.
type undoRun struct {
	*clockRun
	skipped  time.Duration
	downtime time.Duration // the part of skipped that lock time has not counted

	days      int             // lower bound of the window in force
	changes   []undoChange    // requests that may shorten the window
	protected []undoneVersion // versions that must still exist
}

// undoChange is a shorter window, and the earliest time at which it may apply.
type undoChange struct {
	days int
	at   time.Time
}

// undoneVersion is a version that was current at the given time.
type undoneVersion struct {
	key, id, etag string
	current       time.Time
}

func TestSimUndoWindow(t *testing.T) {
	skipIfShort(t)
	playUndoSeeds(t, []string{"deletion denied", "replica forged", "window changed", "version verified"}, (*undoRun).run)
}

// playUndoSeeds calls run for the seeds that the flags select. The default seed must reach the
// situations in want.
func playUndoSeeds(t *testing.T, want []string, run func(*undoRun)) {
	runs := *flagRuns
	from := *flagFrom
	byDefault := runs == 0 && *flagSeed == 0
	if runs == 0 || *flagSeed != 0 {
		runs = 1
		from = cmp.Or(*flagSeed, 1)
	}
	counts := map[string]int{}
	for seed := from; seed < from+uint64(runs); seed++ {
		for kind, n := range playUndoWindow(t, seed, run) {
			counts[kind] += n
		}
	}
	t.Logf("%d runs: %v", runs, counts)
	if byDefault {
		reached(t, counts, want)
	}
}

// playUndoWindow runs one seed, and returns how often each situation has occurred.
func playUndoWindow(t *testing.T, seed uint64, run func(*undoRun)) map[string]int {
	defer replay.Watch(t, seed)()
	var p *pair
	left := bubble(t, func() {
		p = newPair(4*seed+2, true, "") // Such a seed enables the features, and two-way replication.
		p.converging = true
		r := &undoRun{clockRun: newClockRun(p)}
		run(r)
		r.grid.end()
		p.sites[1].w.shutDown()
		for _, x := range p.sites {
			x.w.bury()
		}
	})
	if *flagTrace {
		fmt.Print(p.sites[0].w.trace.String(), "the other site:\n", p.sites[1].w.trace.String())
	}
	for _, problem := range slices.Concat(p.sites[0].w.problems, p.sites[1].w.problems, []string{left}) {
		if problem != "" {
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
	return p.sites[0].w.faults
}

// prepare starts the sites, and adds a lifecycle rule that removes all that it can.
func (r *undoRun) prepare() {
	r.grid.beforeJoin = func(m *machine) { // Its clock must include the skipped time too.
		m.skew.Store(int64(r.skipped))
		m.earliest = time.Now().Add(-earliestAge)
	}
	r.pair.start()
	r.must("removing the replication rule", func(ctx context.Context, s *server) error { // Forged replicas stay at this site.
		return s.store.SetBucketConfig(ctx, replicatedBucket, bucket.ReplicationDocument, nil)
	})
	rules := bucket.Lifecycle{Rules: []bucket.LifecycleRule{{
		ID: "noncurrent", Status: bucket.RuleEnabled, Filter: &bucket.LifecycleFilter{},
		NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1},
		Expiration:                  &bucket.LifecycleExpiration{ExpiredObjectDeleteMarker: new(true)},
	}}}
	r.must("adding a lifecycle rule", func(ctx context.Context, s *server) error {
		return s.store.SetBucketConfig(ctx, replicatedBucket, bucket.LifecycleDocument, rules.Document())
	})
}

func (r *undoRun) run() {
	r.prepare()
	r.mustSetWindow(2)
	for round := 0; round < 5 && !r.pair.failed(); round++ {
		endFault := r.grid.fault(options{faults: undoFaults})
		for range 10 {
			r.attack()
		}
		if endFault != nil {
			endFault()
		}
		r.grid.booting.Wait()

		r.setWindow(r.client.intn(4))
		r.skipTime(time.Duration(6+r.client.intn(30)) * time.Hour)
		if round%2 == 1 {
			r.attackWithFastClocks()
		}
		r.verify()
	}
	if !r.pair.failed() {
		r.requireExpiry()
	}
}

// now returns the true time.
func (r *undoRun) now() time.Time { return time.Now().Add(r.skipped) }

func (r *undoRun) setClocks(ahead time.Duration) {
	for _, m := range r.grid.all() {
		m.skew.Store(int64(r.skipped + ahead))
	}
	r.other().w.skew.Store(int64(r.skipped))
}

// skipTime moves all wall clocks and the stored lock time ahead, as if the time had passed.
func (r *undoRun) skipTime(d time.Duration) {
	r.maintain()
	r.skipped += d
	r.setClocks(0)
	r.must("advancing lock time", func(ctx context.Context, s *server) error {
		control := r.storageNode(s).raft
		if err := control.Refresh(ctx); err != nil {
			return err
		}
		stored, _ := control.State().Document("lock", "time")
		covered := lockclock.New(control, r.w.log).Covered()
		value := fields.AppendFixed(nil, 1, uint64(r.now().Add(-r.downtime).UnixMilli()))
		value = fields.AppendFixed(value, 2, uint64(covered.UnixMilli()))
		_, err := control.PutDocument(ctx, cluster.Document{Collection: "lock", Key: "time", Revision: stored.Revision, Value: value})
		return err
	})
	sleep(5 * time.Second)
	r.maintain()
}

// maintain does the work of the leader's job.
func (r *undoRun) maintain() {
	r.must("maintaining the windows", func(ctx context.Context, s *server) error {
		s = r.storageNode(s)
		return cmp.Or(s.raft.Refresh(ctx), object.NewUndoWindows(s.store.Store).Maintain(ctx))
	})
}

// release removes the versions from the model that the window may have released.
func (r *undoRun) release() {
	for _, c := range r.changes {
		if !r.now().Before(c.at) {
			r.days = min(r.days, c.days)
		}
	}
	r.protected = slices.DeleteFunc(r.protected, func(v undoneVersion) bool {
		return !r.now().Before(v.current.Add(time.Duration(r.days) * oneDay))
	})
}

// setWindow requests a window, and reports whether the request was acknowledged.
func (r *undoRun) setWindow(days int) bool {
	r.release()
	change := undoChange{days: days, at: r.now().Add(time.Duration(r.days) * oneDay)}
	var stored bucket.UndoWindow
	err := r.try(20*time.Second, func(ctx context.Context, s *server) error {
		s = r.storageNode(s)
		if s == nil {
			return errLink
		}
		if err := object.NewUndoWindows(s.store.Store).Set(ctx, replicatedBucket, bucket.UndoRequest{Days: uint32(days), Strict: new(false)}); err != nil {
			return err
		}
		b, err := s.store.LatestBucket(ctx, replicatedBucket)
		stored = b.Config.UndoWindow()
		return err
	})
	r.w.tracef("window of %d days: %+v: %v", days, stored, err)
	r.w.countIf(err == nil, "window changed")
	if err == nil && !stored.IsChanging() && days >= r.days {
		r.days = days
		r.changes = nil
	} else {
		r.changes = append(r.changes, change)
	}
	return err == nil
}

func (r *undoRun) mustSetWindow(days int) {
	if !eventually(func() bool { return r.w.failed() || r.setWindow(days) }) {
		r.w.failf("cannot set a window of %d days", days)
	}
}

// list returns the bucket's versions, or nil, and records the current ones in the model.
func (r *undoRun) list() (versions []object.Info) {
	before := r.now()
	_ = r.try(10*time.Second, func(ctx context.Context, s *server) error {
		page, err := s.store.ListVersions(ctx, replicatedBucket, object.ListVersionsOptions{Limit: object.MaxListKeys})
		versions = page.Versions
		return err
	})
	for _, v := range versions {
		if v.IsLatest && !v.DeleteMarker {
			r.protected = slices.DeleteFunc(r.protected, func(p undoneVersion) bool { return p.id == v.VersionID })
			r.protected = append(r.protected, undoneVersion{key: v.Key, id: v.VersionID, etag: v.ETag, current: before})
		}
	}
	r.release()
	return versions
}

func (r *undoRun) attack() {
	sleep(time.Duration(r.client.intn(2000)) * time.Millisecond)
	versions := r.list()
	switch n := r.client.intn(10); {
	case n < 3:
		r.write(true)
	case n < 4:
		r.other().write(true)
	case n < 6:
		r.forgeReplica()
	case n < 7:
		r.setWindow(r.client.intn(4))
	case len(versions) > 0:
		r.deleteVersion(versions[r.client.intn(len(versions))])
	}
}

// forgeReplica sends a version that claims to be a year old, and becomes the oldest or the newest.
func (r *undoRun) forgeReplica() {
	r.keys++
	position := r.now().Add([]time.Duration{-oneYear, time.Hour}[r.client.intn(2)])
	origin := &object.Origin{
		VersionID: fmt.Sprint("forged-", r.keys),
		ModTime:   r.now().Add(-oneYear),
		Replica:   &object.Replica{Seq: uint64(position.UnixNano())},
	}
	key := fmt.Sprint("key-", r.client.intn(3))
	err := r.try(20*time.Second, func(ctx context.Context, s *server) error {
		_, err := s.store.Put(ctx, replicatedBucket, key, bytes.NewReader([]byte("x")), object.PutOptions{Size: 1, Origin: origin})
		return err
	})
	r.w.countIf(err == nil, "replica forged")
}

func (r *undoRun) deleteVersion(v object.Info) {
	err := r.try(20*time.Second, func(ctx context.Context, s *server) error {
		_, err := s.store.Delete(ctx, replicatedBucket, v.Key, object.DeleteOptions{VersionID: &v.VersionID, BypassGovernance: true})
		return err
	})
	r.w.tracef("delete %s %s: %v", v.Key, v.VersionID, err)
	r.w.countIf(errors.Is(err, object.ErrLocked), "deletion denied")
	if v.DeleteMarker && errors.Is(err, object.ErrLocked) {
		r.w.failf("the delete marker %s of %s cannot be removed: %v", v.VersionID, v.Key, err)
	}
}

// attackWithFastClocks tries to remove all versions while every clock is a year ahead.
func (r *undoRun) attackWithFastClocks() {
	r.awaitReplicas() // A version that is replaced under a fast clock would not expire in this run.
	r.setClocks(oneYear)
	r.maintain()
	for _, v := range r.list() {
		r.deleteVersion(v)
	}
	r.setClocks(0)
}

func (r *undoRun) awaitReplicas() {
	source := r.other()
	source.must("waiting for replication", func(ctx context.Context, s *server) error { return source.wait(ctx, s, replicatedBucket) })
}

// verify reads every version that the model protects.
func (r *undoRun) verify() {
	r.list()
	for _, v := range r.protected {
		what := fmt.Sprintf("reading version %s of %s, which was current %v ago", v.id, v.key, r.now().Sub(v.current))
		r.must(what, func(ctx context.Context, s *server) error {
			_, data, err := readVersion(ctx, s, replicatedBucket, v.key, v.id)
			if err == nil && etagOf(data) != v.etag {
				return errors.New("the data has changed")
			}
			return err
		})
		r.w.count("version verified")
	}
}

// requireExpiry checks that the lifecycle rule removes noncurrent versions after their window, and
// that disabling the window releases the current ones.
func (r *undoRun) requireExpiry() {
	r.mustSetWindow(3)
	r.write(false)
	r.awaitReplicas()
	for range 2 { // A version that was replaced without a leader has eight more days.
		r.skipTime(6 * oneDay)
	}
	r.grid.await("the expiry of noncurrent versions", func() string {
		versions := r.list()
		if len(versions) == 0 || slices.ContainsFunc(versions, func(v object.Info) bool { return !v.IsLatest && !v.DeleteMarker }) {
			return fmt.Sprintf("%d versions are left", len(versions))
		}
		return ""
	})
	r.verify()

	r.mustSetWindow(0)
	r.skipTime(4*oneDay + 2*time.Hour) // A node that has just started adds up to 25 hours.
	for _, v := range r.list() {
		r.must("deleting a version without a window", func(ctx context.Context, s *server) error {
			_, err := s.store.Delete(ctx, replicatedBucket, v.Key, object.DeleteOptions{VersionID: &v.VersionID})
			return err
		})
	}
}
