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
func (c *Control) paceHeartbeats() {
	if c.config.Network != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	followers := 0
	for _, v := range c.voters {
		if v.raft.State() == raft.Follower {
			followers++
		}
	}

	for _, v := range c.voters {
		heartbeatTimeout := raftHeartbeatTimeout
		if v.raft.State() == raft.Leader {
			others := len(v.raft.GetConfiguration().Configuration().Servers) - 1
			if followers == others {
				heartbeatTimeout = idleHeartbeatTimeout
			}
		}
		if config := v.raft.ReloadableConfig(); config.HeartbeatTimeout != heartbeatTimeout {
			config.HeartbeatTimeout = heartbeatTimeout
			config.ElectionTimeout = heartbeatTimeout
			if err := v.raft.ReloadConfig(config); err != nil {
				c.log.Warn("failed to change the Raft heartbeat interval on a drive", "drive", v.num, "err", err)
			}
		}
	}
}
