package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestProcessDetectsThatItsClockIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "")
		defer stopAll(list)
		wrong := list[1]
		for _, set := range []time.Duration{3 * time.Hour, -3 * time.Hour} {
			wrong.stop()
			wrong.ahead.Store(int64(set))
			wrong.run(t)
			settled(t)
			for i, p := range list {
				want := time.Duration(0)
				if p == wrong {
					want = set
				}
				if got := p.ClockAhead(); (got - want).Abs() > time.Minute {
					t.Errorf("with a clock that is ahead by %v, process %d reports a lead of %v", set, i, got)
				}
			}
		}
		p := list[2]
		p.clocks.mu.Lock()
		delete(p.clocks.readings, list[0].node.ID) // With only two clocks, the slower one is the reference.
		p.clocks.mu.Unlock()
		if got := p.ClockAhead(); (got - 3*time.Hour).Abs() > time.Minute {
			t.Errorf("compared with one clock that is three hours behind, the lead is %v", got)
		}
	})
}

func TestVerdictOnAClockFollowsStepsAndCorrections(t *testing.T) {
	const year = 365 * 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "", "", "")
		defer stopAll(list)
		expect := func(when string, p *process, lead, agreed time.Duration) {
			t.Helper()
			if got := p.CheckClock().Lead; (got - lead).Abs() > time.Minute {
				t.Errorf("%s: the clock is ahead by %v, want %v", when, got, lead)
			}
			if got, err := p.AgreedTime(t.Context()); err != nil || (time.Until(got)-agreed).Abs() > time.Minute {
				t.Errorf("%s: the agreed time is %v ahead, want %v: %v", when, time.Until(got), agreed, err)
			}
		}
		for _, step := range []time.Duration{year, -year, 0} {
			list[1].ahead.Store(int64(step))
			expect("immediately after a step", list[1], step, 0)
		}

		for _, step := range []time.Duration{year, 0} {
			for _, p := range list {
				p.ahead.Store(int64(step))
			}
			time.Sleep(2 * time.Second) // This sleep uses virtual time.
			for _, p := range list {
				expect("two seconds after a step of all clocks", p, 0, step)
			}
		}

		list[4].stop()
		list[1].stop()
		list[1].ahead.Store(int64(-year))
		list[1].run(t)
		list[1].ReadClocks(t.Context())
		expect("after a restart, with a dead node", list[1], -year, 0)
		expect("with a dead node and a slow one", list[0], 0, 0)
	})
}

func TestDelayedReplyIsNoClockReading(t *testing.T) {
	clocks := newClockTracker(nil)
	clocks.record(disk.ID{1}, time.Now().UnixMilli(), time.Now().Add(-2*time.Hour))
	if len(clocks.readings) != 0 {
		t.Errorf("got the readings %v, want none", clocks.readings)
	}
}

func TestClockBeforeTheEarliestTimeIsRejected(t *testing.T) {
	k := &Control{clocks: newClockTracker(nil), config: Config{EarliestTime: time.Now().AddDate(1, 0, 0)}}
	k.state.Store(emptyState())
	if _, err := k.AgreedTime(t.Context()); !k.CheckClock().IsBehind() || !errs.Is(err, errs.Unavailable) {
		t.Errorf("got the verdict %+v and the error %v, want a slow clock and no agreed time", k.CheckClock(), err)
	}
}
