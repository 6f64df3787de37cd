package admin

import (
	"context"
	"net/http"
)

// RouteOf returns the route that a request addresses, even if it is disabled in this process. If there
// is none, it returns the zero Route.
func (h *Handler) RouteOf(r *http.Request) Route { return h.declared[r.Method+" "+r.URL.Path] }

// AcceptsForwarded reports whether a node serves a request that another process has passed on. Of
// the local routes, it serves only those that can select a node.
func (x Route) AcceptsForwarded() bool { return !x.Secret && (!x.Local || x.PerNode) }

// Serves reports whether this process has a route for a request.
func (h *Handler) Serves(r *http.Request) bool {
	_, pattern := h.mux.Handler(r)
	return pattern != "/"
}

// Hop tells how a request reached this process.
type Hop int

const (
	// Direct means that the client sent the request to this process.
	Direct Hop = iota
	// ViaGateway means that a gateway chose this node, so the request does not imply this node's
	// drives.
	ViaGateway
	// Relayed means that another process found that the request concerns this node. The request is
	// not relayed again.
	Relayed
)

type hopKey struct{}

// WithHop returns the context for a request that another process has passed on.
func WithHop(ctx context.Context, hop Hop) context.Context {
	return context.WithValue(ctx, hopKey{}, hop)
}

// HopOf returns how a request reached this process.
func HopOf(r *http.Request) Hop { return hopOf(r) }

func hopOf(r *http.Request) Hop {
	hop, _ := r.Context().Value(hopKey{}).(Hop)
	return hop
}
