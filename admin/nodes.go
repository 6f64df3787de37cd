package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// NodeStatus describes one node of the cluster.
type NodeStatus struct {
	ID      string   `json:"id"` // 32 hex digits
	Name    string   `json:"name"`
	Zone    string   `json:"zone"`
	Roles   []string `json:"roles"` // gateway, storage
	Address string   `json:"address"`
	S3      string   `json:"s3,omitempty"`
	// State is alive, failed (not responding), left (shut down cleanly) or unknown.
	State string `json:"state"`
	// when the responding node observed the state change; null if unknown
	Since    *time.Time `json:"since"`
	Flapping bool       `json:"flapping,omitempty"`
	// Unreachable explains why the responding node cannot reach this node although it is alive. Its
	// drives then count as offline.
	Unreachable string   `json:"unreachable,omitempty"`
	Self        bool     `json:"self,omitempty"`    // true for the responding node
	Leader      bool     `json:"leader,omitempty"`  // true for the control plane leader
	Start       uint64   `json:"start,omitempty"`   // number of the node's last start, if any
	Version     string   `json:"version,omitempty"` // Ostraka version, if the node reports it
	Members     []uint16 `json:"drive_numbers"`     // the node's drives in the layout
	Away        []uint16 `json:"drives_away"`       // the subset of Members that is offline
	// as reported by the node; empty if it does not respond
	Drives []DriveStatus `json:"drives,omitempty"`
}

// NodeList is the response of GET /-/admin/v1/nodes.
type NodeList struct {
	Nodes   []NodeStatus `json:"nodes"`
	Missing []string     `json:"missing"` // descriptions of the unavailable parts of the cluster
	// Warnings are messages for the operator, such as rejected copies of nodes, key problems, and
	// side effects of the request.
	Warnings []string `json:"warnings,omitempty"`
}

// Readiness is the response of GET /-/ready.
type Readiness struct {
	Status string `json:"status"`           // "ready" or "not ready"
	Reason string `json:"reason,omitempty"` // why the server is not ready
	// descriptions of the unavailable parts of the cluster
	Missing []string `json:"missing,omitempty"`
	// Writes is true if all partitions are writable. Otherwise WritesReason or Reason explains why
	// not.
	Writes       bool   `json:"writes"`
	WritesReason string `json:"writes_reason,omitempty"`
	// NoLeader explains which operations are unavailable if the control plane has no leader. A
	// missing leader does not affect readiness.
	NoLeader string `json:"no_leader,omitempty"`
}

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

// allNodes returns the nodes of the cluster, or nil in a standalone server.
func (h *Handler) allNodes(ctx context.Context) []NodeStatus {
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
		list = append(list, DescribeStalled(n, h.Layout().Partitions(), until))
	}
	return list
}

func (h *Handler) nodeWarnings() []string {
	if h.Warnings == nil {
		return h.bucketWarnings()
	}
	return append(h.Warnings(), h.bucketWarnings()...)
}

func (h *Handler) nodes(r *http.Request) (*NodeList, error) { return h.nodeList(r), nil }

func (h *Handler) nodeList(r *http.Request) *NodeList {
	l := &NodeList{Nodes: h.allNodes(r.Context()), Missing: h.missing()}
	l.Warnings = h.nodeWarnings()
	if l.Nodes == nil {
		l.Nodes = []NodeStatus{}
	}
	if l.Missing == nil {
		l.Missing = []string{}
	}
	return l
}
