package parallel

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestEveryIndexIsVisitedOnceWithinTheLimit(t *testing.T) {
	const limit = 3
	loops := map[string]func(n int, f func(int)){
		"For": func(n int, f func(int)) { For(n, limit, f) },
		"Try": func(n int, f func(int)) {
			err := Try(n, limit, func(i int) error {
				f(i)
				return nil
			})
			if err != nil {
				t.Errorf("Try returned %v, want nil", err)
			}
		},
	}
	for name, loop := range loops {
		for _, n := range []int{0, 1, limit, 20} {
			synctest.Test(t, func(t *testing.T) {
				var started atomic.Int64
				visits := make([]int, n)
				release := make(chan struct{})
				done := make(chan struct{})
				go func() {
					defer close(done)
					loop(n, func(i int) {
						started.Add(1)
						<-release
						visits[i]++
					})
				}()

				synctest.Wait()
				if got := int(started.Load()); got != min(n, limit) {
					t.Errorf("%s(%d): %d calls run concurrently, want %d", name, n, got, min(n, limit))
				}
				close(release)
				<-done
				for i, got := range visits {
					if got != 1 {
						t.Errorf("%s(%d): index %d was visited %d times, want 1", name, n, i, got)
					}
				}
			})
		}
	}
}

func TestTryStopsAfterAsManyFailuresAsItsLimit(t *testing.T) {
	const n = 20
	const limit = 3
	errFailed := errors.New("failed")
	for _, c := range []struct{ failing, wantCalls int }{{1, n}, {limit - 1, n}, {n, limit}} {
		var calls atomic.Int64
		err := Try(n, limit, func(i int) error {
			calls.Add(1)
			if i < c.failing {
				return errFailed
			}
			return nil
		})
		if !errors.Is(err, errFailed) || int(calls.Load()) != c.wantCalls {
			t.Errorf("with %d failing indexes: got %d calls and %v, want %d and %v", c.failing, calls.Load(), err, c.wantCalls, errFailed)
		}
	}
}
