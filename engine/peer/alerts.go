package peer

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
)

// Alerts carries the calls with which the storage nodes agree on who sends alerts. It needs no
// leader. Nodes are identified by their IDs.
type Alerts struct{ mesh *Mesh }

// NewAlerts returns the transport of a member.
func NewAlerts(m *Member) Alerts { return Alerts{m.mesh} }

// Self returns this node.
func (a Alerts) Self() string { return a.mesh.self.String() }

// Others returns the other storage nodes that are alive.
func (a Alerts) Others() (nodes []string) {
	for _, id := range a.mesh.storageNodes() {
		nodes = append(nodes, id.String())
	}
	return nodes
}

// Call sends a request to one of Others.
func (a Alerts) Call(ctx context.Context, node string, request []byte) ([]byte, error) {
	for _, n := range a.mesh.control.Load().State().Nodes() {
		if n.ID.String() == node {
			return a.mesh.Client(n.ID).Call(ctx, methodAlerts, request)
		}
	}
	return nil, errs.E("peer.Alerts", errs.NotFound, "the node has left the cluster")
}

// Serve sets the function that responds to the requests of other nodes.
func (a Alerts) Serve(handle func(ctx context.Context, request []byte) ([]byte, error)) {
	a.mesh.Handle(methodAlerts, handle)
}
