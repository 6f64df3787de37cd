package cluster

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file decides whether the control plane can do without a drive's voter. A retired drive is
// closed immediately and never returns. If the majority still needed its voter, no leader would be
// left to move that voter.

// voterCensus counts the voters from the point of view of a drive that is about to be retired.
type voterCensus struct {
	total            int
	runningElsewhere int  // running voters on other drives that are not retired
	onDrive          bool // The drive has a voter.
	runsOnDrive      bool // The drive's voter is running.
}

// needsDrive reports whether the voters would lose their majority if the drive were closed.
func (c voterCensus) needsDrive() bool { return c.runsOnDrive && 2*c.runningElsewhere <= c.total }

// checkRetirement returns an error if the drive must not be retired yet.
func (c voterCensus) checkRetirement() error {
	const op = "cluster.evacuate"
	switch {
	case c.onDrive && c.total == 1:
		return errs.E(op, errs.Unavailable,
			"the drive is the control plane's only voting member, and no other drive can take over that role")
	case c.needsDrive():
		// The kind is not Precondition, after which the CLI assumes an outdated plan and starts again.
		return errs.E(op, errs.Busy, "the control plane would lose its majority without this drive; "+
			"bring the offline drives back or replace them first (see `ostraka doctor`)")
	}
	return nil
}

// countVoters counts the voters on and apart from drive num. The leader must be in this process.
func (k *Control) countVoters(num uint16) (census voterCensus, err error) {
	leader := k.leader()
	if leader == nil && k.clustered() {
		return census, raft.ErrNotLeader
	} else if leader == nil {
		return census, errNoLeader
	}
	future := leader.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return census, errs.As("cluster.evacuate", errs.Unavailable, err)
	}

	state := k.State()
	reports := k.recentReports()
	for _, server := range future.Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		census.total++
		drive := driveOf(server.ID)
		reported := reports[state.nodeOf(server.ID)].drives[drive]
		running := k.localServer(server.ID) != nil || reported.server == server.ID && reported.runs
		if drive == num {
			census.onDrive = true
			census.runsOnDrive = running
		} else if running && !state.Retired(drive) {
			census.runningElsewhere++
		}
	}
	return census, nil
}

// tryEvacuation performs the next step of an evacuation in a cluster. It returns true if no further
// step is needed, or if none is possible and the drive's voter can stay.
func (k *Control) tryEvacuation(leader *voter, num uint16) (done bool, err error) {
	// This check precedes the step, so that a report that arrives after the step does not count.
	informed := k.knowsOnlineDrives(leader)
	if done, err := k.moveVoterOff(num); !done {
		return false, err
	}
	census, err := k.countVoters(num)
	if err != nil {
		return false, err
	}
	if !census.onDrive {
		return true, nil
	}
	// Waiting can help a drive that the majority needs, because another voter's report may be late.
	awaitsVoter := census.total > 1 && census.needsDrive()
	return informed && !awaitsVoter, nil
}

// knowsOnlineDrives reports whether every node has had time to report to the leader. Until then, a new
// leader cannot tell an offline drive from one that could take over a voter.
func (k *Control) knowsOnlineDrives(leader *voter) bool {
	if len(k.onlineDriveNums()) == len(k.State().unretiredDrives()) {
		return true
	}
	term := leader.raft.CurrentTerm()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.reports.hasAwaitedReports(term)
}

// isDrained reports whether the open plan removes a drive, and has taken it out of all partitions.
func (s *State) isDrained(num uint16) bool {
	plan, open := s.Plan()
	return open && slices.Contains(plan.Leaving, num) && len(s.layout.PartitionsOf(num)) == 0
}
