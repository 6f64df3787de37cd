package cluster

import (
	"time"

	"github.com/ostraka/ostraka/disk"
)

// Leads reports whether this process considers itself the control plane leader. Two processes can
// briefly both get true. Use Leads to select one process for a task only if such an overlap is
// harmless.
func (k *Control) Leads() bool { return k.leader() != nil }

// Leader returns the last known leader's node ID. It returns zero if the leader is unknown or the
// process is standalone.
func (k *Control) Leader() disk.ID {
	if k.leader() != nil {
		return k.self()
	}
	return k.leaderNode()
}

// HasLeader reports whether the control plane has a leader and can accept changes. It may still
// return true for a few seconds after the leader is lost.
func (k *Control) HasLeader() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, v := range k.voters {
		if _, id := v.raft.LeaderWithID(); id != "" {
			return true
		}
	}
	return time.Since(k.lastLeaderReply) <= reportLifetime
}
