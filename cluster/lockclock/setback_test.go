package lockclock

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const tenYears = 10 * 365 * 24 * time.Hour

// startedAhead returns three processes with correct clocks, whose lock time is ten years ahead.
func startedAhead(t *testing.T) (w *world, leader, follower, cutOff *process) {
	t.Helper()
	w = &world{}
	leader = &process{w: w, leads: true, ahead: tenYears}
	leader.start()
	if err := leader.clock.Cover(t.Context(), begin.Add(tenYears+time.Hour)); err != nil {
		t.Fatal(err)
	}
	leader.ahead = 0
	follower, cutOff = &process{w: w, heard: 1}, &process{w: w, heard: 1}
	follower.start()
	cutOff.start()
	return w, leader, follower, cutOff
}

func wantLead(t *testing.T, when string, p *process, want time.Duration) {
	t.Helper()
	if got := p.clock.Now().Sub(begin.Add(p.w.now)); got != want {
		t.Errorf("%s: lock time is %v ahead, want %v", when, got, want)
	}
}

func TestSetBackReachesEveryProcess(t *testing.T) {
	w, leader, follower, cutOff := startedAhead(t)
	w.now += 2 * time.Hour
	leader.clock.tick(t.Context(), writeEvery)
	wantLead(t, "without the operator", leader, tenYears)

	if by, err := follower.clock.SetBack(t.Context(), tenYears); err != nil || by != tenYears {
		t.Fatalf("got %v, %v; want ten years", by, err)
	}
	wantLead(t, "in the process that set it back", follower, 0)

	// The leader has not heard of the change when its next save is due.
	w.now += 2 * time.Hour
	leader.clock.tick(t.Context(), writeEvery)
	if next, _ := decode(w.docs[len(w.docs)-1].Value); next.time > begin.Add(w.now).UnixMilli() {
		t.Errorf("an outdated leader has stored the lock time %v", time.UnixMilli(next.time))
	}
	w.now += 2 * time.Hour
	leader.clock.tick(t.Context(), writeEvery)

	// This process skips the revision that set the time back.
	cutOff.heard = len(w.docs)
	wantLead(t, "in a process that was cut off", cutOff, -2*time.Hour)
	if got, want := cutOff.clock.Covered(), begin.Add(tenYears+time.Hour+coverMargin); !got.Equal(want) {
		t.Errorf("the covered date is %v, want %v", got, want)
	}
}

func TestSetBackNeverMovesForwardOrFurtherThanConfirmed(t *testing.T) {
	_, leader, _, _ := startedAhead(t)
	for _, clockError := range []time.Duration{-time.Hour, tenYears, 2 * tenYears} {
		leader.ahead = clockError
		if _, err := leader.clock.SetBack(t.Context(), tenYears); !errs.Is(err, errs.Precondition) {
			t.Errorf("with a clock error of %v: got %v, want a precondition error", clockError, err)
		}
		wantLead(t, "after a rejected request", leader, tenYears)
	}
}

func TestRecoveryFromAnOlderCopyKeepsASetBack(t *testing.T) {
	w, leader, follower, _ := startedAhead(t)
	if _, err := leader.clock.SetBack(t.Context(), tenYears); err != nil {
		t.Fatal(err)
	}
	older := w.docs[0]
	older.Revision = uint64(len(w.docs) + 1)
	w.docs = append(w.docs, older)
	leader.heard = len(w.docs)
	wantLead(t, "after the recovery", leader, 0)

	leader.clock.tick(t.Context(), writeEvery)
	follower.heard = len(w.docs)
	wantLead(t, "in a process that knew only the older copy", follower, 0)
}

func TestDisputedTimeBlocksOnlyTheStartOfLockTime(t *testing.T) {
	p := &process{w: &world{}}
	p.start()
	agreed := p.clock.wall
	disputed := func(context.Context) (time.Time, error) {
		return time.Time{}, errs.E("test", errs.Unavailable, "no majority")
	}

	p.clock.wall = disputed
	if err := p.clock.Cover(t.Context(), begin.Add(time.Hour)); !errs.Is(err, errs.Unavailable) || len(p.w.docs) != 0 {
		t.Errorf("starting: got %v and %d writes, want an error and none", err, len(p.w.docs))
	}
	p.clock.wall = agreed
	if err := p.clock.Cover(t.Context(), begin.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	p.clock.wall = disputed
	if err := p.clock.Cover(t.Context(), begin.Add(tenYears)); err != nil {
		t.Errorf("extending: %v", err)
	}
	wantLead(t, "after the extension", p, 0)
}
