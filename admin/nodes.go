package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/retry"
)

// noLeader is the start of the message that is shown while the control plane has no leader.
const noLeader = "the control plane has no leader, so buckets, keys, drives and nodes cannot be changed. Object requests still work if enough drives are online. Details: "

func (h *Handler) noLeaderReason() string {
	if h.Config.NoLeader == nil {
		return ""
	}
	why := h.Config.NoLeader()
	if why != "" {
		why = noLeader + why
	}
	return why
}

const (
	// electionWait is how long a diagnosis waits for an election that can succeed.
	electionWait = 3 * time.Second
	electionPoll = 20 * time.Millisecond
)

// noLeaderAfterElection returns the result of Config.NoLeader. While most voters are running, it first
// waits for their election, which follows every failure of the leader's drive.
func (h *Handler) noLeaderAfterElection(ctx context.Context) string {
	if h.Config.NoLeader == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	for {
		why := h.Config.NoLeader()
		if why == "" || !h.mostVotersRun() || !retry.Sleep(ctx, electionPoll) {
			return why
		}
	}
}

func (h *Handler) mostVotersRun() bool {
	if h.Voters == nil {
		return false
	}
	voters := h.Voters()
	running := 0
	for _, v := range voters {
		if v.Here {
			running++
		}
	}
	return 2*running > len(voters)
}

// allNodes returns the nodes of the cluster, or nil in a standalone server.
func (h *Handler) allNodes(ctx context.Context) []adminapi.NodeStatus {
	if h.Nodes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sampleWait)
	defer cancel()
	return h.Nodes(ctx)
}

// missing describes the offline nodes and drives, and the blocked partitions. It makes no network
// calls.
func (h *Handler) missing() (list []string) {
	if h.Nodes == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // With a canceled context, Nodes uses only local knowledge.
	for _, n := range h.Nodes(ctx) {
		if len(n.Away) == 0 {
			continue
		}
		what := "drive"
		if len(n.Away) > 1 {
			what = "drives"
		}
		text := fmt.Sprintf("%s %s of node %s", what, joinNumbers(n.Away), n.Name)
		if n.State != "alive" {
			text = fmt.Sprintf("node %s (%s), with %s %s", n.Name, n.State, what, joinNumbers(n.Away))
		} else if n.Unreachable != "" {
			text = fmt.Sprintf("node %s (running but unreachable: %s), with %s %s", n.Name, n.Unreachable, what, joinNumbers(n.Away))
		}
		list = append(list, text)
	}
	if n, until := h.stalledPartitions(); n > 0 {
		list = append(list, adminapi.DescribeStalled(n, h.Layout().Partitions(), until))
	}
	return list
}

func (h *Handler) nodeWarnings() []string {
	if h.Warnings == nil {
		return h.bucketWarnings()
	}
	return append(h.Warnings(), h.bucketWarnings()...)
}

func (h *Handler) nodes(r *http.Request) (*adminapi.NodeList, error) { return h.nodeList(r), nil }

func (h *Handler) nodeList(r *http.Request) *adminapi.NodeList {
	l := &adminapi.NodeList{Nodes: h.allNodes(r.Context()), Missing: h.missing()}
	l.Warnings = h.nodeWarnings()
	if l.Nodes == nil {
		l.Nodes = []adminapi.NodeStatus{}
	}
	if l.Missing == nil {
		l.Missing = []string{}
	}
	return l
}
