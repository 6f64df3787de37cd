package importer

import (
	"testing"
	"time"
)

func TestPassThatAFastClockHasScheduledIsDue(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		started, next time.Duration
		due           bool
	}{
		{-time.Hour, -time.Second, true},
		{-time.Hour, 5 * time.Hour, false},
		{48 * time.Hour, 49 * time.Hour, true},
		{-time.Hour, 365 * 24 * time.Hour, true},
	} {
		j := &job{PassStarted: now.Add(c.started), NextPass: now.Add(c.next)}
		if got := j.isPassDue(now); got != c.due {
			t.Errorf("%+v: due is %v", c, got)
		}
	}
}
