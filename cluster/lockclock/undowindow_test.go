package lockclock

import (
	"testing"
	"time"
)

const week = 7 * 24 * time.Hour

// coveredForAWeek returns a leader and a follower whose lock time has just started.
func coveredForAWeek(t *testing.T) (w *world, leader, follower *process) {
	t.Helper()
	w = &world{}
	leader = &process{w: w, leads: true}
	leader.start()
	if err := leader.clock.Cover(t.Context(), begin.Add(week)); err != nil {
		t.Fatal(err)
	}
	follower = &process{w: w, heard: 1}
	follower.start()
	return w, leader, follower
}

func TestUndoWindowKeepsLockTimeFromRestarting(t *testing.T) {
	for _, hasWindow := range []bool{false, true} {
		w, leader, _ := coveredForAWeek(t)
		leader.clock.keepsRunning = func() bool { return hasWindow }
		w.now += 3 * week
		leader.ahead = tenYears
		if err := leader.clock.Cover(t.Context(), leader.clock.Now().Add(week)); err != nil {
			t.Fatal(err)
		}
		if restarted := leader.clock.Now().After(begin.Add(w.now)); restarted == hasWindow {
			t.Errorf("with a window: %v; lock time is %v after %v", hasWindow, leader.clock.Now(), w.now)
		}
	}
}

func TestLatestIsNotBehindAnyProcess(t *testing.T) {
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		passed, slow      time.Duration
		restarts, leaders bool
		most              time.Duration // how far the result may be ahead
	}{
		"in normal operation":                    {passed: 5 * day, leaders: true},
		"after a restart":                        {passed: 5 * day, restarts: true, leaders: true},
		"after a restart, a year behind":         {passed: 5 * day, slow: 365 * day, restarts: true, leaders: true, most: 3 * day},
		"after a restart without a leader":       {passed: 5 * day, slow: 365 * day, restarts: true, most: 3 * day},
		"without a leader, and less behind":      {passed: 5 * day, slow: 2 * day, restarts: true, most: 3 * day},
		"cut off while the leader extends cover": {passed: 30 * day, slow: 365 * day},
	} {
		w, leader, follower := coveredForAWeek(t)
		for w.now < test.passed {
			w.now += day
			if err := leader.clock.Cover(t.Context(), leader.clock.Now().Add(week)); err != nil {
				t.Fatal(err)
			}
		}
		if test.restarts {
			follower.start()
		}
		follower.clock.hasLeader = func() bool { return test.leaders }
		lead := follower.clock.Latest(begin.Add(w.now-test.slow), week).Sub(leader.clock.Now())
		if lead < 0 || lead > test.most {
			t.Errorf("%s: the bound is %v ahead of the leader's lock time, want 0 to %v", name, lead, test.most)
		}
	}
}

func TestLatestIgnoresLongRetentions(t *testing.T) {
	_, leader, _ := coveredForAWeek(t)
	if err := leader.clock.Cover(t.Context(), begin.Add(tenYears)); err != nil {
		t.Fatal(err)
	}
	leader.clock.hasLeader = func() bool { return false }
	if got, want := leader.clock.Latest(begin, week), begin.Add(week+coverMargin); !got.Equal(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
