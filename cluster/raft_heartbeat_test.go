package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALeaderThatAllFollowHasRareHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(4)...)
		defer k.Close()
		check := func(when string, leader *voter, ofLeader time.Duration) {
			t.Helper()
			k.mu.Lock()
			defer k.mu.Unlock()
			for _, v := range k.voters {
				want := raftHeartbeatTimeout
				if v == leader {
					want = ofLeader
				}
				if c := v.raft.ReloadableConfig(); c.HeartbeatTimeout != want || c.ElectionTimeout != want {
					t.Errorf("%s, the voter of drive %d (leader: %v) has %+v, want %v", when, v.num, v == leader, c, want)
				}
			}
		}
		time.Sleep(2 * voterCheckInterval)
		leader := k.localLeader()
		term := leader.raft.CurrentTerm()
		time.Sleep(10 * time.Minute)
		if k.localLeader() != leader || leader.raft.CurrentTerm() != term {
			t.Fatal("an idle server held an election")
		}
		check("at rest", leader, idleHeartbeatTimeout)
		k.DriveLost(leader.num%3 + 1)
		time.Sleep(2 * voterCheckInterval)
		check("with a voter offline", leader, raftHeartbeatTimeout)
	})
}
