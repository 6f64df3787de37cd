package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file has the steps of a recovery that concern the other nodes of a cluster: finding out which
// of them are running, and stopping their Raft servers.

// stopTimeout is how long a node may take to stop its Raft servers, which can wait for a slow write.
const stopTimeout = 3 * writeTimeout

// peerStatus summarizes the other nodes' status before a recovery. It omits rivals.
type peerStatus struct {
	reached   []disk.ID       // the nodes that have responded
	running   map[string]bool // their running Raft servers
	hasLeader bool            // One of them is the leader, or has just heard from it.
}

// queryPeers queries the other nodes for their running servers, and adopts their states if they are
// newer. It stops nothing.
func (c *Control) queryPeers(ctx context.Context) (status peerStatus) {
	if !c.hasNetwork() {
		return status
	}
	status.running = map[string]bool{}
	var mu sync.Mutex // guards status
	var queries sync.WaitGroup
	own := appendGenerationID(nil, c.State().gen.generationID)
	for _, node := range c.peers() {
		queries.Go(func() {
			response, err := c.call(ctx, node, methodHello, own, callTimeout)
			if err != nil {
				return
			}
			c.catchUpWithReply(ctx, node, response)
			if c.CheckHistory(node) != nil {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			status.reached = append(status.reached, node)
			status.hasLeader = status.hasLeader || response.isLeader || response.hasLeader
			for _, id := range response.servers {
				status.running[id] = true
			}
		})
	}
	queries.Wait()
	return status
}

// catchUpWithReply fetches a node's state, unless its reply shows that the node has no newer one. It
// returns false if the local state may still be missing changes of that node.
func (c *Control) catchUpWithReply(ctx context.Context, node disk.ID, response *reply) bool {
	s := c.State()
	isIncluded := response.index == 0 || response.gen == s.gen.generationID && response.index <= s.Applied
	return isIncluded || c.pullState(ctx, node)
}

// countUnretiredDrives returns the number of the nodes' drives that are in the layout and not retired.
func (s *State) countUnretiredDrives(nodes []disk.ID) (count int) {
	for _, d := range s.layout.Drives() {
		if slices.Contains(nodes, d.Node) && !s.Retired(d.Num) {
			count++
		}
	}
	return count
}

// possibleMajority returns the nodes that can have voters and that are not accounted for, if they
// could be a working majority. Otherwise it returns nil.
//
// The voters may have moved since this process last heard of them: a voter whose drive has failed
// since can have helped to commit that. Any two drives can therefore have a majority by now. One drive
// can only if it has the sole voter.
func (s *State) possibleMajority(voters []Voter, isAccountedFor func(disk.ID) bool) (nodes []Node) {
	var ids []disk.ID
	hostedVoters := 0
	for _, n := range s.nodes {
		hosted := 0
		for _, v := range voters {
			if s.nodeOf(raft.ServerID(v.ID)) == n.ID {
				hosted++
			}
		}
		canHaveVoters := hosted > 0 || s.countUnretiredDrives([]disk.ID{n.ID}) > 0
		if canHaveVoters && !isAccountedFor(n.ID) {
			nodes = append(nodes, n)
			ids = append(ids, n.ID)
			hostedVoters += hosted
		}
	}

	hasKnownMajority := 2*hostedVoters > len(voters)
	if len(voters) == 0 || hasKnownMajority || s.countUnretiredDrives(ids) >= 2 {
		return nodes
	}
	return nil
}

// UniqueName returns an argument by which commands accept a node: its name, or its ID if another node
// has the same name.
func (s *State) UniqueName(n Node) string {
	isShared := slices.ContainsFunc(s.nodes, func(other Node) bool { return other.Name == n.Name && other.ID != n.ID })
	if n.Name == "" || isShared {
		return n.ID.String()
	}
	return n.Name
}

// CheckReachable returns an error of kind Precondition if one of the nodes that the operator has
// declared lost has responded.
func (r *Recovery) CheckReachable(lost []disk.ID) error {
	for _, id := range lost {
		if slices.Contains(r.reached, id) {
			node, _ := r.state.Node(id)
			return errs.E("cluster.Recover", errs.Precondition,
				"node "+r.state.UniqueName(node)+" is not lost, because it responds; omit it from --lost")
		}
	}
	return nil
}

// checkLost returns an error of kind Precondition unless lost includes all of r.Unreachable, and no
// node that has responded.
func (r *Recovery) checkLost(lost []disk.ID) error {
	if err := r.CheckReachable(lost); err != nil {
		return err
	}
	var flags []string
	isComplete := true
	for _, n := range r.Unreachable {
		flags = append(flags, "--lost "+r.state.UniqueName(n))
		isComplete = isComplete && slices.Contains(lost, n.ID)
	}
	if isComplete {
		return nil
	}
	return errs.E("cluster.Recover", errs.Precondition, "nothing was changed, because the unreachable nodes could be a working "+
		"majority. If they are only cut off, repair the network. If they are permanently lost, add "+strings.Join(flags, " "))
}

// stopPeers stops the old generation on the storage nodes that the plan has reached, and then fetches
// their states. Afterward, the local state has every change that these nodes have acknowledged, and
// they can help to commit no other.
func (c *Control) stopPeers(ctx context.Context, plan *Recovery) error {
	request := appendGenerationID(nil, plan.state.gen.generationID)
	failures := make([]error, len(plan.reached))
	var calls sync.WaitGroup
	for i, id := range plan.reached {
		if id == c.self() || !plan.state.isStorageNode(id) {
			continue
		}
		calls.Go(func() {
			response, err := c.call(ctx, id, methodStop, request, stopTimeout)
			if errs.Is(err, errs.Unsupported) {
				// Release 0.8.0 stops its servers only when it adopts the new generation.
				response, err = c.call(ctx, id, methodHello, request, callTimeout)
			}
			if err == nil && !c.catchUpWithReply(ctx, id, response) {
				err = errors.New("its configuration could not be fetched")
			}
			if err != nil {
				node, _ := plan.state.Node(id)
				failures[i] = &errs.Error{Op: "cluster.Recover", Kind: errs.Unavailable, Err: err,
					Msg: "the recovery was interrupted at node " + plan.state.UniqueName(node) + "; run the command again"}
			}
		})
	}
	calls.Wait()
	return cmp.Or(failures...)
}

var errOtherRecovery = errs.E("cluster.Recover", errs.Unavailable,
	"another recovery of the control plane has started; run `ostraka doctor` to see whether it has succeeded")

// handleStop stops the local Raft servers for another node's recovery, and replies with the position of
// the state afterward. It deletes their rows, so that a restart does not revive them. If the recovery
// is abandoned and the old generation has a leader after all, that leader adds new servers.
func (c *Control) handleStop(payload []byte, response *reply) error {
	gen, err := decodeGenerationID(payload)
	if err != nil {
		return err
	}
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	if s := c.State(); s.hasCommitted() && s.gen.compare(gen) > 0 {
		return errOtherRecovery
	}

	c.stopAllVoters()
	c.mu.Lock()
	writers := maps.Clone(c.copies)
	c.mu.Unlock()
	for num, writer := range writers {
		if !writer.isSlow() {
			c.deleteVoterRows(num, writer)
		}
	}

	s := c.State()
	response.gen = s.gen.generationID
	response.index = s.Applied
	return nil
}
