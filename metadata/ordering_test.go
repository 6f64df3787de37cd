package metadata

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// lateAcceptCluster delays the Accept requests to some drives, but not their Prepare requests.
type lateAcceptCluster struct {
	*cluster
	from uint16 // the number of the first such drive
}

type lateAcceptDrive struct{ Replica }

func (c lateAcceptCluster) Replica(drive uint16) (Replica, bool) {
	replica, ok := c.cluster.Replica(drive)
	if drive >= c.from {
		return lateAcceptDrive{replica}, ok
	}
	return replica, ok
}

func (d lateAcceptDrive) Accept(ctx context.Context, m *AcceptRequest) (*AcceptReply, error) {
	time.Sleep(time.Millisecond) // The time is virtual.
	return d.Replica.Accept(ctx, m)
}

// advancingClock returns a clock that advances with each call. In virtual time, consecutive writes
// would otherwise have the same ballot counter, and be retried.
func advancingClock() func() time.Time {
	var calls atomic.Int64
	return func() time.Time { return time.Now().Add(time.Duration(calls.Add(1)) * time.Microsecond) }
}

func TestWriteDoesNotOvertakeThePreviousWriteOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes = 5
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2)
		cl := NewClient(ClientConfig{Replicas: lateAcceptCluster{c, 4}, Now: advancingClock()})
		began := time.Now()
		for range writes {
			must(t, c.push(t.Context(), cl, "k", "v"))
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the writes waited %v for a drive that their quorum does not need", took)
		}
		must(t, cl.WaitForSlowDrives(t.Context()))
		must(t, cl.Close(t.Context()))

		for i, d := range c.drives {
			if repairs, err := d.Repairs(nil, 10); err != nil || len(repairs) > 0 {
				t.Errorf("drive %d has the repair rows %v and the error %v, want neither", i+1, repairs, err)
			}
		}
		if len(cl.ordering.byKey) > 0 {
			t.Errorf("%d finished rounds are still tracked", len(cl.ordering.byKey))
		}
	})
}

func TestQuorumWaitsOnlyBrieflyForThePreviousWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2)
		cl := NewClient(ClientConfig{Replicas: c, Now: advancingClock()})
		c.set(3, func(d *testDrive) { d.hang = true })
		_, err := c.put(t.Context(), cl, "k", "lost by drive 4")
		must(t, err)
		synctest.Wait()

		c.set(3, func(d *testDrive) { d.hang = false })
		c.set(0, func(d *testDrive) { d.gone = true })
		began := time.Now()
		_, err = c.put(t.Context(), cl, "k", "needs drive 4")
		must(t, err)
		if took := time.Since(began); took > 2*maxOrderingDelay {
			t.Errorf("the write took %v, want at most %v for each of its two phases", took, maxOrderingDelay)
		}
		must(t, cl.Close(t.Context()))
	})
}

// rejectingCluster lets drive 1 reject a number of Prepare requests.
type rejectingCluster struct {
	*cluster
	rejections *atomic.Int32
}

type rejectingDrive struct {
	Replica
	rejections *atomic.Int32
}

func (c rejectingCluster) Replica(drive uint16) (Replica, bool) {
	replica, ok := c.cluster.Replica(drive)
	if drive == 1 {
		return rejectingDrive{replica, c.rejections}, ok
	}
	return replica, ok
}

func (d rejectingDrive) Prepare(ctx context.Context, m *PrepareRequest) (*PrepareReply, error) {
	if d.rejections.Add(-1) >= 0 {
		return &PrepareReply{Hint: m.Ballot}, nil
	}
	return d.Replica.Prepare(ctx, m)
}

func TestStalledRoundDoesNotLengthenThePauseBeforeItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stalls = 2
		c := rejectingCluster{newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 2), new(atomic.Int32)}
		c.rejections.Store(stalls)
		c.set(3, func(d *testDrive) { d.hang = true })
		cl := NewClient(ClientConfig{Replicas: c})

		began := time.Now()
		must(t, c.push(t.Context(), cl, "k", "v"))
		if took, limit := time.Since(began), (stalls+1)*stallWait; took < stalls*stallWait || took > limit {
			t.Errorf("the write took %v with %d stalls of %v, want at most %v", took, stalls, stallWait, limit)
		}
		must(t, cl.Close(t.Context()))
	})
}
