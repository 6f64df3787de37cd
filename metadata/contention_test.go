package metadata

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// intercepted is a cluster that calls before for each Prepare, Accept, Read and Versions request,
// ahead of the drive. The function may block, and may change the request.
type intercepted struct {
	*cluster
	before func(drive uint16, request any)
}

type interceptedDrive struct {
	Replica
	before func(request any)
}

func (i intercepted) Replica(drive uint16) (Replica, bool) {
	r, ok := i.cluster.Replica(drive)
	return interceptedDrive{r, func(request any) { i.before(drive, request) }}, ok
}

func (d interceptedDrive) Prepare(ctx context.Context, m *PrepareRequest) (*PrepareReply, error) {
	d.before(m)
	return d.Replica.Prepare(ctx, m)
}

func (d interceptedDrive) Accept(ctx context.Context, m *AcceptRequest) (*AcceptReply, error) {
	d.before(m)
	return d.Replica.Accept(ctx, m)
}

func (d interceptedDrive) Read(ctx context.Context, m *ReadRequest) (*ReadReply, error) {
	d.before(m)
	return d.Replica.Read(ctx, m)
}

func (d interceptedDrive) Versions(ctx context.Context, m *VersionsRequest) (*VersionsReply, error) {
	d.before(m)
	return d.Replica.Versions(ctx, m)
}

// increment adds one to the size of the object "k", which therefore counts the applied operations.
func (c *cluster) increment(cl *Client, id OpID, singleUse bool) (*View, error) {
	apply := func(base *State, _ []Version) (*Change, error) {
		v := &Version{Kind: VersionObject, Seq: 1, Size: 1}
		if base != nil && base.Current != nil {
			v.Size += base.Current.Size
		}
		return &Change{Current: v, NextSeq: 2}, nil
	}
	op := Operation{ID: id, SingleUse: singleUse, Apply: apply}
	return cl.Update(c.t.Context(), c.group("k"), addr("k"), op)
}

func TestPreemptedWriterLearnsItsOutcome(t *testing.T) {
	for _, tc := range []struct {
		name              string
		processes, writes int
		unknown           bool
	}{
		{"many writes by a few processes", 3, 200, false},
		{"as many processes as the ring holds", record.MaxRing - 1, record.MaxRing - 1, false},
		{"more processes than the ring holds", record.MaxRing, record.MaxRing, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
				// The writer's Accept reaches only drive 1. The others see it, and build on it.
				resume, result := make(chan struct{}), make(chan error)
				writer := NewClient(ClientConfig{Replicas: intercepted{c, func(drive uint16, m any) {
					if _, ok := m.(*AcceptRequest); ok && drive != 1 {
						<-resume
					}
				}}})
				go func() {
					_, err := c.increment(writer, 1, true)
					result <- err
				}()
				synctest.Wait()
				c.set(2, func(d *testDrive) { d.gone = true })
				var others []*Client
				for range tc.processes {
					others = append(others, c.client())
				}
				for i := range tc.writes {
					// With a slow clock, the first round is rejected, as it is during contention.
					others[i%len(others)].Now = func() time.Time { return time.Unix(1, 0) }
					_, err := c.increment(others[i%len(others)], OpID(2+i), true)
					must(t, err)
				}
				c.set(2, func(d *testDrive) { d.gone = false })
				_, err := others[0].resolve(t.Context(), new(c.group("k")), new(addr("k")), new(ReadOptions), Ballot{})
				must(t, err)
				synctest.Wait()
				close(resume)
				err = <-result
				if tc.unknown != (err != nil) || tc.unknown && (!errs.Is(err, errs.Unknown) || !errors.Is(err, ErrContention)) {
					t.Errorf("got %v, want an unknown outcome because of contention: %v", err, tc.unknown)
				}
				if got := c.read(writer, "k").State.Current.Size; got != int64(tc.writes+1) {
					t.Errorf("%d operations were applied, want %d", got, tc.writes+1)
				}
				for _, cl := range append(others, writer) {
					must(t, cl.Close(t.Context()))
				}
			})
		})
	}
}

