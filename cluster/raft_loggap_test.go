package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// manyBuckets creates enough buckets to make the leader truncate its log. A voter that missed these
// changes can then catch up only from a snapshot.
func manyBuckets(t *testing.T, k *Control, name string) {
	t.Helper()
	for i := range defaultTrailingLogs + 10 {
		createWithin(t, k, 20*time.Second, fmt.Sprintf("%s-%d", name, i))
	}
	v := k.localLeader()
	if v == nil {
		t.Fatal("the voter is not the leader")
	}
	if err := v.raft.Snapshot().Error(); err != nil {
		// Raft normally does this every minute or two.
		t.Fatal(err)
	}
}

// A voter that received a snapshot has a gap in its log. It must still count toward the quorum, so
// that changes succeed after the loss of any one voter.
func TestAVoterThatWasSentASnapshotCounts(t *testing.T) {
	for lost := range 3 {
		t.Run(fmt.Sprint("without drive ", lost+1), inBubble(func(t *testing.T) {
			kvs := mem(3)
			k := openTest(t, true, kvs...)
			create(t, k, "before")
			// Take each voter offline in turn for many changes, so that all three receive a
			// snapshot.
			for away := range kvs {
				k.DriveLost(uint16(away + 1))
				createWithin(t, k, 12*time.Second, fmt.Sprintf("without-%d", away))
				manyBuckets(t, k, fmt.Sprintf("many-%d", away))
				k.DriveReturned(drives(kvs...)[away])
				time.Sleep(10 * time.Second)
				createWithin(t, k, time.Second, fmt.Sprintf("with-%d", away))
			}
			before := members(t, k)
			k.Close()
			for i := range kvs {
				kvs[i] = kvs[i].crash()
			}
			open := slices.Clone(kvs)
			open[lost] = nil
			k = openTest(t, false, open...)
			time.Sleep(10 * time.Second)
			if !k.HasLeader() {
				t.Fatalf("two of the three voters %v elect no leader", before)
			}
			createWithin(t, k, 10*time.Second, "after")
			if after := members(t, k); !slices.Equal(before, after) {
				t.Errorf("the voters were %v, and are %v", before, after)
			}
		}))
	}
}

// Two of three nodes go offline in turn and catch up from a snapshot. They must still form a quorum
// when the third node is lost.
func TestNodesThatWereSentASnapshotCount(t *testing.T) {
	t.Run("three nodes", inBubble(func(t *testing.T) {
		f := newFabric(t)
		list := []*process{found(t, f, 1, "a", 1), join(t, f, 2, "b", 1), join(t, f, 3, "c", 1)}
		defer func() { stopAll(list) }()
		settled(t)
		for range 2 {
			first := leading(list)
			for _, p := range list {
				if p != first && !sentSnapshot(t, p) {
					p.kill()
					manyBuckets(t, first.Control, fmt.Sprint("without-", p.node.ID[0]))
					p.run(t)
					time.Sleep(10 * time.Second)
					if !sentSnapshot(t, p) {
						t.Fatalf("node %d was sent no snapshot", p.node.ID[0])
					}
					break
				}
			}
		}
		var left []*process
		for _, p := range list {
			p.kill()
			if sentSnapshot(t, p) {
				left = append(left, p)
			}
		}
		if len(left) != 2 {
			t.Fatalf("%d nodes were sent a snapshot, want 2", len(left))
		}
		for _, p := range left {
			p.run(t)
		}
		time.Sleep(10 * time.Second)
		createOn(t, left[0], "after")
		wantBuckets(t, left[1], 2*(defaultTrailingLogs+10)+1)
	}))
}

// sentSnapshot reports whether the voter of p has received a snapshot from the leader. In that case
// its log starts right after the snapshot, whereas a locally taken snapshot overlaps the log.
func sentSnapshot(t *testing.T, p *process) bool {
	t.Helper()
	for _, kv := range p.kvs {
		s, err := openStorage(kv.crash(), noFailure(t))
		if err != nil {
			t.Fatal(err)
		}
		if s.snapshotIndex() > 0 && s.logs[s.snapshotIndex()] == nil {
			return true
		}
	}
	return false
}

// If a snapshot replaces log entries that the Raft library still assumes to exist, the voter must
// restart and rejoin the quorum.
func TestAVoterWhoseLogWasReplacedStartsAgain(t *testing.T) {
	inBubble(func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		create(t, k, "before")
		k.mu.Lock()
		was := k.voters[2]
		k.mu.Unlock()
		was.store.onDivergence()
		time.Sleep(10 * time.Second)
		k.mu.Lock()
		is := k.voters[2]
		k.mu.Unlock()
		if is == nil || is == was || is.id != was.id {
			t.Fatalf("the voter was not restarted with its ID: %v, then %v", was, is)
		}
		k.DriveLost(1)
		createWithin(t, k, 12*time.Second, "after")
	})(t)
}
