package lockclock

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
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

// joinPeers makes p one of several processes, and gives a bucket an undo window.
func (p *process) joinPeers() {
	p.clock.hasPeers = func() bool { return true }
	p.clock.keepsRunning = func() bool { return true }
}

func TestLatestAfterARestartWithASlowWallClock(t *testing.T) {
	for _, restartsLeader := range []bool{false, true} {
		for _, age := range []time.Duration{0, writeEvery, writeEvery + idleDelay} {
			w, peer, restarted := coveredForAWeek(t)
			if restartsLeader {
				peer, restarted = restarted, peer
			}
			w.now += age
			restarted.start()
			restarted.joinPeers()
			peer.joinPeers()

			// The wall clock shows the time of the saved reading, so the two seem to confirm each other.
			for minute := range 10 {
				lead := restarted.clock.Latest(begin.Add(w.now-age), week).Sub(peer.clock.Now())
				if lead < 0 {
					t.Fatalf("leader %v, reading %v old: after %d minutes, the bound is %v behind", restartsLeader, age, minute, -lead)
				}
				w.now += checkInterval
				for _, p := range []*process{peer, restarted} {
					p.heard = len(w.docs)
					p.clock.tick(t.Context(), writeEvery+idleDelay+time.Hour)
				}
			}
			lead := restarted.clock.Latest(begin.Add(w.now), week).Sub(peer.clock.Now())
			if lead > syncMargin {
				t.Errorf("leader %v, reading %v old: the bound stays %v ahead, want at most %v", restartsLeader, age, lead, syncMargin)
			}
			if len(w.docs) > 4 {
				t.Errorf("leader %v, reading %v old: got %d writes, want at most 4", restartsLeader, age, len(w.docs))
			}
		}
	}
}

func TestLockTimeIsSynchronizedOnlyForAnUndoWindow(t *testing.T) {
	w, _, follower := coveredForAWeek(t)
	follower.clock.hasPeers = func() bool { return true }
	follower.clock.tick(t.Context(), writeEvery)
	if len(w.docs) != 1 {
		t.Errorf("got %d writes, want only the one that started lock time", len(w.docs))
	}
}

// gatewayReader may not write the document.
type gatewayReader struct{ reader }

func (gatewayReader) write(context.Context, cluster.Document) (cluster.Document, error) {
	return cluster.Document{}, errs.E("write", errs.Denied, "a gateway is not allowed to request this change")
}

func (p *process) becomeGateway() {
	p.joinPeers()
	p.clock.c = gatewayReader{reader{p}}
}

// tickFor runs the periodic checks of the processes for a time.
func (w *world) tickFor(ctx context.Context, d time.Duration, processes ...*process) {
	for range d / checkInterval {
		w.now += checkInterval
		for _, p := range processes {
			p.heard = len(w.docs)
			p.clock.tick(ctx, writeEvery)
		}
	}
}

func TestRestartedGatewayWaitsForANewReading(t *testing.T) {
	w, leader, gateway := coveredForAWeek(t)
	const age = 40 * time.Minute
	w.tickFor(t.Context(), age, leader)
	gateway.start()
	gateway.becomeGateway()

	var lead time.Duration
	for minute := range 30 {
		lead = gateway.clock.Latest(begin.Add(w.now-age), week).Sub(leader.clock.Now())
		if lead < 0 {
			t.Fatalf("after %d minutes, the bound is %v behind", minute, -lead)
		}
		w.tickFor(t.Context(), checkInterval, leader, gateway)
	}
	if lead > syncMargin {
		t.Errorf("the bound stays %v ahead, want at most %v", lead, syncMargin)
	}
}

func TestGatewayThatOutlivesTheNodesEndsNoPeriodEarly(t *testing.T) {
	w, leader, gateway := coveredForAWeek(t)
	gateway.becomeGateway()
	const age = 40 * time.Minute
	w.tickFor(t.Context(), age, leader, gateway)
	leader.start()
	leader.joinPeers()
	w.tickFor(t.Context(), 10*time.Minute, leader, gateway)

	start := leader.clock.Latest(begin.Add(w.now-age), week)
	if now := gateway.clock.Earliest(); now.After(start) {
		t.Errorf("the gateway's time is %v after the start of a new period", now.Sub(start))
	}
}

func TestLagCountsOnlyDowntimeOfTheWholeCluster(t *testing.T) {
	const downtime = 200 * 24 * time.Hour
	w, leader, follower := coveredForAWeek(t)
	w.now += downtime
	leader.start()
	if got := leader.clock.Lag(begin.Add(w.now), week); got != downtime {
		t.Errorf("a standalone server has the lag %v, want %v", got, downtime)
	}

	// The follower stays down for longer, and returns with an outdated reading.
	leader.joinPeers()
	w.tickFor(t.Context(), 5*24*time.Hour, leader)
	follower.start()
	follower.joinPeers()
	if got := follower.clock.Lag(begin.Add(w.now), week); got != 0 {
		t.Errorf("before it has the latest reading, the follower has the lag %v, want 0", got)
	}
	if err := follower.clock.Confirm(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, slack := range []time.Duration{week + coverMargin, syncMargin + syncTolerance} {
		if got := follower.clock.Lag(begin.Add(w.now), week); got > downtime || got < downtime-slack {
			t.Errorf("the follower has the lag %v, want %v or up to %v less", got, downtime, slack)
		}
		w.tickFor(t.Context(), 10*time.Minute, leader, follower)
	}
}

// A period ends when lock time has advanced by its length. If its start were before the lock time of a
// node that rejoins later, a wall clock that is ahead would end it early.
func TestLagAllowsForANodeThatOutlivedTheOthers(t *testing.T) {
	const day = 24 * time.Hour
	for name, test := range map[string]struct{ retention, downtime, cutOff time.Duration }{
		"rejoins immediately":           {downtime: 5 * day},
		"stays cut off":                 {downtime: 5 * day, cutOff: 3 * time.Hour},
		"stops at the covered date":     {downtime: 200 * day, cutOff: 3 * time.Hour},
		"runs on with a long retention": {retention: tenYears, downtime: 200 * day, cutOff: 3 * time.Hour},
	} {
		w, leader, survivor := coveredForAWeek(t)
		if err := leader.clock.Cover(t.Context(), begin.Add(test.retention)); err != nil {
			t.Fatal(err)
		}
		survivor.joinPeers()
		w.tickFor(t.Context(), 10*time.Minute, survivor)

		w.now += test.downtime
		leader.start()
		leader.joinPeers()
		rejoinsAt := w.now + test.cutOff
		leader.clock.AllNodesOnline = func() bool { return w.now > rejoinsAt }
		if err := leader.clock.Confirm(t.Context()); err != nil {
			t.Fatal(err)
		}

		var lead time.Duration
		for w.now < rejoinsAt+10*time.Minute {
			wall := begin.Add(w.now)
			lead = wall.Add(-leader.clock.Lag(wall, week)).Sub(survivor.clock.Now())
			if lead < 0 {
				t.Fatalf("%s: a period starts %v before the surviving node's lock time", name, -lead)
			}
			online := []*process{leader}
			if w.now >= rejoinsAt {
				online = append(online, survivor)
			}
			w.tickFor(t.Context(), checkInterval, online...)
			if err := leader.clock.Cover(t.Context(), leader.clock.Now().Add(week)); err != nil {
				t.Fatal(err)
			}
		}
		if lead > syncMargin+syncTolerance {
			t.Errorf("%s: periods still start %v late after the node has rejoined", name, lead)
		}
	}
}
