package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server/engine"
	"github.com/ostraka/ostraka/upkeep/health"
)

// disaster is a run in which a server loses any number of drives, and an operator follows the
// runbooks. The checks are in disasterchecks_test.go.
type disaster struct {
	*world
	t          *testing.T
	written    map[string][]*value      // each key's acknowledged values, oldest first; a deletion has no ETag
	etagOfSize map[int64]string         // every value has a different size
	data       map[string]metadata.Data // by ETag
	stock      inventory                // the disks that exist, including those that are out of service
	doomed     []*simDrive              // the drives that must be replaced
	oldDisks   map[*simDrive]*vfs.MemFS // the disks that were removed from these slots, but are readable
	rotKnown   bool                     // the corrupt shards await repair
	verified   int
}

const disasterKeys = 24

func TestSimDisaster(t *testing.T) {
	runs, from := *flagRuns, *flagFrom
	switch {
	case *flagCluster:
		t.Skip("-cluster is given")
	case *flagSeed != 0:
		runs, from = 1, *flagSeed
	case runs == 0 && raceEnabled:
		runs = 1
	case runs == 0:
		runs = 6
	}
	verified, faults := 0, map[string]int{}
	for seed := from; seed < from+uint64(runs); seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			var x *disaster
			if left := bubble(t, func() { x = newDisaster(t, seed); x.run() }); left != "" {
				t.Error(left)
			}
			fmt.Print(x.trace.String())
			for _, p := range x.problems {
				t.Error(p)
			}
			verified += x.verified
			for kind, n := range x.faults {
				faults[kind] += n
			}
		})
	}
	t.Logf("%d runs, %d objects verified, situations: %v", runs, verified, faults)
	if runs >= 100 {
		reached(t, faults, []string{"destroyed", "swapped", "rolled back", "rotted", "returning", "crash", "safe", "unsafe",
			"control plane recovered", "loss accepted", "shards returned", "object lost", "key reverted", "corruption detected"})
	}
}

func newDisaster(t *testing.T, seed uint64) *disaster {
	rng := rand.New(rand.NewPCG(seed, 11))
	p := []erasure.Profile{{Data: 2, Parity: 1}, {Data: 2, Parity: 2}, {Data: 2, Parity: 2}, {Data: 4, Parity: 2}}[rng.IntN(4)]
	w := newWorldOf(seed, rng, p, p.N()+rng.IntN(3), *flagTrace)
	w.raft, w.cache, w.detectRollbacks = true, -1, true
	w.links.atLeast(8 * time.Millisecond) // Recovery must take time, so that a crash can interrupt it.
	return &disaster{world: w, t: t, written: map[string][]*value{}, etagOfSize: map[int64]string{},
		data: map[string]metadata.Data{}, oldDisks: map[*simDrive]*vfs.MemFS{}}
}

func (x *disaster) run() {
	defer x.bury()
	defer x.shutDown()
	for _, step := range []func(){x.strike, x.recoverControlPlane, x.replaceDrives, x.acceptLoss, x.checkLostList,
		x.checkShardsKept, x.attachOldDisks, x.checkObjects, x.rewrite} {
		if step(); x.failed() {
			return
		}
	}
}

// ok fails the run if err is not nil.
func (x *disaster) ok(action string, err error) bool {
	if err != nil {
		x.failf("%s: %v", action, err)
	}
	return err == nil
}

// retry repeats an operator's action for up to ten minutes.
func (x *disaster) retry(action string, f func(context.Context) error) {
	var err error
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end) && !x.failed(); sleep(3 * time.Second) {
		ctx, cancel := context.WithTimeout(x.cur.ctx, time.Minute)
		err = f(ctx)
		if cancel(); err == nil {
			return
		}
	}
	x.ok(action, err)
}

func (x *disaster) losses() engine.Losses {
	return engine.Losses{Engine: x.cur.engine, Control: x.cur.raft}
}

