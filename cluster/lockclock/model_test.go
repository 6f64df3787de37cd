package lockclock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// world simulates several processes and their control plane. The test advances its time.
type world struct {
	now  time.Duration // true elapsed time
	docs []cluster.Document
	all  []*process
}

var begin = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// process is a simulated server. It may see document changes late, and its wall clock may be wrong.
type process struct {
	w     *world
	heard int           // number of entries in world.docs that the process has seen
	ahead time.Duration // offset of the wall clock from the true time
	leads bool
	clock *Clock // nil while the process is stopped
}

func (p *process) start() {
	p.clock = newClock(reader{p}, func() time.Time { return begin.Add(p.w.now + p.ahead) }, func() time.Duration { return p.w.now })
}

type reader struct{ *process }

func (r reader) read() cluster.Document {
	if r.heard == 0 {
		return cluster.Document{}
	}
	return r.w.docs[r.heard-1]
}

func (r reader) write(_ context.Context, d cluster.Document) (cluster.Document, error) {
	if d.Revision != uint64(len(r.w.docs)) {
		return cluster.Document{}, errs.E("write", errs.Stale, "changed meanwhile")
	}
	d.Revision++
	r.w.docs = append(r.w.docs, d)
	r.heard = len(r.w.docs)
	return d, nil
}

func (r reader) refresh(context.Context) error { r.heard = len(r.w.docs); return nil }
func (r reader) leads() bool                   { return r.process.leads }

// No process may report that a retention period has ended before its date, regardless of how wall
// clocks change after the lock was set and of which processes are running.
func TestNoLockEndsEarly(t *testing.T) {
	for range 100 {
		seed := rand.Uint64()
		if err := endsEarly(seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func endsEarly(seed uint64) error {
	r := rand.New(rand.NewPCG(seed, 1))
	ctx := context.Background()
	w := &world{}
	for range 3 {
		p := &process{w: w}
		p.start()
		w.all = append(w.all, p)
	}
	w.all[0].leads = true
	type lock struct{ until, made time.Duration }
	var locks []lock
	highest := map[*process]time.Time{}
	var latest time.Duration // time at which the last lock expires
	for step := range 300 {
		p := w.all[r.IntN(len(w.all))]
		switch n := r.IntN(12); {
		case n < 4:
			w.now += time.Duration(r.Int64N(int64(20 * time.Hour)))
		case n == 4: // Stop the process, and possibly restart it from the control plane's state.
			if p.clock = nil; r.IntN(2) == 0 {
				p.heard = r.IntN(len(w.docs) + 1)
				p.start()
			}
			delete(highest, p)
		case n == 5 && w.now < latest: // While a lock is active, a wall clock may jump to any time.
			p.ahead = time.Duration(r.Int64N(int64(2000*time.Hour))) - 1000*time.Hour
		case n == 6:
			p.heard += r.IntN(len(w.docs) - p.heard + 1)
		case n == 7:
			for _, q := range w.all {
				q.leads = q == p
			}
		case n < 10 && p.clock != nil:
			if w.now >= latest { // All clocks are correct when the first lock is set.
				for _, q := range w.all {
					q.ahead = 0
				}
			}
			until := w.now + time.Duration(r.Int64N(int64(100*time.Hour)))
			if err := p.clock.Cover(ctx, begin.Add(until)); err != nil {
				return fmt.Errorf("step %d: %w", step, err)
			}
			locks, latest = append(locks, lock{until, w.now}), max(latest, until)
		case p.clock != nil:
			p.clock.tick(ctx, writeEvery)
		}
		for i, p := range w.all {
			if p.clock == nil {
				continue
			}
			now := p.clock.Now()
			if now.Before(highest[p]) {
				return fmt.Errorf("step %d: lock time of process %d fell from %v to %v", step, i, highest[p], now)
			}
			highest[p] = now
			for _, l := range locks {
				if !begin.Add(l.until).After(now) && w.now < l.until {
					return fmt.Errorf("step %d: a lock from %v until %v ended at %v for process %d", step, l.made, l.until, w.now, i)
				}
			}
		}
	}
	return nil
}

// While the server runs, locks must expire on time, and tracking the time must take few control
// plane writes. Without locks, it must take none.
func TestLocksEndInTime(t *testing.T) {
	ctx := context.Background()
	w := &world{}
	p := &process{w: w, leads: true}
	p.start()
	pass := func(d time.Duration) {
		for range d / time.Minute {
			w.now += time.Minute
			p.clock.tick(ctx, writeEvery)
		}
	}
	pass(1000 * time.Hour)
	if len(w.docs) != 0 {
		t.Errorf("%d changes without a lock", len(w.docs))
	}
	until := w.now + 100*time.Hour
	if err := p.clock.Cover(ctx, begin.Add(until)); err != nil {
		t.Fatal(err)
	}
	pass(50 * time.Hour)
	p.clock.tick(ctx, checkInterval) // Run does this when it exits.
	w.now += 30 * time.Hour          // No process runs during this time.
	p.start()
	pass(50 * time.Hour)
	if now := p.clock.Now(); now.Before(begin.Add(until)) {
		t.Errorf("a lock until %v lasts longer than the store ran: it is %v", begin.Add(until), now)
	} else if now.Sub(begin.Add(until)) > 2*time.Minute {
		t.Errorf("downtime was counted: the lock time is %v", now)
	}
	pass(1000 * time.Hour)
	if n := len(w.docs); n < 100 || n > 130 {
		t.Errorf("%d changes for a lock of 100 hours", n)
	}
	if err := p.clock.Cover(ctx, begin.Add(w.now+time.Hour)); err != nil || p.clock.Now().Sub(begin.Add(w.now)).Abs() > time.Second {
		t.Errorf("the next lock starts at %v, want the wall clock's %v: %v", p.clock.Now(), begin.Add(w.now), err)
	}
}

// A control plane that was recovered from an older copy has no record of a lock. The lock must not
// expire early, but must expire eventually.
func TestUncoveredLockLastsAndEventuallyEnds(t *testing.T) {
	ctx := context.Background()
	w := &world{}
	p := &process{w: w}
	p.start()
	until := begin.Add(10 * time.Hour)
	w.now += time.Hour
	if !p.clock.Now().Before(until) {
		t.Fatalf("the lock expired early, at %v", p.clock.Now())
	}
	p.clock.Uncovered(until)
	p.clock.tick(ctx, writeEvery)
	if w.now += 8 * time.Hour; !p.clock.Now().Before(until) {
		t.Errorf("the lock expired early, at %v", p.clock.Now())
	}
	if w.now += time.Hour; p.clock.Now().Before(until) {
		t.Errorf("the lock has not expired at %v", p.clock.Now())
	}
}

func TestHourlySaveWaitsWhileTheDrivesAreIdle(t *testing.T) {
	for idle, want := range map[bool]int{false: 12, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			p, started := &process{w: &world{}, leads: true}, time.Now()
			clock := newClock(reader{p}, time.Now, func() time.Duration { return time.Since(started) })
			if err := clock.Cover(t.Context(), started.AddDate(1, 0, 0)); err != nil {
				t.Fatal(err)
			}
			clock.Idle = func(saved uint64) bool { return idle && saved == 1 }
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Hour+30*time.Minute)
			defer cancel()
			clock.Run(ctx)
			if saves := len(p.w.docs) - 2; saves != want { // Cover and the shutdown write once each.
				t.Errorf("with idle = %v, the clock was saved %d times in twelve hours, want %d", idle, saves, want)
			}
		})
	}
}
