package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
)

// This file adds clients that create and delete buckets while partitions change their members. The
// liveness phase of every cluster has a few of them. The trials here have many, and check what the
// random runs cannot: that neither the change, nor the deletions, nor other requests stall.

const (
	// bucketClientTime limits how long the clients run, because a liveness phase can last long.
	bucketClientTime = time.Minute
	// In a trial, the partitions must have their new members within these limits. A replacement takes
	// three seconds. If it waits for each new deletion, it can still finish in twelve by chance.
	replacementLimit = 10 * time.Second
	drainLimit       = 30 * time.Second
	// No listing may take longer than listingLimit, which is less than one wait for a deletion that
	// cannot finish.
	listingLimit = 2500 * time.Millisecond
)

// bucketCounts counts the outcomes of the bucket clients.
type bucketCounts struct {
	deleted atomic.Int64
	failed  atomic.Pointer[error] // the last unexpected error
}

// startBucketClients starts clients that create and delete buckets, with random pauses of up to
// maxPause. They stop at the end of the phase.
func (l *liveness) startBucketClients(clients int, maxPause time.Duration) *bucketCounts {
	counts := new(bucketCounts)
	end := time.Now().Add(bucketClientTime)
	for i := range clients {
		c := &client{w: l.world, num: 500 + i, rng: rand.New(rand.NewPCG(l.seed, uint64(500+i)))}
		l.background.Go(func() {
			for n := 0; time.Now().Before(end); n++ {
				select {
				case <-l.ended:
					return
				case <-time.After(time.Duration(1 + c.intn(int(maxPause)))):
				}
				s := l.enter(c)
				if s == nil {
					continue
				}
				err := c.createAndDeleteBucket(s, fmt.Sprintf("brief-%d-%d", i, n))
				s.leave()
				if err == nil {
					counts.deleted.Add(1)
					l.count("bucket deleted during a job")
				} else if !errors.Is(err, object.ErrBucketNotEmpty) {
					counts.failed.Store(&err)
				}
			}
		})
	}
	return counts
}

// createAndDeleteBucket lets a write race with every second deletion. At most one of the two may succeed.
func (c *client) createAndDeleteBucket(s *server, name string) error {
	ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
	defer cancel()
	started := time.Now()
	if _, err := s.store.CreateBucket(ctx, name, object.CreateBucketOptions{Owner: rootAccount}); err != nil {
		return err
	}

	var writer sync.WaitGroup
	written := false
	if c.intn(2) == 0 {
		// A deletion takes a few times as long as a creation.
		delay := time.Duration(c.intn(1 + 2*int(time.Since(started))))
		writer.Go(func() {
			sleep(delay)
			_, err := s.store.Put(ctx, name, "k", strings.NewReader("x"), object.PutOptions{Size: 1, Owner: rootAccount})
			written = err == nil
		})
	}
	err := s.store.DeleteBucket(ctx, name)
	writer.Wait()
	if err == nil && written && !s.crashed.Load() {
		c.w.failf("bucket %s was deleted with an acknowledged object", name)
	}
	return err
}

// switchMembersDuringDeletions calls start while many deletions overlap. It lists another bucket until
// the drive old has left all partitions.
func (l *liveness) switchMembersDuringDeletions(old uint16, switchLimit time.Duration, start func()) {
	for _, m := range l.grid.storage() { // The simulated layout is small, but needs several batches.
		parts := m.process().engine.Healer.Parts
		parts.Rebuilds.Batch = 2
		parts.Moves.Batch = 2
	}
	counts := l.startBucketClients(16, time.Millisecond)
	sleep(time.Second)
	start()

	s := l.processes()[0]
	started := time.Now()
	deletedBefore := counts.deleted.Load()
	for len(s.control.Layout().PartitionsOf(old)) > 0 {
		if time.Since(started) > switchLimit {
			l.failf("drive %d is still a member after %v and %d deletions", old, switchLimit, counts.deleted.Load())
			return
		}
		listed := time.Now()
		_, err := s.store.List(s.ctx, lastingBucket, object.ListOptions{Limit: 1})
		if took := time.Since(listed); err != nil || took > listingLimit {
			l.failf("a listing of another bucket has stalled for %v, with the error %v", took, err)
			return
		}
		sleep(100 * time.Millisecond)
	}
	l.tracef("the change has taken %v, with %d deletions", time.Since(started), counts.deleted.Load()-deletedBefore)
	if counts.deleted.Load() == deletedBefore {
		l.failf("no bucket was deleted during the membership change")
	}
	if err := counts.failed.Load(); err != nil {
		l.failf("a bucket client has failed: %v", *err)
	}
}

