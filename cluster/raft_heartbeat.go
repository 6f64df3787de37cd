package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// idleHeartbeatTimeout is the HeartbeatTimeout of a leader whose voters all run in its own process.
// raft sends heartbeats at intervals of 10% to 20% of this value. The followers' timeout and the
// leader's lease both stay at raftHeartbeatTimeout, so the interval is at most half of either.
const idleHeartbeatTimeout = 5 * time.Second

// paceHeartbeats makes the leader of a standalone process send heartbeats less often while all
// other voters are followers, because each heartbeat wakes an idle server. Followers keep the
// normal timeouts, so elections are not delayed.
func (k *Control) paceHeartbeats() {
	if k.c.Network != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	following := 0
	for _, v := range k.voters {
		if v.raft.State() == raft.Follower {
			following++
		}
	}
	for _, v := range k.voters {
		heartbeatTimeout := raftHeartbeatTimeout
		if v.raft.State() == raft.Leader && following+1 == len(v.raft.GetConfiguration().Configuration().Servers) {
			heartbeatTimeout = idleHeartbeatTimeout
		}
		if c := v.raft.ReloadableConfig(); c.HeartbeatTimeout != heartbeatTimeout {
			c.HeartbeatTimeout, c.ElectionTimeout = heartbeatTimeout, heartbeatTimeout
			if err := v.raft.ReloadConfig(c); err != nil {
				k.log.Warn("failed to change the Raft heartbeat interval on a drive", "drive", v.num, "err", err)
			}
		}
	}
}