// write overwrites, creates or deletes n different keys.
func (x *disaster) write(n int) {
	for _, i := range x.rng.Perm(disasterKeys)[:n] {
		key, v := fmt.Sprint("key-", i), &value{}
		var err error
		if x.written[key] != nil && x.rng.IntN(5) == 0 {
			_, err = x.cur.store.Delete(x.cur.ctx, plainBucket, key, object.DeleteOptions{})
		} else {
			size := []int{100, inlineLimit * 3 / 4, chunkSize / 4, chunkSize * 5 / 2}[x.rng.IntN(4)] + len(x.etagOfSize)
			v = x.values.single(size, 0)
			x.etagOfSize[int64(size)] = v.etag
			_, err = x.cur.store.Put(x.cur.ctx, plainBucket, key, bytes.NewReader(v.body), object.PutOptions{Size: int64(size)})
		}
		x.ok("writing "+key, err)
		x.written[key] = append(x.written[key], v)
	}
	sleep(25 * time.Second) // The drives record each other's progress every ten seconds.
}

func (x *disaster) awaitHealthy() {
	x.cur.engine.Healer.StartCheck()
	x.retry("waiting for a healthy status", func(context.Context) error {
		if s := x.cur.engine.Healer.Status(); s.State != health.StateHealthy {
			return fmt.Errorf("%s: %q; last error: %s", s.State, s.Why, s.LastErr)
		}
		return nil
	})
}

// strike fills the store, and then damages its drives.
func (x *disaster) strike() {
	if !x.boot() {
		return
	}
	x.retry("finalizing", x.cur.raft.Finalize)
	_, err := x.cur.store.CreateBucket(x.cur.ctx, plainBucket, object.CreateBucketOptions{Owner: rootAccount})
	x.ok("creating the bucket", err)
	x.write(disasterKeys * 2 / 3)
	x.awaitHealthy()
	drives := slices.Clone(x.drives)
	x.rng.Shuffle(len(drives), func(i, j int) { drives[i], drives[j] = drives[j], drives[i] })
	// The last drive stays online, so that a rollback has a witness. The one before it misses writes.
	returning, candidates := drives[len(drives)-2], drives[:len(drives)-2]
	snapshot, earlier := candidates[0].clone(), x.takeInventory()

	x.cur.engine.Healer.Configure(health.Settings{Paused: true, ScrubPaused: true})
	if x.rng.IntN(3) > 0 {
		x.count("returning")
		returning.gone.Store(true)
		sleep(20 * time.Second)
	} else {
		candidates = drives[:len(drives)-1]
	}
	x.write(disasterKeys / 2)
	if returning.gone.Load() && x.seed%3 == 0 {
		x.count("returned before the failures")
		returning.gone.Store(false)
		sleep(20 * time.Second)
	}
	online := x.takeInventory()
	if d := drives[1+x.rng.IntN(len(drives)-1)]; !d.gone.Load() && len(shardFiles(d)) > 0 && x.rng.IntN(2) == 0 {
		x.count("rotted")
		wreck(x.t, d)
		h := online[d.num]
		h.rotted = true
		online[d.num] = h
		if x.rotKnown = x.seed%2 == 1; x.rotKnown {
			x.queueRepairs(d)
		}
	}
	x.checkSafety(earlier, online)
	x.stock = maps.Clone(earlier)
	maps.Copy(x.stock, online)

	x.doomed = candidates[:min(len(candidates), int(x.profile.Parity)+x.rng.IntN(3))]
	x.doomed[0].gone.Store(true)
	sleep(20 * time.Second)
	x.checkSafety(earlier, online)
	for _, d := range x.doomed {
		d.gone.Store(true)
	}
	sleep(20 * time.Second)
	x.checkStatus()
	x.powerCut()
	for i, d := range x.doomed {
		fate := []string{"destroyed", "swapped"}[x.rng.IntN(2)]
		switch {
		case i == 0 && x.rng.IntN(2) == 0:
			fate, x.stock[d.num], x.oldDisks[d] = "rolled back", earlier[d.num], snapshot
			d.replug(snapshot)
			d.gone.Store(false)
		case fate == "swapped":
			x.oldDisks[d] = d.cur.fs
			d.replug(newDisk(d.dir))
		default:
			delete(x.stock, d.num)
			d.replug(newDisk(d.dir))
		}
		x.count(fate)
		x.tracef("drive %d is %s", d.num, fate)
	}
	x.checkSalvage()
	if !x.boot() {
		return
	}
	if _, open := x.cur.set.Local(x.doomed[0].num); open {
		x.failf("drive %d is in service after a rollback", x.doomed[0].num)
	}
	x.checkStatus()
	if !slices.Contains(x.doomed, returning) {
		returning.gone.Store(false)
		sleep(20 * time.Second)
	}
}