func TestRingIsLongOnlyDuringContention(t *testing.T) {
	policy := newProposer(Group{}.Quorum, KindObject, nil, mutations{}).ring
	var s State
	var now uint64
	write := func(n int, after time.Duration, preempted bool, want int) {
		t.Helper()
		for range n {
			now += uint64(after.Microseconds())
			policy.add(&s, RingEntry{Op: OpID(now), Ballot: Ballot{Counter: now}}, preempted)
		}
		if len(s.Ring) != want || !s.Low.Less(s.Ring[0].Ballot) {
			t.Fatalf("the ring has %d entries from %v, with low %v; want %d", len(s.Ring), s.Ring[0], s.Low, want)
		}
	}
	write(100, time.Millisecond, false, quietRing)
	write(1, time.Millisecond, true, quietRing+1)
	write(100, time.Millisecond, false, record.MaxRing)
	write(1, 11*time.Second, false, quietRing)
	write(100, time.Millisecond, false, quietRing)
	write(1, 61*time.Second, true, 1)
}

// The ID of a multipart completion must stay in the ring, because another request can repeat it.
func TestOnlySingleUseOperationsLeaveTheRingEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
		cl := c.client()
		for id := range OpID(20) {
			_, err := c.increment(cl, 1+id, id > 0)
			must(t, err)
		}
		v, err := c.increment(cl, 1, false)
		must(t, err)
		if s := v.State; s.Current.Size != 20 || len(s.Ring) != 2 || !s.Low.IsZero() {
			t.Errorf("%d operations, ring %v, low %v; want 20, two entries and zero", s.Current.Size, s.Ring, s.Low)
		}
		must(t, cl.Close(t.Context()))
	})
}

func TestWriterThatIsAlwaysRejectedReportsContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, erasure.Profile{Data: 1}, 1)
		cl := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, m any) {
			if m, ok := m.(*PrepareRequest); ok {
				rival := *m
				rival.Ballot.Counter++
				if _, err := c.drives[0].Prepare(t.Context(), &rival); err != nil {
					t.Error(err)
				}
			}
		}}})
		if _, err := c.increment(cl, 1, true); !errs.Is(err, errs.Busy) || !errors.Is(err, ErrContention) {
			t.Errorf("got %v of kind %v, want contention of kind busy", err, errs.KindOf(err))
		}
		must(t, cl.Close(t.Context()))
	})
}

// A writer needs a drive that is behind, but another writer replaces the state before it is copied.
func TestPreemptedCatchUpIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, erasure.Profile{Data: 2, Parity: 1}, 1)
		other := c.client()
		c.set(2, func(d *testDrive) { d.gone = true })
		for range 3 {
			must(t, c.push(t.Context(), other, "k", "old"))
		}
		c.set(2, func(d *testDrive) { d.gone = false })
		c.set(1, func(d *testDrive) { d.gone = true })
		var once sync.Once
		cl := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, m any) {
			if _, ok := m.(*VersionsRequest); ok {
				once.Do(func() { must(t, c.push(t.Context(), other, "k", "rival")) })
			}
		}}})
		must(t, c.push(t.Context(), cl, "k", "new"))
		if v := c.read(cl, "k"); etagOf(v) != "rival" || v.State.Older != 4 {
			t.Errorf("got %q and %d older versions, want the rival and 4", etagOf(v), v.State.Older)
		}
		must(t, errors.Join(cl.Close(t.Context()), other.Close(t.Context())))
	})
}

func TestHotKeyRarelyFailsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := rand.Uint64()
		t.Logf("seed %d", seed)
		var mu sync.Mutex // guards rng
		rng := rand.New(rand.NewPCG(seed, 0))
		random := func() uint64 {
			mu.Lock()
			defer mu.Unlock()
			return rng.Uint64()
		}
		c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 1)
		latency := func(uint16, any) { time.Sleep(time.Millisecond + time.Duration(random()%4e6)) }
		var clients []*Client
		for range 4 {
			clients = append(clients, NewClient(ClientConfig{Replicas: intercepted{c, latency}, Rand: random}))
		}
		const writers, each = 32, 12
		var failed atomic.Int64
		var wg sync.WaitGroup
		for i := range writers {
			wg.Go(func() {
				for j := range each {
					if _, err := c.increment(clients[i%len(clients)], OpID(1+i*each+j), true); err != nil {
						failed.Add(1)
					}
				}
			})
		}
		wg.Wait()
		applied, lost := c.read(clients[0], "k").State.Current.Size, failed.Load()
		if lost > writers*each/100 || applied > writers*each || applied+lost < writers*each {
			t.Errorf("of %d writes, %d failed and %d were applied", writers*each, lost, applied)
		}
		for _, cl := range clients {
			must(t, cl.Close(t.Context()))
		}
	})
}
