package admin

import (
	"context"
	"net/http"
	"slices"
)

// Scope determines what a gateway does with the requests of a route.
type Scope int

const (
	// Forwarded requests are passed to a node unchanged, and the node authorizes them. This is the
	// default, so a new route works through a gateway without giving the gateway any authority.
	Forwarded Scope = iota
	// Local requests are served by the process that receives them.
	Local
	// Secret requests are rejected by gateways. See ForSecrets.
	Secret
)

// localRoutes lists the GET routes that every process serves itself. They describe that process or
// its view of the cluster, or they stream their response, which forwarding does not support.
var localRoutes = []string{
	"info", "status", "history", "profile", "drives", "heal", "nodes", "nodes/can-stop", "nodes/can-stop/all",
	"trace", "top", "may", "usage/mine", "buckets/mine",
}

// ScopeOf returns the scope of a route. The path is relative to BasePath.
func ScopeOf(method, path string) Scope {
	switch {
	case ForSecrets(path):
		return Secret
	case method != http.MethodPost && slices.Contains(localRoutes, path):
		return Local
	}
	return Forwarded
}

// AcceptsForwarded reports whether a node serves a request that another process has passed on. Of
// the local routes, it serves only those that can select a node.
func AcceptsForwarded(method, path string) bool {
	scope := ScopeOf(method, path)
	return scope == Forwarded || scope == Local && slices.Contains(nodeRoutes, path)
}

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
