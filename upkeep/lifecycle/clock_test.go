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
		if got, _ := c.read(start.Add(step.wall), step.running); got.Sub(start) != step.want {
			t.Errorf("%+v: got %v", step, got.Sub(start))
		}
	}
}
