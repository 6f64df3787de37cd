package recode

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/upkeep/sweep"
)

func TestWhenAWalkIsDue(t *testing.T) {
	t0 := time.Unix(1_800_000_000, 0)
	day := 24 * time.Hour
	for _, c := range []struct {
		name string
		s    recodeState
		now  time.Time
		soon bool
		want bool
	}{
		{"just met", recodeState{Since: t0}, t0, true, false},
		{"never walked", recodeState{Since: t0}, t0.Add(time.Minute), false, true},
		{"under way", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0}}, t0.Add(day), true, false},
		{"clean, and earlier writes may be in flight", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Hour)}}, t0.Add(day - 1), true, false},
		{"clean, a day later", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Hour)}}, t0.Add(day), false, true},
		{"something is left", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Second)}, Left: 1}, t0.Add(time.Second + minRetryDelay - 1), false, false},
		{"data is left, and a walk is requested", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Second)}, Left: 1}, t0.Add(2 * time.Second), true, true},
		{"something is left, for long enough", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Second)}, Left: 1}, t0.Add(time.Second + minRetryDelay), false, true},
		{"something is left of half a minute", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(30 * time.Second)}, Left: 1}, t0.Add(330*time.Second - 1), false, false},
		{"something is left of half a minute, for ten times as long",
			recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(30 * time.Second)}, Left: 1},
			t0.Add(330 * time.Second), false, true},
		{"something is left of five minutes", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(5 * time.Minute)}, Left: 1}, t0.Add(5*time.Minute + usualRetryLimit - 1), false, false},
		{"something is left of five minutes, for long enough",
			recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(5 * time.Minute)}, Left: 1},
			t0.Add(5*time.Minute + usualRetryLimit), false, true},
		{"something is left of a long walk", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(5 * time.Hour)}, Left: 1}, t0.Add(9 * time.Hour), false, false},
		{"an older release has skipped an upload", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0}, Late: 1}, t0.Add(minRetryDelay), false, true},
		{"done", recodeState{Since: t0, Walk: sweep.Walk{Round: 2, Begun: t0, Ended: t0}, Done: true}, t0.Add(1000 * day), true, false},
		{"the clock was set back", recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0, Ended: t0.Add(time.Hour)}}, t0.Add(-day), false, true},
	} {
		if got := c.s.isWalkDue(c.now, time.Minute, day, c.soon); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
	s := recodeState{Since: t0, Walk: sweep.Walk{Round: 1, Begun: t0.Add(day - 1)}}
	if s.updateDone(day); s.Done {
		t.Error("a walk that started within the first day counts as final")
	}
	s = recodeState{Since: t0, Walk: sweep.Walk{Round: 2, Begun: t0.Add(day)}}
	if s.updateDone(day); !s.Done {
		t.Error("a clean walk after the first day does not count as final")
	}
}
