package cluster

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
)

// This file moves voters from retired or long-offline drives to online drives.

const (
	voterCheckInterval  = time.Second
	voterOfflineTimeout = time.Minute // A voter moves if its drive is offline for longer.
)

// desiredVoters returns the desired number of voters for a number of drives that are not retired.
func desiredVoters(drives int) int {
	if drives >= 3 {
		return 3
	}
	return 1
}

// planVoters decides the next change to the Raft configuration. It returns a drive that should get
// a voter, a server to remove, or neither. The predicate matches the drives whose voter must move.
// The last argument lists the candidate drives, best first. A voter is removed only once there are
// enough other voters, but see removeBeforeAdding.
func planVoters(servers []raft.ServerID, want int, bad func(num uint16) bool, free []uint16) (add uint16, remove raft.ServerID) {
	good := 0
	for _, id := range servers {
		if bad(driveOf(id)) {
			remove = id
		} else {
			good++
			free = slices.DeleteFunc(slices.Clone(free), func(num uint16) bool { return num == driveOf(id) })
		}
	}
	if good >= want {
		return 0, remove
	}
	free = slices.DeleteFunc(slices.Clone(free), bad)
	if len(free) == 0 || len(servers) == good && good%2 == 1 && len(free) == 1 && good+1 < want {
		return 0, "" // An even number of voters tolerates no more failures than one voter fewer.
	}
	return free[0], ""
}

// removeBeforeAdding returns the voter to remove before another one is added, or "". The predicate
// matches the voters that must move and are not running. A fourth voter would raise the majority to
// three, so one failure of the new voter would then stop the control plane. Two running voters need
// each other with or without the stopped one, so removing it first costs nothing.
func removeBeforeAdding(voters []raft.ServerID, isStopped func(raft.ServerID) bool) raft.ServerID {
	i := slices.IndexFunc(voters, isStopped)
	if i < 0 || len(voters) < 3 || len(voters)%2 == 0 {
		return ""
	}
	return voters[i]
}

// maintainVoters runs the background loop that maintains the set of voters. It returns when Close
// is called.
func (k *Control) maintainVoters() {
	since := map[uint16]time.Time{} // when each drive was first seen offline
	for {
		select {
		case <-time.After(tick.Next(voterCheckInterval)):
		case <-k.closing:
			return
		}
		k.paceHeartbeats()
		s := k.State()
		if !s.Initialized() {
			continue
		}
		k.currentVoters() // refreshes the cached list of voters
		if k.clustered() {
			if v := k.leader(); v != nil {
				k.reviewMembership(v)
			}
			continue
		}
		local := k.localDriveNums()
		now := time.Now()
		for _, d := range s.Layout().Drives() {
			if slices.Contains(local, d.Num) {
				delete(since, d.Num)
			} else if _, ok := since[d.Num]; !ok {
				since[d.Num] = now
			}
		}
		bad := func(num uint16) bool {
			at, offline := since[num]
			return s.Retired(num) || offline && now.Sub(at) >= voterOfflineTimeout
		}
		if _, err := k.moveVoter(bad); err != nil {
			k.log.Debug("failed to change the control plane's voting members; will retry", "err", err)
		}
	}
}

// localDriveNums returns the local online drives in ascending order.
func (k *Control) localDriveNums() []uint16 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Sorted(maps.Keys(k.copies))
}

// moveVoter performs one step toward moving voters off the drives that the predicate matches. The
// leader must be in this process. moveVoter returns true if no further step is needed or possible.
func (k *Control) moveVoter(bad func(num uint16) bool) (done bool, err error) {
	leader := k.leader()
	if leader == nil {
		return false, errNoLeader
	}
	k.membership.Lock()
	defer k.membership.Unlock()
	f := leader.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return false, err
	}
	var servers []raft.ServerID
	for _, s := range f.Configuration().Servers {
		servers = append(servers, s.ID)
	}
	s := k.State()
	free := slices.DeleteFunc(k.localDriveNums(), func(num uint16) bool {
		_, ok := s.Layout().Drive(num)
		return !ok || s.Retired(num)
	})
	add, remove := planVoters(servers, desiredVoters(len(s.unretiredDrives())), bad, free)
	if add != 0 {
		online := k.localDriveNums()
		remove = removeBeforeAdding(servers, func(id raft.ServerID) bool { return bad(driveOf(id)) && !slices.Contains(online, driveOf(id)) })
	}
	switch {
	case add != 0 && remove == "":
		return false, k.addVoter(leader, add)
	case remove == "":
		return true, nil
	case remove == leader.id && len(servers) == 2:
		return false, k.handOver(leader, servers)
	}
	// If the leader is one of three voters and removes itself, it steps down once the other two
	// have committed the removal.
	if err := leader.await(leader.raft.RemoveServer(remove, 0, k.c.ChangeTimeout)); err != nil {
		return false, err
	}
	k.log.Info("removed a drive from the control plane's voting members", "drive", driveOf(remove), "voter", string(remove))
	k.stopVoter(driveOf(remove), nil)
	return false, nil
}

