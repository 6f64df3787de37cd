package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// In the clusters of these tests, all partitions are on the drives of the first node. A side therefore
// has a write quorum if and only if it includes that node.

func idsOf(list ...*process) (ids []disk.ID) {
	for _, p := range list {
		ids = append(ids, p.node.ID)
	}
	return ids
}

func without(list []*process, omitted ...*process) []*process {
	return slices.DeleteFunc(slices.Clone(list), func(p *process) bool { return slices.Contains(omitted, p) })
}

// putWithin creates a document through p, and retries during an election.
func putWithin(t *testing.T, p *process, d Document) {
	t.Helper()
	var err error
	for range 5 {
		if _, err = p.PutDocument(t.Context(), d); err == nil || errs.Is(err, errs.Stale) {
			return
		}
	}
	t.Fatal(err)
}

// wantBucketNames checks the buckets in the local state of each process, and in the copies on its drives.
func wantBucketNames(t *testing.T, list []*process, want ...string) {
	t.Helper()
	for _, p := range list {
		states := []*State{p.State()}
		for _, kv := range p.kvs {
			stored, err := readCopy(kv)
			if err != nil {
				t.Fatal(err)
			}
			states = append(states, stored)
		}
		for _, s := range states {
			var got []string
			for _, b := range s.Buckets() {
				got = append(got, b.Name)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("node %d has the buckets %v, want %v", p.node.ID[0], got, want)
			}
		}
	}
}

func wantOutcome(t *testing.T, list []*process, want Outcome) {
	t.Helper()
	for _, p := range list {
		conflict := p.Conflict()
		if conflict == nil || conflict.Outcome != want {
			t.Fatalf("node %d has the conflict %+v, want the outcome %d", p.node.ID[0], conflict, want)
		}
		mark := p.Follower.Mark()
		serves := p.Follower.Mark() == mark && p.Follower.CatchUp(t.Context(), mark) == nil
		if continues := want == Continues; serves != continues || p.hasServer() != continues {
			t.Fatalf("node %d serves requests: %v, has a Raft server: %v, want %v", p.node.ID[0], serves, p.hasServer(), continues)
		}
	}
}

// wantOneHistory checks that all processes accept changes, and then have the same generation.
func wantOneHistory(t *testing.T, list []*process) {
	t.Helper()
	for _, p := range list {
		if conflict := p.Conflict(); conflict != nil {
			t.Fatalf("node %d has the conflict %+v, want none", p.node.ID[0], conflict)
		}
		putWithin(t, p, Document{Collection: "test", Key: p.node.ID.String(), Value: []byte{1}})
		if got, want := p.State().gen, list[0].State().gen; got != want {
			t.Fatalf("node %d is in generation %+v, want %+v", p.node.ID[0], got, want)
		}
	}
}

// diverge cuts a node off and recovers it. Each side then creates a bucket. The link stays cut.
func diverge(t *testing.T, f *fabric, lone *process, majority []*process) {
	t.Helper()
	f.cut(lone.node.ID)
	createOn(t, majority[0], "majority")
	settled(t)
	if _, err := lone.Recover(t.Context(), idsOf(majority...)...); err != nil {
		t.Fatal(err)
	}
	createOn(t, lone, "lone")
}

func TestRecoveryOnACutOffNodeRequiresTheNamesOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "", "")
		defer stopAll(list)
		cutOff := list[2:]
		majority := list[:2]
		f.cut(idsOf(cutOff...)...)
		settled(t)

		plan, err := cutOff[1].PlanRecovery()
		if err != nil || len(plan.Unreachable) != 2 {
			t.Fatalf("got the unreachable nodes %v and the error %v, want two nodes", plan.Unreachable, err)
		}
		for _, lost := range [][]*process{nil, majority[:1], list[:3]} {
			if _, err := cutOff[1].Recover(t.Context(), idsOf(lost...)...); !errs.Is(err, errs.Precondition) {
				t.Fatalf("with %d lost nodes, got %v, want Precondition", len(lost), err)
			}
		}
		for _, p := range cutOff {
			if p.State().gen.number != 0 || !p.hasServer() || f.callCount(methodStop) > 0 {
				t.Fatalf("a dry run or a refusal has stopped node %d", p.node.ID[0])
			}
		}
	})
}

func (f *fabric) callCount(method uint16) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[method]
}

