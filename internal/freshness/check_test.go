package freshness

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNode is both the Source and the Request of a check.
type fakeNode struct {
	index, reports   atomic.Uint64
	proofs, rechecks atomic.Int32
	lost             bool // The reported revision never arrives.
	verdict          error
}

func (n *fakeNode) Mark() Mark {
	return Mark{Revision: Revision{Index: n.index.Load()}, Reports: n.reports.Load()}
}

func (n *fakeNode) CatchUp(ctx context.Context, _ Mark) error {
	if n.lost {
		<-ctx.Done()
		return ctx.Err()
	}
	time.Sleep(time.Millisecond)
	n.index.Add(1)
	return nil
}

func (n *fakeNode) Prove(context.Context) error {
	n.proofs.Add(1)
	return nil
}

func (n *fakeNode) Recheck() error {
	n.rechecks.Add(1)
	return n.verdict
}

func TestCheckOfACurrentNodeAllocatesNothing(t *testing.T) {
	const runs = 100
	n, checks, next := &fakeNode{}, make([]Check, runs+1), 0
	allocations := testing.AllocsPerRun(runs, func() {
		c := &checks[next]
		next++
		c.Begin(context.Background(), n, n)
		if changed, err := AfterQuorum(c); changed || err != nil || c.End() != nil {
			t.Errorf("changed: %v, error: %v", changed, err)
		}
	})
	if allocations > 0 || n.proofs.Load() > 0 || n.rechecks.Load() > 0 {
		t.Errorf("%v allocations, %d proofs and %d rechecks, want none", allocations, n.proofs.Load(), n.rechecks.Load())
	}
}

func TestConcurrentStepsOfARequestShareOneRecheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{verdict: errors.New("denied")}
		var c Check
		c.Begin(t.Context(), n, n)
		n.reports.Add(1)
		var steps sync.WaitGroup
		for range 8 {
			steps.Go(func() {
				if _, err := AfterQuorum(&c); !errors.Is(err, n.verdict) {
					t.Errorf("got %v, want the result of the recheck", err)
				}
			})
		}
		steps.Wait()
		if got := n.rechecks.Load(); got != 1 {
			t.Errorf("%d rechecks, want 1", got)
		}
	})
}

func TestRequestTakesANewQuorumIfARevisionIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{lost: true}
		var c Check
		c.Begin(t.Context(), n, n)
		n.reports.Add(1)
		if _, err := AfterQuorum(&c); err != nil || n.proofs.Load() != 1 {
			t.Errorf("error %v after %d proofs, want success after 1", err, n.proofs.Load())
		}
	})
}
