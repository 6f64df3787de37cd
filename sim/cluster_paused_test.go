package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
)

// This file sends requests through whole simulated servers at the instant when another one pauses.

// pausedWaitLimit is the longest virtual time for which a request may wait for a paused node.
const pausedWaitLimit = 2 * time.Second

// pauseDuring runs request while the victim exchanges nothing, and then lets the victim receive the
// stale requests.
func (t *trial) pauseDuring(name string, request func() error) {
	wires := t.g.wires
	victim := t.victim.member.m.num
	machines := t.g.all()
	wires.edit(func() {
		for _, m := range machines {
			wires.lost[[2]int{m.num, victim}] = m.num != victim
			wires.lost[[2]int{victim, m.num}] = m.num != victim
		}
	})
	began := time.Now()
	err := request()
	if took := time.Since(began); err != nil || took > pausedWaitLimit {
		t.failf("%s ended after %v with the error %v, want success within %v", name, took, err, pausedWaitLimit)
	}
	wires.edit(func() { clear(wires.lost) })
	sleep(10 * time.Second)
}

// runPauses lists a bucket while a follower is paused. If uploads is true, it also writes shards.
func (g *grid) runPauses(uploads bool) {
	defer g.end()
	if err := g.found(); err != nil {
		g.w.failf("failed to create the cluster: %v", err)
		return
	}
	g.wires.edit(func() { g.wires.late = 0 })
	leader := g.leader(nil)
	if leader == nil {
		g.w.failf("the new cluster has no leader")
		return
	}
	followers := slices.DeleteFunc(slices.Clone(g.storage()), func(m *machine) bool { return m == leader })
	t := &trial{g: g, ctx: context.Background(), bucket: "paused", changer: leader.process(), victim: followers[0].process()}
	t.createBucket(false, "old")

	for range 8 { // Each listing starts with other drives.
		t.pauseDuring("a listing", func() error {
			page, err := t.changer.store.List(t.ctx, t.bucket, object.ListOptions{Limit: 10})
			if err == nil && len(page.Objects) != 1 {
				return fmt.Errorf("listed %d objects, want 1", len(page.Objects))
			}
			return err
		})
	}
	if uploads {
		t.pauseDuring("an upload", func() error {
			_, err := t.put(t.changer, strings.Repeat("x", 2*chunkSize+1))
			return err
		})
	}
	g.ask(leader)
	g.await("empty work lists", g.w.pending)
}

func TestClusterDoesNotWaitForAPausedNode(t *testing.T) {
	skipIfShort(t)
	for _, tc := range []struct {
		shape   shape
		uploads bool // k+1 shards remain without any one node
	}{
		{shape{erasure.Profile{Data: 2, Parity: 2}, []int{1, 1, 1, 1}, 1, false}, true},
		{shape{erasure.Profile{Data: 4, Parity: 2}, []int{2, 2, 2}, 1, false}, false},
	} {
		const seed = 2
		left := bubble(t, func() {
			w := newGrid(seed, false, options{cluster: true, shape: &tc.shape})
			w.grid.runPauses(tc.uploads)
			w.bury()
			for _, problem := range w.problems {
				t.Errorf("seed %d, profile %v: %s", seed, tc.shape.profile, problem)
			}
		})
		if left != "" {
			t.Error(left)
		}
	}
}
