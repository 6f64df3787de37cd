package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// This file changes the drives of a standalone server; see the package comment.

var flagGrows = flag.Int("grows", 1, "how many seeds TestSimServerGrows runs")

func TestSimServerGrows(t *testing.T) {
	skipIfShort(t)
	from := cmp.Or(*flagSeed, *flagFrom)
	for i := range uint64(*flagGrows) {
		play(t, from+i, options{grows: true})
	}
}

// grow runs the scenario on a world with one drive. The process is stopped when it returns.
func (w *world) grow() {
	w.raft = true
	w.brief = true
	w.links.atLeast(8 * time.Millisecond)
	defer w.shutDown()
	if !w.create() {
		return
	}
	first := w.drives[0]
	steps := []func(){
		func() { w.addDisksWithPowerCuts(2) },
		func() { w.runPlan(erasure.Profile{Data: 2, Parity: 1}, 0, nil) },
		w.awaitReencoding,
		func() { w.addDisksWithPowerCuts(1) },
		func() { w.runPlan(erasure.Profile{}, 0, w.drives[1+w.rng.IntN(3)]) },
		func() { w.runPlan(erasure.Profile{}, first.num, nil) },
		func() {
			w.shutDown()
			w.drives = w.drives[1:]
			w.boot()
		},
		w.readWithoutEachDrive,
	}
	for _, step := range steps {
		if !w.failed() {
			step()
		}
	}
}

// startClients runs client operations until stop is called.
func (w *world) startClients() (stop func()) {
	var clients sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	for i := range 3 {
		c := &client{w: w, num: i, rng: rand.New(rand.NewPCG(w.rng.Uint64(), 5))}
		clients.Go(func() {
			for range 12 {
				if !sleepCtx(ctx, time.Duration(c.intn(int(2*time.Second)))) {
					return
				}
				c.act()
			}
		})
	}
	return func() {
		cancel()
		clients.Wait()
	}
}

// attachDisks restarts the process with n more paths, which have empty disks.
func (w *world) attachDisks(n int) (slots []*simDrive) {
	if n == 0 {
		return nil
	}
	w.shutDown()
	for range n {
		dir := fmt.Sprint("/added", len(w.drives))
		d := newDrive(dir, w.rng)
		d.retired = true
		w.fs.add(d)
		w.drives = append(w.drives, d)
		slots = append(slots, d)
	}
	if !w.boot() {
		return nil
	}
	return slots
}

// addDrive makes the disk in a slot a drive, unless it is one already.
func (w *world) addDrive(d *simDrive) {
	s := w.cur
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	isOpen := func() bool {
		for _, p := range s.set.Status() {
			if p.Path == d.dir && p.Open {
				d.num = p.Num
				d.retired = false
			}
		}
		return !d.retired
	}
	if isOpen() {
		return
	}
	err := insist(ctx, func() error { return s.set.Add(ctx, s.raft, []string{d.dir}) })
	if !isOpen() {
		w.failf("adding %s: %v", d.dir, err)
	}
}

// addDisksWithPowerCuts adds n drives. The first attempt for each stops at a random step, after which
// the power fails. No attempt may leave a drive in the layout that does not exist.
func (w *world) addDisksWithPowerCuts(n int) {
	for _, d := range w.attachDisks(n) {
		w.interruptAdding(d)
		w.powerCut()
		if !w.boot() {
			return
		}
		w.addDrive(d)
	}
	if listed := w.cur.control.Layout().Drives(); !w.failed() && len(listed) != len(w.drives) {
		w.failf("the layout has %d drives, want %d", len(listed), len(w.drives))
	}
}

// interruptAdding starts to add a drive, whose disk fails after a random number of modifications.
func (w *world) interruptAdding(d *simDrive) {
	d.DiesAfter.Store(int64(1 + w.rng.IntN(30)))
	err := w.cur.set.Add(w.cur.ctx, w.cur.raft, []string{d.dir})
	w.tracef("adding %s: %v", d.dir, err)
	if err != nil && len(w.cur.control.Layout().Drives()) > len(w.live()) {
		w.count("interrupted after the drive got its number")
	}
	d.DiesAfter.Store(0)
}

