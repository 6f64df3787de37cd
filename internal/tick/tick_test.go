package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestNextAlignsToThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The bubble's clock starts at midnight.
		for _, step := range []struct{ passes, period, want time.Duration }{
			{0, time.Second, time.Second},
			{300 * time.Millisecond, time.Second, 700 * time.Millisecond},
			{0, 2 * time.Second, 1700 * time.Millisecond},
			{700 * time.Millisecond, time.Second, time.Second},
		} {
			<-time.After(step.passes)
			if got := Next(step.period); got != step.want {
				t.Errorf("at %v the next %v are full in %v, want %v", time.Now(), step.period, got, step.want)
			}
		}
	})
}

func TestWithinEndsOnAWholeSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(300 * time.Millisecond)
		for d, want := range map[time.Duration]time.Duration{
			time.Second:             time.Second,
			2 * time.Second:         1700 * time.Millisecond,
			7700 * time.Millisecond: 7700 * time.Millisecond,
			time.Minute:             59700 * time.Millisecond,
		} {
			if got := Within(d); got != want {
				t.Errorf("Within(%v) = %v, want %v", d, got, want)
			}
		}
	})
}

func TestAwaitChangeEndsAtTheNextSecondOrTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ changeAfter, want time.Duration }{
			{1200 * time.Millisecond, 2 * time.Second},
			{time.Hour, 10 * time.Second},
		} {
			changed := make(chan struct{})
			change := time.AfterFunc(c.changeAfter, func() { close(changed) })
			start := time.Now()
			if ok := AwaitChange(t.Context(), changed, 10*time.Second); !ok || time.Since(start) != c.want {
				t.Errorf("with a change after %v, got %v after %v, want true after %v", c.changeAfter, ok, time.Since(start), c.want)
			}
			change.Stop()
		}
	})
}
