package cluster

import (
	"strconv"

	"github.com/hashicorp/raft"
)

// triggerElection makes a voter start an election immediately. In a standalone process, voters need
// no timeout to detect a missing leader, because the process knows when voters start and when the
// leader's drive fails. Their heartbeats can therefore be as infrequent as in a cluster.
//
// It sends TimeoutNow, the leadership transfer message, to the voter with the most recent log,
// because no other voter is sure to win. It does nothing in a multi-node cluster, if there is a
// leader, or if too few voters are running.
func (c *Control) triggerElection() {
	if c.hasNetwork() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}

	var best *voter
	var bestTerm, bestIndex, highestTerm uint64
	for _, v := range c.voters {
		if v.raft.State() == raft.Leader {
			return
		}
		highestTerm = max(highestTerm, v.raft.CurrentTerm())
		term, err := strconv.ParseUint(v.raft.Stats()["last_log_term"], 10, 64)
		index := v.raft.LastIndex()
		isMoreRecent := term > bestTerm || (term == bestTerm && index > bestIndex)
		if err == nil && (best == nil || isMoreRecent) {
			best = v
			bestTerm = term
			bestIndex = index
		}
	}
	if best != nil && c.hasLocalMajority(best) {
		c.tasks.Go(func() { c.sendTimeoutNow(best, highestTerm) })
	}
}

// sendTimeoutNow makes a local voter start an election in a term after highestTerm. It cannot block
// for long: the transport fails a request after ten times its timeout.
func (c *Control) sendTimeoutNow(v *voter, highestTerm uint64) {
	_, sender := raft.NewInmemTransportWithTimeout("", baseInterval/10)
	address := v.transport.LocalAddr()
	sender.Connect(address, v.transport.InmemTransport)
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	if v.raft.CurrentTerm() < highestTerm {
		// Another voter may have voted in that term already. A vote request with an empty log is
		// never granted, but its receiver adopts the term.
		vote := &raft.RequestVoteRequest{RPCHeader: header, Term: highestTerm, LeadershipTransfer: true}
		if err := sender.RequestVote(v.id, address, vote, &raft.RequestVoteResponse{}); err != nil {
			c.log.Debug("failed to advance the term of a control plane member", "drive", v.num, "err", err)
		}
	}
	request := &raft.TimeoutNowRequest{RPCHeader: header}
	if err := sender.TimeoutNow(v.id, address, request, &raft.TimeoutNowResponse{}); err != nil {
		c.log.Debug("failed to trigger a control plane leader election", "drive", v.num, "err", err)
	}
}

// hasLocalMajority reports whether a majority of the voters in v's configuration are running. A
// candidate without a majority would have to wait for its election to time out before it could win
// another. The caller holds mu.
func (c *Control) hasLocalMajority(v *voter) bool {
	runningVoters := 0
	allVoters := 0
	for _, server := range v.raft.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		allVoters++
		if running := c.voters[driveOf(server.ID)]; running != nil && running.id == server.ID {
			runningVoters++
		}
	}
	return 2*runningVoters > allVoters
}
