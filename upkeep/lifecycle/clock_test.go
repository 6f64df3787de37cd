package lifecycle

import (
	"testing"
	"time"
)

func TestClockIsTrustedAfterStablePeriod(t *testing.T) {
	var c clockWatch
	wall, passed := time.Unix(1_800_000_000, 0), time.Duration(0)
	for i, step := range []struct {
		pass, set time.Duration
		steady    bool
	}{
		{0, 0, false}, {59 * time.Minute, 0, false}, {time.Minute, 0, true}, {24 * time.Hour, 0, true},
		// The clock is set forward and then corrected.
		{time.Minute, 24 * time.Hour, false}, {time.Minute, -24 * time.Hour, false},
		{59 * time.Minute, time.Second, false}, {time.Minute, 0, true}, {time.Hour, -time.Second, true},
		{2 * time.Hour, -time.Hour, false}, {time.Hour, 0, true},
	} {
		passed += step.pass
		wall = wall.Add(step.pass + step.set)
		if got := c.stableFor(wall, passed, time.Hour); got != step.steady {
			t.Errorf("step %d: %v", i, got)
		}
	}
}

func TestJumpOfARunningClockIsIgnored(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Unix(1_800_000_000, 0)
	var c lifecycleClock
	c.raise(start, 0)
	for _, step := range []struct{ wall, running, want time.Duration }{
		{day, day, day},
		{700 * day, 2 * day, 2 * day},
		{705 * day, 7 * day, 7 * day},
		{-700 * day, 8 * day, -700 * day},
		{39 * day, 9 * day, 39 * day},
	} {
		if got, _ := c.read(start.Add(step.wall), step.running, 0); got.Sub(start) != step.want {
			t.Errorf("%+v: got %v", step, got.Sub(start))
		}
	}
}

func TestStepOfARunningClockIsIgnored(t *testing.T) {
	const (
		hour = time.Hour
		day  = 24 * hour
	)
	// event advances the running time by run and the suspended time by suspend, and sets the wall
	// clock forward by set. delay is how far the lifecycle time must then be behind the wall clock.
	type event struct {
		run, suspend, set time.Duration
		confirm           bool
		delay             time.Duration
	}
	for name, events := range map[string][]event{
		"a step lasts until its correction": {
			{run: day, set: 10 * day, delay: 10 * day}, {run: 40 * day, delay: 10 * day}, {set: -10 * day}, {run: day},
		},
		"a confirmation covers only one step": {
			{run: day, set: 10 * day, delay: 10 * day}, {confirm: true}, {run: day}, {suspend: day}, {set: 2 * hour, delay: 2 * hour},
		},
		"ordinary skew is no step":  {{run: day, set: hour}, {run: day, set: hour}},
		"a suspension is no step":   {{run: day, suspend: 20 * day}, {run: hour, suspend: 20 * day}},
		"a suspension hides none":   {{run: day, suspend: 20 * day}, {set: day, delay: day}, {suspend: day, delay: 2 * day}, {set: -day}},
		"a long suspension is held": {{run: day, suspend: 31 * day, delay: 31 * day}},
		"the first synchronization": {{run: time.Minute, set: 10 * day}, {run: day}},
		"a fast boot hides no step": {{run: time.Minute, set: -10 * day}, {run: day, set: day, delay: day}},
		"a slow clock is corrected": {{run: day, set: -10 * day}, {run: day}, {set: 10 * day}, {set: day, delay: day}},
	} {
		t.Run(name, func(t *testing.T) {
			wall := time.Unix(1_800_000_000, 0)
			var running, suspended time.Duration
			var c lifecycleClock
			c.raise(wall, 0)
			c.read(wall, 0, 0)
			for i, e := range events {
				running += e.run
				suspended += e.suspend
				wall = wall.Add(e.run + e.suspend + e.set)
				if e.confirm {
					c.raise(wall, running)
				}
				now, stored := c.read(wall, running, suspended)
				if got := wall.Sub(now); got != e.delay || !stored.Equal(now) {
					t.Fatalf("event %d: got the delay %v and stored %v, want %v and %v", i, got, stored, e.delay, now)
				}
			}
		})
	}
}

func TestLateCorrectionAfterABootInThePastIsNoStep(t *testing.T) {
	const day = 24 * time.Hour
	shutdown := time.Unix(1_800_000_000, 0)
	var c lifecycleClock
	c.raise(shutdown, 0)
	c.read(time.Unix(0, 0), 0, 0)
	c.read(time.Unix(0, 0).Add(day), day, 0)

	corrected := shutdown.Add(10 * day)
	if got, _ := c.read(corrected, day, 0); !got.Equal(corrected) {
		t.Errorf("got %v, want %v", got, corrected)
	}
}
