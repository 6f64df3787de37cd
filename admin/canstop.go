package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// Restarts decides whether the nodes of a cluster can be stopped. Nodes are specified by name or ID.
type Restarts interface {
	// CanStop changes nothing. If node is empty, it checks this process.
	CanStop(ctx context.Context, node string) (adminapi.StopCheck, error)
	// CanStopEach is like CanStop for every node.
	CanStopEach(ctx context.Context) ([]adminapi.StopCheck, error)
	// Reserve is like CanStop, but also reserves the node if it can be stopped. No other node can be
	// stopped until the node has restarted and caught up, or the duration d has passed.
	Reserve(ctx context.Context, node string, d time.Duration) (adminapi.StopCheck, error)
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

func (h *Handler) canStop(r *http.Request) (adminapi.StopCheck, error) {
	node := r.URL.Query().Get("node")
	restarts, err := h.restarts(node)
	if err != nil {
		return adminapi.StopCheck{}, err
	}
	return restarts.CanStop(r.Context(), node)
}

func (h *Handler) canStopEach(r *http.Request) (all adminapi.StopChecks, err error) {
	all.Nodes = []adminapi.StopCheck{}
	if h.Restarts != nil {
		all.Nodes, err = h.Restarts.CanStopEach(r.Context())
	}
	return all, err
}

func (h *Handler) reserve(r *http.Request, q *adminapi.ReserveRequest) (adminapi.StopCheck, error) {
	restarts, err := h.restarts(q.Node)
	if err != nil {
		return adminapi.StopCheck{}, err
	}
	d := adminapi.DefaultReservation
	if q.Seconds != 0 {
		if q.Seconds < adminapi.MinReservation.Seconds() || q.Seconds > adminapi.MaxReservation.Seconds() {
			return adminapi.StopCheck{}, errs.E("admin.reserve", errs.Invalid,
				fmt.Sprintf("a restart reservation must last between %.0f and %.0f seconds", adminapi.MinReservation.Seconds(), adminapi.MaxReservation.Seconds()))
		}
		d = time.Duration(q.Seconds * float64(time.Second))
	}
	return restarts.Reserve(r.Context(), q.Node, d)
}

func (h *Handler) unreserve(r *http.Request, q *adminapi.NodeRequest) (adminapi.Unreserved, error) {
	restarts, err := h.restarts(q.Node)
	if err != nil {
		return adminapi.Unreserved{}, err
	}
	released, err := restarts.Unreserve(r.Context(), q.Node)
	return adminapi.Unreserved{Released: released}, err
}
