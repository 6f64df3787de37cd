package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file is the leader's side of the exchange in voters_agent.go. It receives the reports of the
// nodes, and makes the changes to the Raft configuration that voters_cluster.go decides.

// handleReport decodes a report from another node and passes it to recordReport.
func (c *Control) handleReport(ctx context.Context, from disk.ID, payload []byte, response *reply) error {
	status, err := decodeReport(payload)
	if err != nil {
		return err
	}
	if status.gen.compare(response.gen) > 0 {
		c.wakeAgent()
	}
	return c.recordReport(ctx, from, status, response)
}

// recordReport records a report and fills in the instructions for the reporting node. It does
// nothing unless this process is the leader.
func (c *Control) recordReport(ctx context.Context, from disk.ID, status *report, response *reply) error {
	v := c.localLeader()
	if v == nil {
		return nil
	}
	s := c.State()
	c.mu.Lock()
	accepted := c.reports.record(s, from, status)
	c.mu.Unlock()
	if !accepted {
		// Another process is running with the same node ID. Ignore the duplicate's report, or its
		// drives would be mistaken for those of the real node.
		response.isLeader = true
		return nil
	}

	select {
	case c.membershipLock.LockChan() <- struct{}{}:
		defer c.membershipLock.Unlock()
	case <-ctx.Done():
		return errs.Wrap("cluster.report", ctx.Err())
	}
	s = c.State()
	_, registered := s.Node(from)
	hasOtherGeneration := status.gen != s.gen.generationID && status.applied > 0
	if !registered || hasOtherGeneration {
		// The node gets no instructions until it has registered and adopted the current generation.
		response.isLeader = true
		return nil
	}
	if err := c.instructNode(v, from, response); err != nil {
		return err
	}
	response.isLeader = true
	return nil
}

// instructNode adds to a reply the Raft servers that a node must drop, and the drives on which it
// must start one. The caller holds membershipLock.
func (c *Control) instructNode(leader *voter, node disk.ID, response *reply) error {
	m, err := c.currentMembership(leader, c.excludedDrives(nil))
	if err != nil {
		return err
	}
	_, start := m.nextStep()
	start = append(start, c.drivesToStart...)

	drop := m.serversToDrop(node, func(num uint16) bool { return slices.Contains(start, num) })
	if len(drop) > 0 {
		// Verify that this process is still the leader. A deposed leader must not tell a node to
		// drop a voter.
		if err := leader.await(leader.raft.VerifyLeader()); err != nil {
			return errs.As("cluster.report", errs.Unavailable, err)
		}
		c.mu.Lock()
		c.reports.pruneReport(node, drop)
		c.mu.Unlock()
	}
	for _, id := range drop {
		response.servers = append(response.servers, string(id))
	}

	for _, num := range start {
		hosted, online := m.reports[node].drives[num]
		if online && hosted.id == "" && !slices.Contains(response.drives, num) {
			response.drives = append(response.drives, num)
		}
	}
	return nil
}

// recentReports returns the recent reports of all nodes, including a fresh one for this node.
func (c *Control) recentReports() map[disk.ID]recentReport {
	own := c.makeReport()
	s := c.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reports.nodeReports[c.self()] = receivedReport{report: own, at: time.Now()}
	return c.reports.recent(s)
}

// onlineDriveNums returns the layout's drives that are online on this node or in a recent report,
// in ascending order.
func (c *Control) onlineDriveNums() (nums []uint16) {
	s := c.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		node, _ := s.NodeOfDrive(num)
		isOnlineElsewhere := node != c.self() && c.reports.isDriveOnline(node, num)
		if c.copies[num] != nil || isOnlineElsewhere {
			nums = append(nums, num)
		}
	}
	return nums
}

// currentMembership collects the information needed to choose the next change to the Raft
// configuration. The caller holds membershipLock.
func (c *Control) currentMembership(leader *voter, isExcluded func(num uint16) bool) (*membership, error) {
	future := leader.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return nil, err
	}
	isUnresponsive := func(node disk.ID) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.reports.isUnresponsive(node)
	}
	return &membership{
		state:          c.State(),
		servers:        future.Configuration().Servers,
		reports:        c.recentReports(),
		isExcluded:     isExcluded,
		isUnresponsive: isUnresponsive,
	}, nil
}

// excludedDrives returns a predicate that matches the drives that must not host a Raft server.
// These are retired drives, and drives that have been offline for the duration voterOfflineTimeout.
// If alsoExcluded is set, it matches further drives.
func (c *Control) excludedDrives(alsoExcluded func(num uint16) bool) func(num uint16) bool {
	s := c.State()
	c.mu.Lock()
	offlineSince := maps.Clone(c.reports.offlineSince)
	c.mu.Unlock()
	now := time.Now()
	return func(num uint16) bool {
		since, offline := offlineSince[num]
		isLongOffline := offline && now.Sub(since) >= voterOfflineTimeout
		return s.Retired(num) || isLongOffline || (alsoExcluded != nil && alsoExcluded(num))
	}
}

// reviewMembership tracks offline drives, applies pending Raft membership changes and removes
// inactive gateways. It runs on the leader of a cluster, where the background maintenance loop
// (Control.maintainVoters) calls it periodically.
func (c *Control) reviewMembership(leader *voter) {
	s := c.State()
	term := leader.raft.CurrentTerm()
	online := c.onlineDriveNums()
	now := time.Now()
	c.mu.Lock()
	c.reports.observeTerm(term, now)
	c.reports.observeDrives(s.unretiredDrives(), online, now)
	c.mu.Unlock()

	for range maxMembershipSteps {
		kind, _, err := c.stepMembership(nil)
		if err != nil {
			c.log.Debug("failed to change the control plane's voting members; will retry", "err", err)
		}
		if kind == noStep || err != nil {
			break
		}
	}
	c.storeVoters(leader)
	c.removeInactiveGateways(s, now)
	c.retryConfirmation()
}

