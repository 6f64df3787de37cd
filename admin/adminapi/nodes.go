package adminapi

import "time"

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
	// Degraded is true if a part of the cluster or the leader is unavailable. Unlike the reasons, it is
	// public.
	Degraded bool `json:"degraded,omitempty"`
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
