package coalesce

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowCounter returns a call that takes one second of virtual time, and returns its own number.
func slowCounter() func() (int, error) {
	calls := 0
	return func() (int, error) {
		calls++
		<-time.After(time.Second)
		return calls, nil
	}
}

func TestCacheReusesAResultForItsLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache[int]
		call := slowCounter()
		for i, step := range []struct {
			after time.Duration
			reuse Reuse
			want  int
		}{
			{0, Reuse{For: 2 * time.Second}, 1},
			{time.Second, Reuse{For: 2 * time.Second}, 1},
			{time.Second, Reuse{For: 2 * time.Second, Factor: 3}, 1},
			{0, Reuse{For: 2 * time.Second}, 2},
			{0, Reuse{For: time.Hour, Fresh: true}, 3},
			{0, Reuse{For: time.Hour, Now: func() time.Time { return time.Now().Add(-time.Minute) }}, 4},
		} {
			<-time.After(step.after)
			if got, err := c.Get(t.Context(), step.reuse, call); got != step.want || err != nil {
				t.Fatalf("step %d: got the result of call %d, %v; want %d", i, got, err, step.want)
			}
		}
	})
}

func TestFreshRequestsShareOnlyALaterCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache[int]
		var requests sync.WaitGroup
		call := slowCounter()
		request := func(reuse Reuse, want int) {
			requests.Go(func() {
				if got, err := c.Get(t.Context(), reuse, call); got != want || err != nil {
					t.Errorf("%+v: got the result of call %d, %v; want %d", reuse, got, err, want)
				}
			})
			synctest.Wait()
		}
		request(Reuse{For: time.Hour}, 1)
		request(Reuse{For: time.Hour}, 1)
		request(Reuse{Fresh: true}, 2)
		request(Reuse{Fresh: true}, 2)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.Get(canceled, Reuse{}, call); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled request got %v, want the context's error", err)
		}
		requests.Wait()
	})
}

func TestCacheDoesNotKeepAnError(t *testing.T) {
	var c Cache[int]
	reuse := Reuse{For: time.Hour}
	failure := errors.New("failure")
	if _, err := c.Get(t.Context(), reuse, func() (int, error) { return 0, failure }); !errors.Is(err, failure) {
		t.Fatalf("got %v, want the call's error", err)
	}
	if got, err := c.Get(t.Context(), reuse, func() (int, error) { return 1, nil }); got != 1 || err != nil {
		t.Errorf("got %d, %v; want the result of a new call", got, err)
	}
}
