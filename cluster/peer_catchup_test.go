package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
)

// cutFromLeader drops the messages from the leader to one follower. It returns the leader, that
// follower and a third node.
func cutFromLeader(f *fabric, list []*process) (leader, cut, other *process) {
	leader = leading(list)
	rest := slices.DeleteFunc(slices.Clone(list), func(p *process) bool { return p == leader })
	f.cutOneWay(leader.node.ID, rest[0].node.ID)
	return leader, rest[0], rest[1]
}

func putSecret(t *testing.T, p *process, key string) {
	t.Helper()
	if _, err := p.PutDocument(t.Context(), Document{Collection: SecretCollection + "x", Key: key, Value: []byte("hidden")}); err != nil {
		t.Fatal(err)
	}
}

func wantSecret(t *testing.T, p *process, key string) {
	t.Helper()
	if d, _ := p.State().Document(SecretCollection+"x", key); string(d.Value) != "hidden" {
		t.Errorf("node %d has the value %q for %s, want the secret", p.node.ID[0], d.Value, key)
	}
}

// catchUpWith makes p hear the revision of another process, as a drive's reply would, and waits.
func catchUpWith(t *testing.T, p, from *process) error {
	mark := p.Follower.Mark()
	p.Follower.Observe(from.node.ID, from.State().Revision())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	return p.Follower.CatchUp(ctx, mark)
}

func TestNodeThatIsCutOffFromTheLeaderCatchesUpFromAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer func() { stopAll(list) }()
		leader, cut, other := cutFromLeader(f, list)
		settled(t)
		pulls := f.count(methodState)
		putSecret(t, leader, "background")
		time.Sleep(5 * time.Second)
		wantSecret(t, cut, "background")

		putSecret(t, leader, "request")
		synctest.Wait()
		start := time.Now()
		if err := catchUpWith(t, cut, other); err != nil || time.Since(start) >= raftHeadStart {
			t.Errorf("a waiting request took %v: %v", time.Since(start), err)
		}
		wantSecret(t, cut, "request")
		if n := f.count(methodState) - pulls; n > 0 {
			t.Errorf("the whole state was fetched %d times", n)
		}

		// The node's copy is now ahead of its Raft log. It must survive a crash and the log's replay,
		// and the node must be able to lead.
		synctest.Wait()
		cut.kill()
		cut.run(t)
		wantSecret(t, cut, "request")
		f.heal()
		settled(t)
		for range 20 {
			if is := leading(list); is != cut {
				is.transferLeadership()
				settled(t)
			}
		}
		createOn(t, cut, "after")
		for _, p := range list {
			wantBuckets(t, p, 1)
			wantSecret(t, p, "request")
		}
	})
}

func (f *fabric) count(method uint16) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[method]
}

func TestCatchUpFetchesTheWholeStateIfTheChangesAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader, cut, other := cutFromLeader(f, list)
		settled(t)
		putSecret(t, leader, "k")
		synctest.Wait()
		other.mu.Lock()
		other.recentChanges = recentChanges{}
		other.mu.Unlock()
		if err := catchUpWith(t, cut, other); err != nil {
			t.Error(err)
		}
		wantSecret(t, cut, "k")
	})
}

func TestCatchUpIsNotProlongedByLaterChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader, cut, other := cutFromLeader(f, list)
		settled(t)
		putSecret(t, leader, "k")
		synctest.Wait()
		f.mu.Lock()
		f.late = 100 * time.Millisecond
		f.mu.Unlock()
		done := make(chan error)
		go func() { done <- catchUpWith(t, cut, other) }()
		synctest.Wait()
		future := other.State().Revision()
		future.Index += 1000
		cut.Follower.Observe(other.node.ID, future)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestRevisionOfAFailedNodeBlocksOnlyTheRequestsThatObservedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "")
		defer stopAll(list)
		p, mark, lost := list[0], list[0].Follower.Mark(), list[0].State().Revision()
		lost.Index++
		list[1].kill()
		list[2].kill()
		p.Follower.Observe(list[1].node.ID, lost)
		if err := p.Follower.CatchUp(t.Context(), mark); !errs.Is(err, errs.Unavailable) {
			t.Errorf("a request that observed the revision: got %v, want an error of kind Unavailable", err)
		}
		if err := p.Follower.CatchUp(t.Context(), p.Follower.Mark()); err != nil {
			t.Errorf("a later request: %v", err)
		}
		settled(t)
		if lag := p.Follower.Lag(); lag != 0 {
			t.Errorf("a node without a leader reports a lag of %v", lag)
		}
	})
}

func TestLagGrowsWhileCatchingUpFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader, cut, _ := cutFromLeader(f, list)
		drop := func(method uint16) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.loses = method
		}
		drop(methodChanges)
		putSecret(t, leader, "k")
		settled(t)
		if lag := cut.Follower.Lag(); lag < 10*time.Second {
			t.Errorf("the lag is %v, want at least 10s", lag)
		}
		drop(0)
		settled(t)
		if lag := cut.Follower.Lag(); lag != 0 {
			t.Errorf("the lag is %v after the node has caught up", lag)
		}
	})
}

func TestNodeTakesNeitherRevisionsNorStateFromAGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		g := join(t, f, 9, "", 0) // Unlike a real gateway, it serves its state.
		defer stopAll(append(list, g))
		settled(t)
		p, mark := list[0], list[0].Follower.Mark()
		p.Follower.Observe(g.node.ID, freshness.Revision{Generation: 7})
		if got := p.Follower.Mark(); got != mark {
			t.Errorf("the mark is %+v, want %+v", got, mark)
		}
		if p.pullState(t.Context(), g.node.ID) {
			t.Error("the node accepted a gateway's state")
		}
	})
}

func TestCatchUpCrossesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		recovered, old := list[0], list[1]
		f.cut(recovered.node.ID)
		for i := range 5 { // The old generation's index ends up higher.
			doc := Document{Collection: "usage-history", Key: fmt.Sprint(i), Value: []byte("housekeeping")}
			putWithin(t, old, doc)
		}
		settled(t) // A follower rejects a recovery until it has noticed that its leader is unreachable.
		if _, err := recovered.Recover(t.Context(), idsOf(list[1:]...)...); err != nil {
			t.Fatal(err)
		}
		f.heal()
		recovered.pullState(t.Context(), old.node.ID) // Until the states are compared, requests fail.
		if err := catchUpWith(t, recovered, old); err != nil {
			t.Errorf("the recovered node waits for the old generation: %v", err)
		}
		if err := catchUpWith(t, old, recovered); err != nil || old.State().gen.number != 1 {
			t.Errorf("the other node is in generation %d, want 1: %v", old.State().gen.number, err)
		}
	})
}

func TestNodeHasTheRevisionOfADriveBeforeTheDriveServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		p := list[0]
		p.DriveLost(2)
		putSecret(t, list[1], "k")
		settled(t)
		f.cut(p.node.ID)
		p.kill()
		late := p.kvs[1]
		p.kvs = map[uint16]*memKV{2: p.kvs[2]}
		p.run(t)
		p.AdoptCopy(late)
		wantSecret(t, p, "k")
	})
}