func TestRecoveryIsRejectedIfAReachableNodeFollowsALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "", "", "")
		defer stopAll(list)
		followers := without(list, leading(list))
		lone := followers[0]
		unreachable := without(list, lone, followers[1])
		for _, p := range unreachable {
			f.cutOneWay(lone.node.ID, p.node.ID)
			f.cutOneWay(p.node.ID, lone.node.ID)
		}
		settled(t)
		if _, err := lone.Recover(t.Context(), idsOf(unreachable...)...); !errs.Is(err, errs.Precondition) {
			t.Fatalf("got %v, want Precondition", err)
		}
	})
}

func TestNodeWithoutARaftLogKnowsTheVotersDuringAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		first := list[0]
		f.cutOneWay(list[1].node.ID, list[2].node.ID) // The other two voters cannot elect a leader.
		f.cutOneWay(list[2].node.ID, list[1].node.ID)
		voterDrive := first.Voters()[0].Drive
		first.kill()
		delete(first.kvs, voterDrive)
		settled(t)

		first.run(t)
		if plan, err := first.PlanRecovery(); !errs.Is(err, errs.Precondition) || len(plan.Former) != 3 {
			t.Fatalf("got %q and %v, want three voters and Precondition", &plan, err)
		}
	})
}

// The check of a recovery can be outdated when the recovery starts, for example after an election.
func TestUnnecessaryRecoveryKeepsConcurrentChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader := leading(list)
		coordinator := without(list, leader)[0]
		plan, _ := coordinator.describeRecovery(coordinator.queryPeers(t.Context()))
		f.mu.Lock()
		f.late = 50 * time.Millisecond
		f.mu.Unlock()

		var acknowledged []string
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := range 20 {
				name := fmt.Sprint("bucket-", i)
				if _, err := leader.CreateBucket(t.Context(), bucket.Bucket{Name: name}); err == nil {
					acknowledged = append(acknowledged, name)
				}
				time.Sleep(20 * time.Millisecond) // Virtual time passes only while every goroutine waits.
			}
		})
		time.Sleep(100 * time.Millisecond)
		if _, err := coordinator.recoverCluster(t.Context(), plan, nil, origin{}); err != nil {
			t.Fatal(err)
		}
		writer.Wait()
		settled(t)

		wantOneHistory(t, list)
		for _, name := range acknowledged {
			if _, ok := coordinator.State().Bucket(name); !ok {
				t.Errorf("the acknowledged bucket %s is lost", name)
			}
		}
	})
}

func TestStoppedNodesCommitNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader := leading(list)
		coordinator := without(list, leader)[0]
		plan, _ := coordinator.describeRecovery(coordinator.queryPeers(t.Context()))
		if err := coordinator.stopPeers(t.Context(), &plan); err != nil {
			t.Fatal(err)
		}

		for _, name := range []string{"before-restart", "after-restart"} {
			if _, err := leader.CreateBucket(t.Context(), bucket.Bucket{Name: name}); err == nil {
				t.Fatalf("the old generation has committed the bucket %s", name)
			}
			leader.kill()
			leader.run(t)
			settled(t)
		}
	})
}

// Either surviving node loses power at each write of a recovery in turn. Only the node that does not
// run the recovery has the latest change. The other node then repeats the command.
func TestInterruptedRecoveryIsRepeatedOnAnotherNode(t *testing.T) {
	for _, victim := range []int{0, 1} {
		for writes, finished := 0, false; !finished; writes++ {
			synctest.Test(t, func(t *testing.T) { finished = interruptRecovery(t, victim, writes) })
			if t.Failed() || writes > 50 {
				t.Fatalf("survivor %d lost power after %d writes", victim, writes)
			}
		}
	}
}

