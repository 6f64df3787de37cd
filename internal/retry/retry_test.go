package retry

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToTheMaximum(t *testing.T) {
	for _, b := range []Backoff{{100 * time.Millisecond, 2 * time.Second}, {1, 7}, {5, 3}, {0, 9}, {time.Second, math.MaxInt64 / 2}} {
		want := min(b.First, b.Max)
		if got := b.Delay(-1); got != want {
			t.Errorf("%+v.Delay(-1) = %d, want %d", b, got, want)
		}
		if got := b.Next(0); got != want {
			t.Errorf("%+v.Next(0) = %d, want %d", b, got, want)
		}
		for n := range 200 {
			next := min(2*want, b.Max)
			if b.Delay(n) != want || b.Next(want) != next {
				t.Fatalf("%+v: Delay(%d) = %d and then %d, want %d and %d", b, n, b.Delay(n), b.Next(want), want, next)
			}
			want = next
		}
	}
}

func TestSleepEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		for _, want := range []struct {
			slept   bool
			elapsed time.Duration
		}{{true, 2 * time.Second}, {false, 3 * time.Second}} {
			if got := Sleep(ctx, 2*time.Second); got != want.slept || time.Since(start) != want.elapsed {
				t.Errorf("Sleep = %v after %v, want %+v", got, time.Since(start), want)
			}
		}
	})
}
