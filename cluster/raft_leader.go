package cluster

import (
	"time"

	"github.com/ostraka/ostraka/disk"
)

// Leads reports whether this process considers itself the control plane leader. Two processes can
// briefly both get true. Use Leads to select one process for a task only if such an overlap is
// harmless.
func (c *Control) Leads() bool { return c.localLeader() != nil }

// Leader returns the last known leader's node ID. It returns zero if the leader is unknown or the
// process is standalone.
func (c *Control) Leader() disk.ID {
	if c.localLeader() != nil {
		return c.self()
	}
	return c.leaderNode()
}

// HasLeader reports whether the control plane has a leader and can accept changes. It may still
// return true for a few seconds after the leader is lost.
func (c *Control) HasLeader() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.voters {
		if _, id := v.raft.LeaderWithID(); id != "" {
			return true
		}
	}
	return time.Since(c.lastLeaderReply) <= reportLifetime
}