// interruptRecovery reports whether the victim has outlived the first recovery.
func interruptRecovery(t *testing.T, victim, writes int) (finished bool) {
	f, list := testCluster(t, "", "", "", "")
	defer stopAll(list)
	lost := list[:2]
	left := []*process{list[3], list[2]}
	f.cut(left[0].node.ID)
	createOn(t, left[1], "latest")
	for _, p := range lost {
		p.kill()
	}
	settled(t)

	kv := slices.Collect(maps.Values(left[victim].kvs))[0]
	kv.mu.Lock()
	kv.left = writes
	kv.mu.Unlock()
	f.heal()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, _ = left[0].Recover(ctx, idsOf(lost...)...) // The drive's failure can cause any error.
	kv.mu.Lock()
	finished = kv.left > 0
	kv.mu.Unlock()
	left[victim].kill()
	left[victim].run(t)
	settled(t)

	if _, err := left[1].Recover(t.Context(), idsOf(lost...)...); err != nil && !errs.Is(err, errs.Precondition) {
		t.Fatal(err)
	}
	for _, p := range lost {
		p.run(t)
	}
	settled(t)
	wantOneHistory(t, list)
	wantBucketNames(t, list, "latest")
	return finished
}

func TestSideWithWriteQuorumsContinuesAndTheOtherRejoins(t *testing.T) {
	for name, loneNode := range map[string]int{"the recovered node continues": 0, "the majority continues": 2} {
		t.Run(name, inBubble(func(t *testing.T) {
			f, list := testCluster(t, "", "", "")
			defer stopAll(list)
			lone := list[loneNode]
			majority := without(list, lone)
			diverge(t, f, lone, majority)
			winners := majority
			losers := []*process{lone}
			kept := "majority"
			forgotten := "lone"
			if loneNode == 0 {
				winners, losers = losers, winners
				kept, forgotten = forgotten, kept
			}

			f.heal()
			for range 2 { // A restart must change nothing.
				settled(t)
				wantBucketNames(t, winners, kept)
				wantBucketNames(t, losers, forgotten)
				wantOutcome(t, winners, Continues)
				wantOutcome(t, losers, Yields)
				for _, p := range list {
					p.kill()
					p.run(t)
				}
			}
			settled(t)
			if _, err := winners[0].Rejoin(t.Context()); !errs.Is(err, errs.Precondition) {
				t.Fatalf("rejoining the side that continues returned %v, want Precondition", err)
			}

			before := losers[0].State()
			done, err := losers[0].Rejoin(t.Context())
			if err != nil || !slices.Equal(done.Forgotten, []string{forgotten}) {
				t.Fatalf("got %+v and %v, want the forgotten bucket %s", done, err, forgotten)
			}
			settled(t)
			wantOneHistory(t, list)
			wantBucketNames(t, list, kept)
			b, _ := before.Bucket(forgotten)
			if after := losers[0].State(); !before.Revision().Before(after.Revision()) || !after.MayHaveMissedBucket(b.ID) {
				t.Errorf("the revision went from %+v to %+v, and healing keeps the forgotten bucket's objects: %v",
					before.Revision(), after.Revision(), after.MayHaveMissedBucket(b.ID))
			}
		}))
	}
}

func TestBothSidesStopIfNeitherHasWriteQuorums(t *testing.T) {
	for _, operatorChooses := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f, list := testCluster(t, "", "", "")
			defer stopAll(list)
			diverge(t, f, list[2], list[:2])
			list[0].kill()
			f.heal()
			settled(t)
			wantOutcome(t, list[1:], Undecided)
			if _, err := list[1].Recover(t.Context(), list[0].node.ID); !errs.Is(err, errs.Precondition) {
				t.Fatalf("a recovery during the conflict returned %v, want Precondition", err)
			}

			if !operatorChooses {
				list[0].run(t)
				settled(t)
				wantOutcome(t, list[:2], Continues)
				wantOutcome(t, list[2:], Yields)
				createOn(t, list[1], "resumed")
				return
			}
			if _, err := list[1].Rejoin(t.Context()); !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "--lost") {
				t.Fatalf("got %v, want the request to name the offline node", err)
			}
			if _, err := list[1].Rejoin(t.Context(), list[0].node.ID); err != nil {
				t.Fatal(err)
			}
			list[0].run(t)
			settled(t)
			wantOneHistory(t, list)
			wantBucketNames(t, list, "lone")
		})
	}
}

func TestGatewaysThatAreAheadOfARecoveryAdoptIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		var gateways []*process
		for _, n := range []byte{8, 9} {
			gateways = append(gateways, joinAs(t, &process{f: f, node: testNode(n, ""), gateway: true}, n, 0))
		}
		defer stopAll(slices.Concat(list, gateways))
		settled(t)
		diverge(t, f, list[2], list[:2])
		list[0].kill()
		list[1].kill()
		f.heal()
		settled(t)

		wantBucketNames(t, gateways, "lone")
		for _, g := range gateways {
			if g.Behind() != nil || g.Conflict() != nil || g.hasServer() {
				t.Errorf("gateway %d: got the error %v, the conflict %+v and a Raft server: %v", g.node.ID[0], g.Behind(), g.Conflict(), g.hasServer())
			}
		}
	})
}

