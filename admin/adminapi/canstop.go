package adminapi

import "time"

// StopCheck reports whether a node can be stopped without an outage. It is the response of GET
// nodes/can-stop and POST nodes/reserve.
type StopCheck struct {
	Node string `json:"node"` // name
	ID   string `json:"id"`   // 32 hex digits
	// Safe is true only if it was verified that, without the node, every acknowledged object stays
	// readable, and writes and the control plane keep their quorum.
	Safe bool `json:"safe"`
	// Unknown is true if the node is not reported as safe because information is missing.
	Unknown bool `json:"unknown,omitempty"`
	// Permanent is true if waiting does not help: the cluster would need the node even if all other
	// nodes were online and up to date.
	Permanent bool     `json:"permanent,omitempty"`
	Reasons   []string `json:"reasons"` // why the node cannot be stopped; empty if Safe is true
	// Reservation is the cluster's current reservation, which may be for another node.
	Reservation *Reservation `json:"reservation,omitempty"`
}

// Reservation is the exclusive right to stop one node.
type Reservation struct {
	Node    string    `json:"node"` // name
	Expires time.Time `json:"expires"`
}

// StopChecks is the response of GET nodes/can-stop/all. Each result assumes that no other node is
// stopped.
type StopChecks struct {
	Nodes []StopCheck `json:"nodes"`
}

// ReserveRequest is the body of POST nodes/reserve.
type ReserveRequest struct {
	Node string `json:"node"` // name or ID
	// Seconds is the time until the reservation expires. If it is 0, the reservation lasts for 15
	// minutes.
	Seconds float64 `json:"seconds,omitempty"`
}

// Unreserved is the response of POST nodes/unreserve.
type Unreserved struct {
	Released bool `json:"released"` // false if the node was not reserved
}

// These are the default duration of a reservation and its valid range.
const (
	DefaultReservation = 15 * time.Minute
	MinReservation     = time.Second
	MaxReservation     = 24 * time.Hour
)
