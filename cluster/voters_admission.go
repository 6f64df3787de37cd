package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file adds a drive's voter to the Raft configuration of a standalone process. In a cluster,
// the leader does that; see voters_agent.go.

// admitVoter adds a drive's voter to the Raft configuration if the drive should have one. It waits
// for a leader, and returns early if the drive goes offline or is reopened, which replaces its copy
// writer. See tryAdmitVoter for id and damaged.
func (c *Control) admitVoter(d DriveStore, writer *copyWriter, id raft.ServerID, damaged bool) {
	tick := time.NewTicker(baseInterval)
	defer tick.Stop()
	for {
		if c.copyOn(d.Num) != writer {
			return
		}
		if v := c.localLeader(); v != nil {
			done, err := c.tryAdmitVoter(v, d, &id, &damaged)
			if done {
				return
			}
			if err != nil {
				c.log.Warn("failed to add a drive to the control plane's voting members; will retry",
					"drive", d.Num, "err", err)
			}
		}
		select {
		case <-tick.C:
		case <-c.closing:
			return
		}
	}
}

// tryAdmitVoter makes one attempt to add a drive's voter to the Raft configuration (see
// admitVoter). A server that has lost its record of votes must never rejoin under the same ID. If
// the voter's rows are lost or damaged, tryAdmitVoter therefore creates a voter with a new random
// ID.
//
// The arguments id and damaged describe the voter that the drive stores. They are updated for the
// next attempt. The result done is true if no further attempt is needed or possible.
func (c *Control) tryAdmitVoter(leader *voter, d DriveStore, id *raft.ServerID, damaged *bool) (done bool, err error) {
	c.membershipLock.Lock()
	defer c.membershipLock.Unlock()
	c.mu.Lock()
	if v := c.voters[d.Num]; v != nil {
		// The drive may have received a voter since the last attempt.
		*id = v.id
		*damaged = false
	}
	c.mu.Unlock()

	future := leader.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return false, err
	}
	var previous []raft.ServerID // earlier voters of this drive
	for _, server := range future.Configuration().Servers {
		if server.ID == *id && !*damaged {
			return true, nil
		}
		if driveOf(server.ID) == d.Num {
			previous = append(previous, server.ID)
		}
	}

	s := c.State()
	hasEnoughVoters := len(future.Configuration().Servers) >= desiredVoters(len(s.unretiredDrives()))
	hasNoVoter := *id == "" && !*damaged
	if len(previous) == 0 && (hasEnoughVoters || s.Retired(d.Num) || hasNoVoter) {
		// The drive should have no voter, or its voter was moved while it was offline.
		c.stopVoter(d.Num, nil)
		if *id == "" {
			return true, nil
		}
		return true, dropVoter(d.KV)
	}

	if *id == "" || *damaged {
		newID := newVoterID(d.Num)
		if err := replaceVoter(d.KV, newID, s.gen.generationID); err != nil {
			return errs.Is(err, errs.Drive), err
		}
		*id = newID
		*damaged = false
		c.log.Warn("a drive has lost its Raft data; adding it to the control plane as a new member",
			"drive", d.Num, "voter", string(newID))
	}

	startedID, err := c.startVoter(d)
	if err != nil {
		return errs.Is(err, errs.Drive), err
	}
	if startedID != *id {
		// The voter was not started, because it belongs to an earlier generation (Raft cluster).
		*id = startedID
		return false, nil
	}

	for _, old := range previous {
		if err := leader.await(leader.raft.RemoveServer(old, 0, c.config.ChangeTimeout)); err != nil {
			return false, err
		}
	}
	err = leader.await(leader.raft.AddVoter(*id, raft.ServerAddress(*id), 0, c.config.ChangeTimeout))
	return err == nil, err
}