// The returning nodes are a majority of the old voters, and have a higher log index than the recovery.
func TestNodesThatReturnTogetherAdoptARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		lone := list[2]
		returning := list[:2]
		f.cut(lone.node.ID)
		for i := range 20 {
			collection := []string{"lock", "kms-probes", "undo-window-events", "declared"}[i%4]
			putWithin(t, returning[0], Document{Collection: collection, Key: fmt.Sprint(i), Value: []byte{1}})
		}
		settled(t)
		for _, p := range returning {
			p.kill()
		}
		f.heal()
		if _, err := lone.Recover(t.Context(), idsOf(returning...)...); err != nil {
			t.Fatal(err)
		}

		for _, p := range returning {
			p.claims = true
			p.run(t)
		}
		for _, p := range returning {
			p.startClaim.discoverLeader(t.Context()) // A start does this before its voters run.
			if p.State().gen != lone.State().gen {
				t.Errorf("node %d would start its voters in the old generation", p.node.ID[0])
			}
			if err := p.ClaimStart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		settled(t)
		wantOneHistory(t, list)
	})
}

// Before the states have been compared, only the revision in a drive's reply reveals the other history.
func TestRequestFailsIfADriveOfADivergedHistoryHasReplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer stopAll(list)
		diverge(t, f, list[2], list[:2])
		if catchUpWith(t, list[2], list[0]) == nil || catchUpWith(t, list[0], list[2]) == nil {
			t.Error("a request has used a reply of the other side")
		}
	})
}

func TestLeaderIgnoresTheServersOfAnotherGeneration(t *testing.T) {
	s := (&State{Applied: 5}).nextGeneration(generationID{number: 1})
	reports := newReportTracker()
	reports.nodeReports[disk.ID{2}] = receivedReport{report: &report{applied: 9, memoryServer: "memory-1"}, at: time.Now()}
	if recent := reports.recent(s); len(recent) > 0 {
		t.Errorf("got %+v, from which the leader would add a learner", recent)
	}
}

func TestWhichHistoriesHaveDiverged(t *testing.T) {
	change := func(s *State, collection string) *State {
		next, _ := s.apply(s.Applied+1, &command{op: opPutDocument, collection: collection, document: fmt.Sprint(s.Applied), value: []byte{1}})
		return next
	}
	recoveries := int64(0)
	recovered := func(s *State, from origin) *State {
		recoveries++
		return change(s.firstStateOf(generationID{number: s.gen.number + 1, startedAt: recoveries}, linkServers, from), "lock")
	}
	start, _ := emptyState().apply(1, &command{op: opInit, layout: testLayout(t, 3), version: Version})
	base := change(start, "users")
	ahead := change(base, "users")
	idleSibling := recovered(base, origin{})
	busySibling := change(recovered(base, origin{}), "users")
	first := recovered(base, origin{})
	second := recovered(first, origin{})

	for name, c := range map[string]struct {
		a, b *State
		want bool
	}{
		"a node that is behind":               {first, start, false},
		"a node with more housekeeping":       {first, change(base, "lock"), false},
		"a node with another change":          {first, ahead, true},
		"two recoveries, and a node behind":   {second, base, false},
		"two recoveries, and another change":  {second, ahead, true},
		"a repeated recovery":                 {first, idleSibling, false},
		"two sides that have both recovered":  {first, busySibling, true},
		"a restore":                           {recovered(base, origin{isRestore: true}), ahead, false},
		"a history that was given up":         {recovered(first, origin{discarded: ahead}), change(ahead, "users"), false},
		"another history than that discarded": {recovered(first, origin{discarded: ahead}), busySibling, true},
	} {
		if got, reverse := c.a.hasDivergedFrom(c.b), c.b.hasDivergedFrom(c.a); got != c.want || reverse != c.want {
			t.Errorf("%s: got %v, and %v from the other side, want %v", name, got, reverse, c.want)
		}
	}
}
