package cluster

import (
	"strconv"

	"github.com/hashicorp/raft"
)

// elect makes a voter start an election immediately. In a standalone process, voters need no
// timeout to detect a missing leader, because the process knows when voters start and when the
// leader's drive fails. Their heartbeats can therefore be as infrequent as in a cluster.
//
// elect sends TimeoutNow, the leadership transfer message, to the voter with the most recent log,
// because no other voter is sure to win. It does nothing in a multi-node cluster, if there is a
// leader, or if too few voters are running.
func (k *Control) elect() {
	if k.networked() {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return
	}
	var best *voter
	var term, index uint64
	for _, v := range k.voters {
		if v.raft.State() == raft.Leader {
			return
		}
		t, err := strconv.ParseUint(v.raft.Stats()["last_log_term"], 10, 64)
		if i := v.raft.LastIndex(); err == nil && (best == nil || t > term || t == term && i > index) {
			best, term, index = v, t, i
		}
	}
	if best == nil || !k.electable(best) {
		return
	}
	k.tasks.Go(func() {
		// This goroutine cannot block for long: the transport fails TimeoutNow after ten times the
		// timeout given here.
		_, from := raft.NewInmemTransportWithTimeout("", heartbeat/10)
		from.Connect(best.trans.LocalAddr(), best.trans.InmemTransport)
		if err := from.TimeoutNow(best.id, best.trans.LocalAddr(), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, &raft.TimeoutNowResponse{}); err != nil {
			k.log.Debug("failed to trigger a control plane leader election", "drive", best.num, "err", err)
		}
	})
}

// electable reports whether a majority of the voters in v's configuration are running. A candidate
// without a majority would have to wait for its election to time out before it could win another.
// The caller holds mu.
func (k *Control) electable(v *voter) bool {
	local, all := 0, 0
	for _, s := range v.raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		all++
		if is := k.voters[driveOf(s.ID)]; is != nil && is.id == s.ID {
			local++
		}
	}
	return 2*local > all
}
