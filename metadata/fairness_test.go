package metadata

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// hotKeyLoad describes writers that update one key as fast as they can.
type hotKeyLoad struct {
	processes int
	writers   int           // per process
	skew      time.Duration // between the clocks of consecutive processes
	writes    int64         // in total
}

// hotKeyResult holds measurements in virtual time. The unit of the times is the mean duration of a
// round without contention.
type hotKeyResult struct {
	failed         int64
	timePerWrite   float64
	p99            float64
	longestResolve float64 // of the rounds that another process runs for reads and repairs
}

// hotKeyRound is the mean duration of a round with the delays of runHotKey.
const hotKeyRound = 3200 * time.Microsecond

func runHotKey(t *testing.T, seed uint64, load hotKeyLoad) hotKeyResult {
	var mu sync.Mutex // guards rng and latencies
	var latencies []time.Duration
	rng := rand.New(rand.NewPCG(seed, 0))
	random := func() uint64 {
		mu.Lock()
		defer mu.Unlock()
		return rng.Uint64()
	}
	var started, failed atomic.Int64
	delay := func(uint16, any) {
		time.Sleep(time.Millisecond + time.Duration(random()%1e6))
	}

	c := newCluster(t, 4, erasure.Profile{Data: 2, Parity: 2}, 1)
	began := time.Now()
	var clients []*Client
	var writers sync.WaitGroup
	for i := range load.processes {
		now := func() time.Time { return time.Now().Add(time.Duration(i) * load.skew) }
		cl := NewClient(ClientConfig{Replicas: intercepted{c, delay}, Rand: random, Now: now})
		clients = append(clients, cl)
		for range load.writers {
			writers.Go(func() {
				for id := started.Add(1); id <= load.writes; id = started.Add(1) {
					sent := time.Now()
					if _, err := c.increment(cl, OpID(id), true); err != nil {
						failed.Add(1)
					}
					mu.Lock()
					latencies = append(latencies, time.Since(sent))
					mu.Unlock()
					time.Sleep(time.Duration(random() % 1e6)) // The client sends its next request.
				}
			})
		}
	}

	reader := NewClient(ClientConfig{Replicas: intercepted{c, delay}, Rand: random})
	clients = append(clients, reader)
	var longestResolve time.Duration
	for started.Load() < load.writes*3/4 {
		time.Sleep(50 * hotKeyRound)
		sent := time.Now()
		_, err := reader.resolve(t.Context(), new(c.group("k")), new(addr("k")), new(ReadOptions), Ballot{})
		must(t, err)
		longestResolve = max(longestResolve, time.Since(sent))
	}
	writers.Wait()

	slices.Sort(latencies)
	result := hotKeyResult{
		failed:         failed.Load(),
		timePerWrite:   float64(time.Since(began)) / float64(hotKeyRound) / float64(load.writes),
		p99:            float64(latencies[len(latencies)*99/100]) / float64(hotKeyRound),
		longestResolve: float64(longestResolve) / float64(hotKeyRound),
	}
	if applied := c.read(clients[0], "k").State.Current.Size; applied > load.writes || applied+result.failed < load.writes {
		t.Errorf("of %d writes, %d failed and %d were applied", load.writes, result.failed, applied)
	}
	for _, cl := range clients {
		must(t, cl.Close(t.Context()))
	}
	return result
}

// If the processes take turns, a write waits for about one round per writer. Without turns, the p99
// is more than ten times that.
func TestWritersOfOneKeyTakeTurns(t *testing.T) {
	for _, tc := range []struct {
		name         string
		load         hotKeyLoad
		timePerWrite float64
	}{
		{"four processes", hotKeyLoad{processes: 4, writers: 8}, 1.2},
		{"skewed clocks", hotKeyLoad{processes: 4, writers: 8, skew: 300 * time.Millisecond}, 1.2},
		{"many processes", hotKeyLoad{processes: 16, writers: 2}, 1.35},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				seed := rand.Uint64()
				tc.load.writes = 800
				got := runHotKey(t, seed, tc.load)
				t.Logf("seed %d: %+v", seed, got)
				limit := float64(6 * tc.load.processes * tc.load.writers)
				if got.failed > 0 || got.p99 > limit || got.timePerWrite > tc.timePerWrite {
					t.Errorf("want no failures, a p99 of at most %v rounds, and at most %v rounds per write", limit, tc.timePerWrite)
				}
				if got.longestResolve > limit {
					t.Errorf("want a read or repair to get its round within %v rounds", limit)
				}
			})
		})
	}
}

// The reader's rounds preempt the writers, which must not wait for a turn that the reader never takes.
func TestSingleRivalDoesNotLeaveTheKeyIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seed := rand.Uint64()
		got := runHotKey(t, seed, hotKeyLoad{processes: 1, writers: 32, writes: 500})
		if got.failed > 0 || got.timePerWrite > 1.25 {
			t.Errorf("seed %d: got %+v, want no failures and at most 1.25 rounds per write", seed, got)
		}
	})
}

// Version numbers derive from ballots, and order the writes of different sites.
func TestWriteIsNotAcknowledgedBeforeTheTimeOfItsBallot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, erasure.Profile{Data: 1}, 1)
		var prepares atomic.Int32
		cl := NewClient(ClientConfig{Replicas: intercepted{c, func(_ uint16, request any) {
			m, ok := request.(*PrepareRequest)
			if !ok || prepares.Add(1) > 1+leadAfterRetries {
				return
			}
			time.Sleep(10 * time.Millisecond)
			rival := *m
			rival.Ballot.Counter++
			if _, err := c.drives[0].Prepare(t.Context(), &rival); err != nil {
				t.Error(err)
			}
		}}})
		var applied time.Time
		apply := func(*State, []Version) (*Change, error) {
			applied = time.Now()
			return &Change{NextSeq: 1}, nil
		}
		v, err := cl.Update(t.Context(), c.group("k"), addr("k"), Operation{ID: 1, Apply: apply})
		must(t, err)
		if at := v.Ballot.Time(); !at.After(applied) || at.After(time.Now()) {
			t.Errorf("the ballot has the time %v, want one between its round at %v and the response at %v", at, applied, time.Now())
		}
		must(t, cl.Close(t.Context()))
	})
}

// After a restart, the drives reject the ballots of the next seconds, although there is no rival.
func TestWriteDoesNotYieldToThePromiseCeiling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const phase = 10 * time.Millisecond
		c := newCluster(t, 1, erasure.Profile{Data: 1}, 1)
		delay := func(_ uint16, request any) {
			if _, isRead := request.(*ReadRequest); !isRead {
				time.Sleep(phase)
			}
		}
		cl := NewClient(ClientConfig{Replicas: intercepted{c, delay}})
		_, err := c.increment(cl, 1, true)
		must(t, err)
		must(t, cl.Close(t.Context()))
		c.restart(0)

		cl = NewClient(ClientConfig{Replicas: intercepted{c, delay}})
		began := time.Now()
		_, err = c.increment(cl, 2, true)
		must(t, err)
		// The write has a rejected Prepare, a backoff of at most two phases, and a round.
		if took := time.Since(began); took < 3*phase || took > 5*phase {
			t.Errorf("the write took %v, want between %v and %v", took, 3*phase, 5*phase)
		}
		must(t, cl.Close(t.Context()))
	})
}
