package peer

import (
	"sync/atomic"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/freshness"
)

// revisions connects the revisions in RPC replies to the control plane, which starts after the mesh.
type revisions struct {
	control *atomic.Pointer[cluster.Control]
	gateway bool
}

// own returns the revision that this process reports. A gateway reports none.
func (r revisions) own() freshness.Revision {
	if c := r.control.Load(); c != nil && !r.gateway {
		return c.State().Revision()
	}
	return freshness.Revision{}
}

// observe passes the revision in a node's reply to the control plane.
func (r revisions) observe(from [16]byte, revision freshness.Revision) {
	if c := r.control.Load(); c != nil {
		c.Follower.Observe(from, revision)
	}
}
