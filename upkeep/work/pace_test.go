package work

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestPaceDecides(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	for _, tc := range []struct {
		name string
		p    pacing
		load int
		wait time.Duration
	}{
		{"idle, without a limit, nothing waits", pacing{lastGrant: at.Add(-time.Millisecond)}, 0, 0},
		{"the first one never waits for the load", pacing{}, 100, 0},
		{"under load it rests four times as long as it worked", pacing{lastGrant: at.Add(-10 * time.Millisecond)}, 1, 40 * time.Millisecond},
		{"no rest is longer than a second", pacing{lastGrant: at.Add(-time.Hour)}, 50, time.Second},
		{"waiting time counts as a pause", pacing{lastGrant: at.Add(-50 * time.Millisecond), waitingSince: at.Add(-40 * time.Millisecond), updatedAt: at.Add(-30 * time.Millisecond), restDue: 30 * time.Millisecond}, 1, 0},
		{"a started pause runs to its end",
			pacing{lastGrant: at.Add(-50 * time.Millisecond), waitingSince: at.Add(-40 * time.Millisecond),
				updatedAt: at.Add(-30 * time.Millisecond), restDue: 40 * time.Millisecond}, 1, 10 * time.Millisecond},
		{"short rests are put together", pacing{lastGrant: at.Add(-time.Millisecond), restDue: 5 * time.Millisecond}, 1, 0},
		{"due pauses are added up", pacing{lastGrant: at.Add(-time.Millisecond), restDue: 17 * time.Millisecond}, 1, 21 * time.Millisecond},
		{"an overlong pause is compensated", pacing{lastGrant: at.Add(-10 * time.Millisecond), restDue: -30 * time.Millisecond}, 1, 0},
		{"work that has rested for long rests less", pacing{lastGrant: at.Add(-20 * time.Millisecond), totalRest: restRampTime}, 1, 30 * time.Millisecond},
		{"the limit holds when idle", pacing{rate: 1 << 20, rateLimitedUntil: at.Add(3 * time.Second)}, 0, 3 * time.Second},
		{"the longer of both holds", pacing{rate: 1 << 20, rateLimitedUntil: at.Add(time.Millisecond), lastGrant: at.Add(-10 * time.Millisecond)}, 1, 40 * time.Millisecond},
	} {
		if _, wait := tc.p.decide(at, tc.load, 1<<20); wait != tc.wait {
			t.Errorf("%s: the wait is %v, want %v", tc.name, wait, tc.wait)
		}
	}
}

func TestPaceKeepsTheLimit(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	now, bytes := at, 0
	p := pacing{rate: 10 << 20}
	for now.Before(at.Add(10 * time.Second)) {
		var wait time.Duration
		if p, wait = p.decide(now, 0, 1<<20); wait == 0 {
			bytes += 1 << 20
		}
		now = now.Add(wait)
	}
	if got := float64(bytes) / (10 << 20); got < 9.5 || got > 10.5 {
		t.Errorf("10 seconds admitted %.2f seconds' worth of bytes, want about 10", got)
	}
}

// worksUnderLoad simulates background work for the duration d while client requests are running.
// Each unit of work takes piece, and each wakeup is delayed by late. It returns the fraction of the
// time spent working.
func (p *pacing) worksUnderLoad(now *time.Time, d, piece, late time.Duration) float64 {
	var worked time.Duration
	for end := now.Add(d); now.Before(end); {
		next, wait := p.decide(*now, 1, 1)
		if *p = next; wait > 0 {
			*now = now.Add(min(wait, paceTick) + late)
			continue
		}
		worked += piece
		*now = now.Add(piece)
	}
	return float64(worked) / float64(d)
}

// On a busy machine every wakeup is late. Background work must still get its share of the time,
// even if its units are much shorter than the wakeup delay.
func TestPaceKeepsItsShareDespiteLateWakeups(t *testing.T) {
	for _, piece := range []time.Duration{100 * time.Microsecond, time.Millisecond, 30 * time.Millisecond} {
		for _, late := range []time.Duration{0, 10 * time.Millisecond, 80 * time.Millisecond} {
			now := time.Unix(1_800_000_000, 0)
			if got := new(pacing).worksUnderLoad(&now, 30*time.Second, piece, late); got < 0.18 || got > 0.23 {
				t.Errorf("pieces of %v, woken %v late: the duty cycle is %.3f, want a fifth", piece, late, got)
			}
		}
	}
}

func TestPaceShareGrowsUnderBacklogButStaysBelowHalf(t *testing.T) {
	now, p := time.Unix(1_800_000_000, 0), new(pacing)
	minute := func() float64 { return p.worksUnderLoad(&now, time.Minute, 10*time.Millisecond, 0) }
	first := minute()
	last := first
	for i := range 20 {
		got := minute()
		if got < last-0.01 || got > 0.42 {
			t.Errorf("minute %d: the duty cycle is %.3f after %.3f; want no decrease, and at most two fifths", i+1, got, last)
		}
		last = got
	}
	if first > 0.23 || last < 0.38 {
		t.Errorf("the duty cycle was %.3f at first and %.3f at the end, want a fifth and two fifths", first, last)
	}
	for range 12 { // Simulate a period without client requests.
		*p, _ = p.decide(now, 0, 1)
		now = now.Add(time.Second)
	}
	if got := minute(); got > 0.24 {
		t.Errorf("after a pause in the requests, the duty cycle is %.3f, want a fifth again", got)
	}
	// The rate limit must apply no matter how long the background work has already been paused in
	// favor of requests.
	n, from := 0, now
	for *p = (pacing{totalRest: time.Hour, rate: 10}); now.Sub(from) < time.Minute; {
		next, wait := p.decide(now, 1, 1)
		if *p = next; wait == 0 {
			n++
			wait = time.Millisecond
		}
		now = now.Add(wait)
	}
	if n > 605 {
		t.Errorf("%d bytes were admitted in a minute with a limit of 10 per second", n)
	}
}

func TestPaceLeavesMostOfTheTimeToRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := 1
		var mu sync.Mutex // guards load
		p := NewPace(func() int { mu.Lock(); defer mu.Unlock(); return load }, time.Now)
		work := func(n int) time.Duration {
			begin := time.Now()
			for range n {
				if err := p.Take(context.Background(), 1); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Millisecond) // Simulate the work, in virtual time.
			}
			return time.Since(begin)
		}
		if d := work(100); d < 4*time.Second || d > 7*time.Second {
			t.Errorf("a second of work took %v under load", d)
		}
		mu.Lock()
		load = 0
		mu.Unlock()
		if d := work(100); d > 1100*time.Millisecond {
			t.Errorf("a second of work took %v when idle", d)
		}
	})
}

func TestPaceStopsWhenContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPace(nil, time.Now)
		p.setRate(1)
		if err := p.Take(t.Context(), 1000); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Take(ctx, 1); !errs.Is(err, errs.Timeout) {
			t.Errorf("got %v", err)
		}
		p.setRate(0)
		if err := p.Take(t.Context(), 1); err != nil {
			t.Error(err)
		}
	})
}

func TestPriorityDoesNotBlockOtherWorkIfTheClockStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopped := time.Now()
		p := NewPace(nil, func() time.Time { return stopped })
		ctx, cancel := context.WithTimeout(t.Context(), 2*priorityHold)
		defer cancel()
		for _, ctx := range []context.Context{WithPriority(ctx), ctx} {
			if err := p.Take(ctx, 1); err != nil {
				t.Fatal(err)
			}
		}
	})
}