// handOver is used when there are only two voters and the leader is to be removed. It transfers
// leadership to the other voter, which then performs the removal. The leader must not remove
// itself. If it did and then crashed, its log would be newer than the other voter's, so it would
// never vote for the other voter.
//
// The transfer is tried once per term, and only if the other voter has caught up. The reason is
// that raft rejects all further changes if a second attempt in one term is interrupted.
func (k *Control) handOver(leader *voter, servers []raft.ServerID) error {
	to := servers[0]
	if to == leader.id {
		to = servers[1]
	}
	k.mu.Lock()
	other := k.voters[driveOf(to)]
	k.mu.Unlock()
	term := leader.raft.CurrentTerm()
	if other == nil || other.id != to || other.raft.LastIndex() < leader.raft.LastIndex() || leader.transferTerm == term {
		return errs.E("cluster.handOver", errs.Unavailable, "cannot transfer control plane leadership: the member that would take over is not ready")
	}
	leader.transferTerm = term
	return leader.await(leader.raft.LeadershipTransferToServer(to, raft.ServerAddress(to)))
}

// addVoter starts a voter on a drive and adds it to the Raft configuration. If an earlier attempt
// left a server on the drive, that server has never voted, and addVoter reuses it.
func (k *Control) addVoter(leader *voter, num uint16) error {
	cp := k.copyOn(num)
	if cp == nil {
		return errs.E("cluster.addVoter", errs.Drive, "the drive is offline")
	}
	d := DriveStore{Num: num, KV: cp.kv}
	k.mu.Lock()
	v := k.voters[num]
	k.mu.Unlock()
	var id raft.ServerID
	if v != nil {
		id = v.id
	} else {
		id = raft.ServerID(voterID(num) + "-" + rand.Text())
		if err := replaceVoter(d.KV, id, k.State().gen.generationID); err != nil {
			return err
		}
		if _, err := k.startVoter(d); err != nil {
			return err
		}
	}
	if err := leader.await(leader.raft.AddVoter(id, raft.ServerAddress(id), 0, k.c.ChangeTimeout)); err != nil {
		return err
	}
	k.log.Info("added a drive to the control plane's voting members", "drive", num, "voter", string(id))
	return nil
}

// evacuate moves the voter off a drive that is being retired, so that the drive can be closed. If
// the move does not finish in time, the background loop that maintains the voters
// (Control.maintainVoters) completes it later. However, if the drive still has the only voter, the
// error is of kind Unavailable. If the other running voters are no majority, it is of kind Busy.
func (k *Control) evacuate(ctx context.Context, num uint16) error {
	s := k.State()
	if !s.Initialized() || s.Retired(num) {
		return nil
	}
	if !k.clustered() {
		return k.evacuateLocally(ctx, num)
	}
	return k.withLeader(ctx, func(*voter, time.Duration) error {
		return k.evacuateLocally(ctx, num)
	}, func(node disk.ID, _ time.Duration) (done bool, err error) {
		r, err := k.callLeader(ctx, node, methodEvacuate, evacuateRequest(num), 2*k.c.ChangeTimeout+callTimeout)
		switch {
		case errs.Is(err, errs.Denied) || errs.Is(err, errs.Unsupported):
			return true, errs.Wrap("cluster.evacuate", err)
		case err != nil || !r.leads:
			return false, err // Retrying is harmless.
		}
		return true, r.failed
	})
}

// evacuateLocally implements evacuate on the leader.
func (k *Control) evacuateLocally(ctx context.Context, num uint16) error {
	s := k.State()
	bad := func(n uint16) bool { return n == num || s.Retired(n) }
	end := time.Now().Add(2 * k.c.ChangeTimeout)
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for {
		var done bool
		var err error
		if k.clustered() {
			leader := k.leader()
			if leader == nil {
				// Leadership moved, perhaps because the leader was on that drive.
				return raft.ErrNotLeader
			}
			done, err = k.tryEvacuation(leader, num)
		} else {
			done, err = k.moveVoter(bad)
		}
		if done || time.Now().After(end) {
			break
		}
		if err != nil {
			k.log.Debug("failed to move a control plane member to another drive; will retry", "drive", num, "err", err)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return errs.Wrap("cluster.evacuate", ctx.Err())
		}
	}
	census, err := k.countVoters(num)
	if err != nil {
		return err
	}
	return census.checkRetirement()
}
