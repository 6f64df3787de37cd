package controlplane

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestConcurrentRefreshesShareALaterCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int64
		answer := make(chan error)
		r := newRefresher(func(context.Context) error {
			begun.Add(1)
			return <-answer
		})
		var all sync.WaitGroup
		results := make([]error, 100)
		all.Go(func() { results[0] = r.Refresh(t.Context()) })
		// The first refresh is now in flight. Later callers must not share its result, because it
		// started before they called.
		synctest.Wait()
		for i := 1; i < len(results); i++ {
			all.Go(func() { results[i] = r.Refresh(t.Context()) })
		}
		synctest.Wait()
		if n := begun.Load(); n != 1 {
			t.Fatalf("%d queries ran concurrently, want 1", n)
		}
		answer <- nil
		answer <- errs.E("test", errs.Unavailable, "no leader")
		all.Wait()
		r.close()
		if n := begun.Load(); n != 2 {
			t.Errorf("100 requests caused %d queries, want 2", n)
		}
		for i, err := range results {
			if want := i > 0; errs.Is(err, errs.Unavailable) != want {
				t.Errorf("request %d returned %v; want the second query's error: %v", i, err, want)
			}
		}
	})
}

func TestCanceledRefreshDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := make(chan error)
		r := newRefresher(func(context.Context) error { return <-answer })
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.Refresh(gone); !errs.Is(err, errs.Canceled) {
			t.Errorf("a canceled refresh returned %v, want Canceled", err)
		}
		synctest.Wait()
		done := make(chan error, 1)
		go func() { done <- r.Refresh(t.Context()) }()
		answer <- nil
		answer <- nil
		if err := <-done; err != nil {
			t.Error(err)
		}
		r.close()
	})
}

func TestAnonymousRefreshesAreLimitedToOnePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var known, version atomic.Int64
		var begun []time.Duration
		start := time.Now()
		r := newRefresher(func(context.Context) error {
			begun = append(begun, time.Since(start))
			known.Store(version.Load())
			return nil
		})
		var all sync.WaitGroup
		for i := range 1000 { // Spread the calls over five seconds.
			all.Go(func() {
				time.Sleep(time.Duration(i) * 5 * time.Millisecond)
				made := version.Add(1)
				if err := r.RefreshRateLimited(t.Context()); err != nil || known.Load() < made {
					t.Errorf("untrusted client %d got %v and sees revision %d, want at least %d", i, err, known.Load(), made)
				}
			})
		}
		all.Wait()
		if len(begun) < 5 || len(begun) > 7 {
			t.Errorf("the queries started at %v, want one per second", begun)
		}
		waiting := make(chan error, 1)
		go func() { waiting <- r.RefreshRateLimited(t.Context()) }()
		synctest.Wait()
		r.close()
		if err := <-waiting; !errs.Is(err, errs.Unavailable) {
			t.Errorf("a caller that waits during shutdown got %v, want Unavailable", err)
		}
		if err := r.RefreshRateLimited(t.Context()); !errs.Is(err, errs.Unavailable) {
			t.Errorf("a caller after shutdown got %v, want Unavailable", err)
		}
	})
}
