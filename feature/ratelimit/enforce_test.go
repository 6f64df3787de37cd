package ratelimit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func throttleOf(limits ...limit) *throttle {
	t := &throttle{e: NewEnforcer(nil)}
	for i, l := range limits {
		t.all = append(t.all, t.e.allowance(subject{bucket: uint64(i + 1)}, l))
	}
	return t
}

func TestRequestsFollowTheLowestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, admitted := throttleOf(limit{Requests: 50}, limit{Requests: 10}), 0
		for range 10_000 { // A thousand attempts per second.
			if th.Check() == nil {
				th.Charge()
				admitted++
			}
			time.Sleep(time.Millisecond)
		}
		if admitted < 109 || admitted > 110 {
			t.Errorf("admitted %d requests in 10 s, want a burst of 10 and 10 per second", admitted)
		}
		if tokens := th.all[0].requests.Tokens(); tokens < 49 {
			t.Errorf("the higher limit has %v tokens left; rejected requests must not use them", tokens)
		}
	})
}

func TestLargeTransfersShareASmallByteLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, transfers, size = 1 << 10, 10, 1 << 20
		th, start := throttleOf(limit{Bytes: 1 << 30}, limit{Bytes: perSecond}), time.Now()
		var all sync.WaitGroup
		for range transfers {
			all.Go(func() {
				for left := size; left > 0; left -= th.Chunk() {
					if err := th.Wait(t.Context(), th.Chunk()); err != nil || th.Check() != nil {
						t.Errorf("Wait returned %v, and Check %v", err, th.Check())
						return
					}
				}
			})
		}
		all.Wait()
		if got, want := time.Since(start).Round(time.Second), (transfers*size/perSecond-1)*time.Second; got != want {
			t.Errorf("the transfers took %v, want %v", got, want)
		}
	})
}

func TestTooManyWaitingTransfersAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := throttleOf(limit{Bytes: 1 << 10})
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		for range maxWaiting + chunksPerSecond { // The first ones use the burst.
			all.Go(func() { _ = th.Wait(ctx, th.Chunk()) })
		}
		synctest.Wait()
		if th.Check() == nil {
			t.Errorf("a request was admitted while %d transfers wait", th.all[0].waiting.Load())
		}
		cancel()
		all.Wait()
		if err := th.Check(); err != nil {
			t.Errorf("after the transfers were canceled: %v", err)
		}
	})
}
