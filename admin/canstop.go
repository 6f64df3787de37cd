package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// StopCheck reports whether a node can be stopped without an outage. It is the response of GET
// nodes/can-stop and POST nodes/reserve.
type StopCheck struct {
	Node string `json:"node"` // name
	ID   string `json:"id"`   // 32 hex digits
	// Safe is true only if it was verified that, without the node, every acknowledged object stays
	// readable, and writes and the control plane keep their quorum.
	Safe bool `json:"safe"`
	// Unknown is true if the node is not reported as safe because information is missing.
	Unknown bool     `json:"unknown,omitempty"`
	Reasons []string `json:"reasons"` // why the node cannot be stopped; empty if Safe is true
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

// Restarts decides whether the nodes of a cluster can be stopped. Nodes are specified by name or ID.
type Restarts interface {
	// CanStop changes nothing. If node is empty, it checks this process.
	CanStop(ctx context.Context, node string) (StopCheck, error)
	// CanStopEach is like CanStop for every node.
	CanStopEach(ctx context.Context) ([]StopCheck, error)
	// Reserve is like CanStop, but also reserves the node if it can be stopped. No other node can be
	// stopped until the node has restarted and caught up, or the duration d has passed.
	Reserve(ctx context.Context, node string, d time.Duration) (StopCheck, error)
	// Unreserve ends the node's reservation, and reports whether it had one.
	Unreserve(ctx context.Context, node string) (bool, error)
}

// restarts returns h.Restarts, after checking that the request names a node.
func (h *Handler) restarts(node string) (Restarts, error) {
	const op = "admin.canStop"
	switch {
	case h.Restarts == nil:
		return nil, errs.E(op, errs.Precondition, "this is a standalone server: stopping it makes all objects unavailable")
	case node == "":
		return nil, errs.E(op, errs.Invalid, "node is required: specify the name or ID of a node")
	}
	return h.Restarts, nil
}

func (h *Handler) canStop(r *http.Request) (StopCheck, error) {
	node := r.URL.Query().Get("node")
	restarts, err := h.restarts(node)
	if err != nil {
		return StopCheck{}, err
	}
	return restarts.CanStop(r.Context(), node)
}

func (h *Handler) canStopEach(r *http.Request) (all StopChecks, err error) {
	all.Nodes = []StopCheck{}
	if h.Restarts != nil {
		all.Nodes, err = h.Restarts.CanStopEach(r.Context())
	}
	return all, err
}

func (h *Handler) reserve(r *http.Request, q *ReserveRequest) (StopCheck, error) {
	restarts, err := h.restarts(q.Node)
	if err != nil {
		return StopCheck{}, err
	}
	d := DefaultReservation
	if q.Seconds != 0 {
		if q.Seconds < MinReservation.Seconds() || q.Seconds > MaxReservation.Seconds() {
			return StopCheck{}, errs.E("admin.reserve", errs.Invalid,
				fmt.Sprintf("a restart reservation must last between %.0f and %.0f seconds", MinReservation.Seconds(), MaxReservation.Seconds()))
		}
		d = time.Duration(q.Seconds * float64(time.Second))
	}
	return restarts.Reserve(r.Context(), q.Node, d)
}

func (h *Handler) unreserve(r *http.Request, q *NodeRequest) (Unreserved, error) {
	restarts, err := h.restarts(q.Node)
	if err != nil {
		return Unreserved{}, err
	}
	released, err := restarts.Unreserve(r.Context(), q.Node)
	return Unreserved{Released: released}, err
}