// applyPlan starts a plan that uses all drives except leaving. The profile and the drive may be zero.
// It reports whether the plan has started.
func (w *world) applyPlan(wider erasure.Profile, leaving uint16) bool {
	s := w.cur
	layout := s.control.Layout()
	goal := placement.Goal{Profile: wider}
	for _, d := range layout.Drives() {
		goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: d, Leaving: d.Num == leaving})
	}
	plan, err := placement.NewPlan(layout, goal)
	if err == nil {
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		err = insist(ctx, func() error {
			_, err := s.raft.ApplyPlan(ctx, plan.Layout, plan.Moves, plan.Leaving, plan.Profiles)
			return err
		})
	}
	if err != nil {
		w.failf("the plan for profile %v without drive %d does not start: %v", wider, leaving, err)
		return false
	}
	w.tracef("plan of %d moves, leaving %v, %d partitions become wider", len(plan.Moves), plan.Leaving, plan.Widened)
	s.engine.Healer.Trigger()
	return true
}

// pauseRandomly waits for between a millisecond and ten seconds, with a heal limit that makes the jobs
// last that long.
func (w *world) pauseRandomly() {
	w.cur.engine.Healer.Configure(health.Settings{Rate: slowHealRate})
	sleep(time.Duration(math.Pow(10_000, w.rng.Float64()) * float64(time.Millisecond)))
}

// runPlan applies a plan, cuts the power several times while clients work, and waits for the plan to
// finish. If failing is not nil, its disk fails after the power cuts, and is replaced.
func (w *world) runPlan(wider erasure.Profile, leaving uint16, failing *simDrive) {
	isOpen := func() bool {
		_, open := w.cur.raft.State().Plan()
		return open
	}
	stopClients := w.startClients()
	defer stopClients()
	sleep(5 * time.Second)
	if !w.applyPlan(wider, leaving) {
		return
	}
	for range 1 + w.rng.IntN(3) {
		w.pauseRandomly()
		if isOpen() {
			w.count("power cut during a plan")
		}
		w.powerCut()
		if !w.boot() {
			return
		}
	}
	if failing != nil {
		if isOpen() {
			w.count("drive failed during a plan")
		}
		if l := (&liveness{world: w}); !l.replaceDisk(failing) {
			w.failf("the replacement of drive %d does not start", failing.num)
			return
		}
	}
	w.awaitWithin(jobPatience, "the plan to finish", func() bool { return !isOpen() && len(w.cur.control.Replacements()) == 0 })
}

// awaitWithin is like await, but gives up early, because idle hours are expensive with Raft.
func (w *world) awaitWithin(limit time.Duration, what string, done func() bool) {
	for deadline := time.Now().Add(limit); !done(); sleep(5 * time.Second) {
		if time.Now().After(deadline) {
			w.failf("waited %v for %s: %+v", limit, what, w.cur.engine.Healer.Status())
			return
		}
	}
}

// awaitReencoding waits until all objects have the parity of the layout.
func (w *world) awaitReencoding() {
	w.endUploads() // An interrupted completion would keep the old profile.
	w.pauseRandomly()
	w.powerCut()
	if w.boot() {
		w.awaitWithin(jobPatience, "the re-encoding", func() bool { return w.cur.engine.Healer.Recoded() && w.quiet() })
	}
}

func (w *world) readWithoutEachDrive() {
	w.awaitWithin(jobPatience, "empty work lists", w.quiet)
	c := &client{w: w, num: 100, rng: rand.New(rand.NewPCG(w.seed, 6))}
	keys := append(slices.Clone(plainKeys), counterKey)
	w.inspect(keys, true)
	w.checkCounter(c)
	for _, d := range w.drives {
		w.shutDown()
		d.Gone.Store(true)
		if !w.boot() {
			return
		}
		w.readAll(c, keys)
		w.checkVersions(c)
		d.Gone.Store(false)
	}
}