// maxMembershipSteps limits the Raft membership changes in one call of reviewMembership.
const maxMembershipSteps = 32

// removeInactiveGateways removes nodes without drives that have not reported for a long time. Such
// nodes accumulate because a gateway gets a new ID at each start. If another node has since
// reported from the same address, the timeout is shortened to voterOfflineTimeout.
//
// For a new node, the timeout starts when the leader first sees the node. Without this rule, a new
// node could be removed before its first report: the previous node at the same address may have
// reported a moment ago, which shortens the timeout.
func (c *Control) removeInactiveGateways(s *State, now time.Time) {
	for _, n := range s.nodes {
		if n.Roles&RoleStorage != 0 {
			continue
		}
		c.mu.Lock()
		lastSeen, addressReused := c.reports.observeGateway(s, n, now)
		c.mu.Unlock()
		timeout := c.config.gatewayExpiry
		if addressReused {
			timeout = min(timeout, voterOfflineTimeout)
		}
		if n.ID != c.self() && now.Sub(lastSeen) >= timeout && len(s.DrivesOf(n.ID)) == 0 {
			c.removeGateway(n.ID)
			return // One removal per round is enough.
		}
	}
}

// removeGateway makes one attempt to remove an inactive gateway. After a failure, a later round of
// removeInactiveGateways tries again.
func (c *Control) removeGateway(id disk.ID) {
	ctx, cancel := context.WithTimeout(context.Background(), c.config.ChangeTimeout)
	defer cancel()
	if c.config.Forgets != nil {
		if err := c.config.Forgets(ctx, id); err != nil {
			return
		}
	}
	if err := c.RemoveNode(ctx, id); err == nil {
		c.log.Info("removed an inactive gateway from the cluster", "node", id)
	}
}

// moveVoterOff performs the next step toward moving a voter off a drive. It returns true if the
// drive has no voter or if no further step is possible.
func (c *Control) moveVoterOff(num uint16) (done bool, err error) {
	kind, pending, err := c.stepMembership(func(n uint16) bool { return n == num })
	if kind != noStep || pending || err != nil {
		return false, err
	}
	return true, nil
}

// stepMembership performs the next step toward the desired Raft membership. pending is true if a
// server must start or catch up before the next step.
func (c *Control) stepMembership(alsoExcluded func(num uint16) bool) (kind stepKind, pending bool, err error) {
	leader := c.localLeader()
	if leader == nil {
		return noStep, false, errNoLeader
	}
	c.membershipLock.Lock()
	defer c.membershipLock.Unlock()
	m, err := c.currentMembership(leader, c.excludedDrives(alsoExcluded))
	if err != nil {
		return noStep, false, err
	}

	change, start := m.nextStep()
	c.drivesToStart = start
	for _, num := range start {
		if hosted, online := m.reports[c.self()].drives[num]; online && hosted.id == "" {
			if err := c.startServerOnDrive(num, m.state.gen.generationID); err != nil {
				return noStep, true, err
			}
		}
	}

	if change.kind == noStep {
		return noStep, len(start) > 0, nil
	}
	switch change.kind {
	case addLearner:
		err = leader.await(leader.raft.AddNonvoter(change.id, raft.ServerAddress(change.id), 0, c.config.ChangeTimeout))
	case addVoter:
		err = c.promote(leader, change.id)
	default:
		err = c.demoteOrRemove(leader, change)
	}

	if err == nil {
		c.log.Info("Raft membership changed", "change", change.kind.String(), "server", string(change.id))
	}
	return change.kind, false, err
}

// promote turns a learner into a voter.
//
// It works around a race in the raft library. The library replicates the configuration change
// before it counts the learner as a voter. If the learner acknowledges the change between these two
// steps, the library discards the acknowledgment. If that acknowledgment is needed for a majority,
// the change commits only together with a later log entry. promote therefore appends an entry if
// the change takes too long.
func (c *Control) promote(leader *voter, id raft.ServerID) error {
	future := leader.raft.AddVoter(id, raft.ServerAddress(id), 0, c.config.ChangeTimeout)
	// The Barrier call returns when raft accepts the entry or shuts down.
	timer := time.AfterFunc(voterCheckInterval, func() { leader.raft.Barrier(0) })
	defer timer.Stop()
	return leader.await(future)
}

// demoteOrRemove demotes a voter or removes a server. If the affected server is the leader, it
// first tries to transfer leadership to another server. It makes one such attempt per term (see
// transferToOtherVoter).
func (c *Control) demoteOrRemove(leader *voter, change step) error {
	if change.id == leader.id {
		if term := leader.raft.CurrentTerm(); leader.transferTerm != term {
			leader.transferTerm = term
			return leader.await(leader.raft.LeadershipTransfer())
		}
		// Remove the leader instead of demoting it: raft would stop a demoted leader but keep it as
		// a member.
		change.kind = removeServer
	}
	if change.kind == demoteVoter {
		return leader.await(leader.raft.DemoteVoter(change.id, 0, c.config.ChangeTimeout))
	}
	return leader.await(leader.raft.RemoveServer(change.id, 0, c.config.ChangeTimeout))
}

// String describes the change for the log.
func (s stepKind) String() string {
	return [...]string{"none", "learner added", "voter added", "voter demoted to learner", "server removed"}[s]
}
