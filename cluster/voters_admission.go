package cluster

import (
	"crypto/rand"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file adds a drive's voter to the Raft configuration of a standalone process. In a cluster,
// the leader does that; see voters_agent.go.

// admitVoter adds a drive's voter to the Raft configuration if the drive should have one. It waits
// for a leader, and returns early if the drive goes offline or is reopened, which replaces cp. See
// tryAdmitVoter for id and damaged.
func (k *Control) admitVoter(d DriveStore, cp *stateCopy, id raft.ServerID, damaged bool) {
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for {
		if k.copyOn(d.Num) != cp {
			return
		}
		if v := k.leader(); v != nil {
			done, err := k.tryAdmitVoter(v, d, &id, &damaged)
			if done {
				return
			}
			if err != nil {
				k.log.Warn("failed to add a drive to the control plane's voting members; will retry", "drive", d.Num, "err", err)
			}
		}
		select {
		case <-tick.C:
		case <-k.closing:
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
func (k *Control) tryAdmitVoter(leader *voter, d DriveStore, id *raft.ServerID, damaged *bool) (done bool, err error) {
	k.membership.Lock()
	defer k.membership.Unlock()
	k.mu.Lock()
	if v := k.voters[d.Num]; v != nil {
		// The drive may have received a voter since the last attempt.
		*id = v.id
		*damaged = false
	}
	k.mu.Unlock()

	f := leader.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return false, err
	}
	var previous []raft.ServerID // earlier voters of this drive
	for _, s := range f.Configuration().Servers {
		if s.ID == *id && !*damaged {
			return true, nil
		}
		if driveOf(s.ID) == d.Num {
			previous = append(previous, s.ID)
		}
	}

	s := k.State()
	enough := len(f.Configuration().Servers) >= desiredVoters(len(s.unretiredDrives()))
	hasNoVoter := *id == "" && !*damaged
	if len(previous) == 0 && (enough || s.Retired(d.Num) || hasNoVoter) {
		// The drive should have no voter, or its voter was moved while it was offline.
		k.stopVoter(d.Num, nil)
		if *id == "" {
			return true, nil
		}
		return true, dropVoter(d.KV)
	}

	if *id == "" || *damaged {
		fresh := raft.ServerID(voterID(d.Num) + "-" + rand.Text())
		if err := replaceVoter(d.KV, fresh, s.gen.generationID); err != nil {
			return errs.Is(err, errs.Drive), err
		}
		*id = fresh
		*damaged = false
		k.log.Warn("a drive has lost its Raft data; adding it to the control plane as a new member", "drive", d.Num, "voter", string(fresh))
	}

	started, err := k.startVoter(d)
	if err != nil {
		return errs.Is(err, errs.Drive), err
	}
	if started != *id {
		// The voter was not started, because it belongs to an earlier generation (Raft cluster).
		*id = started
		return false, nil
	}

	for _, old := range previous {
		if err := leader.await(leader.raft.RemoveServer(old, 0, k.c.ChangeTimeout)); err != nil {
			return false, err
		}
	}
	err = leader.await(leader.raft.AddVoter(*id, raft.ServerAddress(*id), 0, k.c.ChangeTimeout))
	return err == nil, err
}