// queueRepairs scrubs a drive, and queues the repair of its corrupt shards.
func (x *disaster) queueRepairs(d *simDrive) {
	x.count("corruption detected")
	drive, _ := x.cur.set.Local(d.num)
	report, err := drive.Scrub(x.cur.ctx, erasure.ShardID{}, 1000, nil)
	x.ok("scrubbing", err)
	for _, bad := range report.Bad {
		x.ok("queuing a repair", x.cur.engine.Healer.Parts.Lists.Ask(x.cur.ctx, bad.Row.Address))
	}
}

// maybeCrash sometimes cuts the power during the work that has just started.
func (x *disaster) maybeCrash() {
	for i := 0; i < 3 && !x.failed() && x.rng.IntN(3) == 0; i++ {
		sleep(time.Duration(x.rng.Int64N(int64([]time.Duration{300 * time.Millisecond, 3 * time.Second}[x.rng.IntN(2)]))))
		x.count("crash")
		x.powerCut()
		x.boot()
	}
}

func (x *disaster) recoverControlPlane() {
	x.retry("recovering the control plane", func(ctx context.Context) error {
		if x.cur.raft.HasLeader() {
			return nil
		}
		_, err := x.cur.raft.Recover(ctx)
		if err == nil {
			x.count("control plane recovered")
		}
		return err
	})
	x.maybeCrash()
}

func (x *disaster) replaceDrives() {
	for _, d := range x.doomed {
		d.replug(newDisk(d.dir))
		d.gone.Store(false)
		id := disk.NewID()
		x.retry("replacing "+d.dir, func(ctx context.Context) error {
			_, err := x.cur.control.BeginReplace(ctx, d.num, placement.Drive{ID: id}, d.dir)
			x.cur.replacer.Ask()
			return err
		})
		x.olds = append(x.olds, d.num)
		x.maybeCrash()
	}
}

func (x *disaster) acceptLoss() {
	x.checkStatus()
	x.retry("accepting the loss", func(ctx context.Context) error {
		if err := x.cur.raft.Refresh(ctx); err != nil {
			return err
		}
		loss, pending := x.cur.raft.State().PendingLoss()
		if !pending {
			return nil
		}
		_, err := x.losses().Accept(ctx, loss.Number)
		if err == nil {
			x.count("loss accepted")
		}
		return err
	})
	x.maybeCrash()
	x.retry("waiting for the rebuild", func(context.Context) error {
		if !x.here() {
			return fmt.Errorf("unfinished: %+v; status: %+v", x.cur.control.Replacements(), x.cur.engine.Healer.Status())
		}
		return nil
	})
}

func (x *disaster) attachOldDisks() {
	for _, d := range x.doomed {
		if x.oldDisks[d] == nil {
			continue
		}
		x.retry("attaching the old disk of "+d.dir, func(ctx context.Context) error {
			old, err := disk.OpenReadOnly(x.oldDisks[d], d.dir, disk.Options{})
			if err != nil {
				return err
			}
			defer old.Close()
			n, _, err := x.cur.engine.Healer.Parts.Shards.RestoreFrom(ctx, old, "", func() bool { return true })
			x.addCount("shards returned", n.Copied)
			x.tracef("attached %s: %+v, %v", d.dir, n, err)
			if err == nil && n.Failed > 0 {
				err = n.Problem
			}
			return err
		})
		x.maybeCrash()
	}
}

// rewrite checks that the whole store is writable, and that it becomes healthy without the lost objects.
func (x *disaster) rewrite() {
	x.checkReplaced()
	x.write(disasterKeys)
	for key, v := range x.latest() {
		if got, err := x.read(key); err != nil || got != v.etag {
			x.failf("%s has ETag %q (%v) after the recovery, want %q", key, got, err, v.etag)
		}
	}
	for _, loss := range x.cur.raft.State().Losses() {
		x.retry("releasing the shards", func(ctx context.Context) error {
			_, err := x.losses().Release(ctx, loss.ID)
			return err
		})
	}
	x.awaitHealthy()
}