// playBucketTrial runs f on four nodes with 2+1. The argument d is the slot of a drive that may leave.
func playBucketTrial(t *testing.T, f func(l *liveness, d *simDrive)) {
	if raceEnabled {
		t.Skip("a simulated cluster is too slow under the race detector")
	}
	const seed = 2
	left := bubble(t, func() {
		w := newGrid(seed, *flagTrace, options{cluster: true, shape: &shape{erasure.Profile{Data: 2, Parity: 1}, []int{1, 1, 1, 1}, 1, false}})
		w.grid.runBucketTrial(f)
		w.bury()
		if *flagTrace {
			fmt.Print(w.trace.String())
		}
		for _, problem := range w.problems {
			t.Errorf("seed %d: %s", seed, problem)
		}
	})
	if left != "" {
		t.Error(left)
	}
}

func (g *grid) runBucketTrial(f func(l *liveness, d *simDrive)) {
	defer g.end()
	if err := g.found(); err != nil {
		g.w.failf("failed to create the cluster: %v", err)
		return
	}
	l := &liveness{world: g.w, ended: make(chan struct{})}
	defer l.background.Wait()
	defer close(l.ended)
	if err := l.fill(); err != nil {
		g.w.failf("failed to fill the bucket: %v", err)
		return
	}
	g.wires.edit(func() { g.wires.late = 20 * time.Millisecond }) // Deletions must take time to overlap.
	f(l, g.storage()[3].drives[0])
}

func TestClusterReplacesADriveDuringBucketDeletions(t *testing.T) {
	skipIfShort(t)
	playBucketTrial(t, func(l *liveness, d *simDrive) {
		d.insertEmptyDisk()
		l.switchMembersDuringDeletions(d.num, replacementLimit, func() {
			if !l.beginReplacement(d) {
				l.failf("the replacement does not start")
			}
		})
	})
}

func TestClusterDrainsANodeDuringBucketDeletions(t *testing.T) {
	skipIfShort(t)
	playBucketTrial(t, func(l *liveness, d *simDrive) {
		l.switchMembersDuringDeletions(d.num, drainLimit, func() {
			if _, _, err := l.grid.apply(l.processes()[0], l.machineOf(d)); err != nil {
				l.failf("the plan does not start: %v", err)
			}
			for _, m := range l.grid.storage() { // Otherwise the leader notices the plan only after a minute.
				m.process().engine.Healer.Trigger()
			}
		})
	})
}

// plantedBucketFaults restores the stalls that release 0.7.0 had. The keys are the trials that must find
// them.
var plantedBucketFaults = map[string]plantedBug{
	"TestClusterReplacesADriveDuringBucketDeletions": {"a batch waits for each new deletion", []sourceEdit{
		{"upkeep/rebalance/deletions.go", "active := d.activeFences()", "active := d.activeFences()\nif PLANTED { awaited = active; continue }"},
	}, `is still a member after`},
	"TestClusterDrainsANodeDuringBucketDeletions": {"a blocked batch waits for deletions", []sourceEdit{
		{"upkeep/rebalance/members.go", "if noneBlocked {\n\t\t\trun.blockedAttempts = 0",
			"if PLANTED { m.deletionWaiter.waitForDeletions(ctx) } else if noneBlocked {\nrun.blockedAttempts = 0"},
	}, `a listing of another bucket has stalled`},
}

func TestSimBucketMutations(t *testing.T) { findPlantedFaults(t, plantedBucketFaults) }
