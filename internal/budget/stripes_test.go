package budget

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var largeLimit = Limit{Cost: Cost{Bytes: 1 << 30, Files: 1024}}

func TestOnlyALargePeersShareHasStripes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	for limit, want := range map[Limit]int{
		{}:                                    1,
		largeLimit:                            8,
		{Cost: Cost{1 << 40, 1 << 20}}:        8,
		{Cost: Cost{256 << 20, 1024}}:         2,
		{Cost: Cost{1 << 30, 100}}:            1,
		{Cost: largeLimit.Cost, Streams: 100}: 1,
	} {
		b := withLimit(limit)
		if got := len(b.shares[Peers]); got != want || len(b.shares[Downloads]) != 1 || b.Stats(Peers).Limit != limit {
			t.Errorf("%+v: %d stripes with %+v in total, want %d", limit, got, b.Stats(Peers).Limit, want)
		}
	}
}

// If two stripes share a lock, this test hangs.
func TestShardReadsOfPeersShareNoLock(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	b, byStripe := withLimit(largeLimit), map[*share][]*Lease{}
	for range 1000 { // The chance that a stripe is never chosen is below 1e-57.
		l, err := b.Admit(t.Context(), Peers, alice, Cost{Bytes: 1})
		if err != nil {
			t.Fatal(err)
		}
		byStripe[l.share] = append(byStripe[l.share], l)
	}
	if s := b.Stats(Peers); len(byStripe) != 8 || s.Admitted != 1000 || s.Used.Bytes != 1000 {
		t.Fatalf("the reads use %d stripes, want 8: %+v", len(byStripe), s)
	}
	first := &b.shares[Peers][0]
	first.mu.Lock()
	for stripe, leases := range byStripe {
		for _, l := range leases {
			if stripe != first {
				l.Release()
			}
		}
	}
	first.mu.Unlock()
	for _, l := range byStripe[first] {
		l.Release()
	}
	checkUnused(t, b)
}

func TestStripesAdmitAsManyFilesAsOneShare(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	b := withLimit(largeLimit)
	for _, o := range []Owner{alice, bob} {
		got, want := len(fill(b, Peers, o, Cost{Files: 1})), len(fill(b, Downloads, o, Cost{Files: 1}))
		if got != want || got == 0 {
			t.Errorf("%s opened %d files, want %d", o.Account, got, want)
		}
	}
	if n := b.Stats(Peers).Rejected.Total(); n != 2 {
		t.Errorf("%d rejections, want 2", n)
	}
}

func TestWaitingReadsFinishWithinTheLimitOfAllStripes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(32))
	synctest.Test(t, func(t *testing.T) {
		b := withLimit(largeLimit)
		var wg sync.WaitGroup
		for i := range 500 {
			wg.Go(func() {
				l, err := b.Admit(t.Context(), Peers, Owner{Account: string(rune('a' + i%5))}, Cost{Bytes: int64(1+i%4) << 22})
				if err != nil {
					t.Error(err)
					return
				}
				defer l.Release()
				time.Sleep(time.Duration(1 + i))
				if s := b.Stats(Peers); s.Used.Bytes > largeLimit.Bytes {
					t.Errorf("%+v in use", s.Used)
				}
			})
		}
		synctest.Wait()
		if s := b.Stats(Peers); s.Waiting == 0 || s.Waiting+s.Admitted != 500 {
			t.Errorf("%d reads wait and %d are admitted, want 500 of which some wait", s.Waiting, s.Admitted)
		}
		wg.Wait()
		checkUnused(t, b)
	})
}
