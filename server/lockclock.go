package server

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// A gateway may not write the document of the lock clock, because it could then move lock time forward
// and end all retention periods. It sends only a retention date, and a node covers that date.

// objectLockClock returns the lock clock of the object store. On a cluster node, it also starts serving
// the gateways' requests.
func objectLockClock(s *stack) object.LockClock {
	x, isMember := s.peers.(clustered)
	switch {
	case !isMember:
	case s.gateway:
		return gatewayLockClock{s.locks, x.mesh, s.control}
	default:
		x.mesh.Handle(peer.MethodCoverLock, func(ctx context.Context, payload []byte) ([]byte, error) {
			if len(payload) != 8 {
				return nil, errs.E("server.coverLock", errs.Invalid, "malformed request")
			}
			return nil, s.locks.Cover(ctx, time.UnixMilli(int64(binary.BigEndian.Uint64(payload))))
		})
	}
	return s.locks
}

// allNodesOnline reports whether every other storage node is alive in gossip and responds to calls.
func allNodesOnline(p peers, st *cluster.State) bool {
	x, isMember := p.(clustered)
	if !isMember {
		return true
	}
	view := x.View()
	for _, n := range st.Nodes() {
		if n.ID == x.Self || n.Roles&cluster.RoleStorage == 0 {
			continue
		}
		member, isKnown := view.Member(n.ID)
		isReachable, _ := x.Reach.IsReachable(n.ID)
		if !isKnown || member.State != gossip.Alive || !isReachable {
			return false
		}
	}
	return true
}

// gatewayLockClock is the lock clock of a gateway.
type gatewayLockClock struct {
	*lockclock.Clock
	mesh    *peer.Mesh
	control lockclock.Control
}

// Cover implements object.LockClock.
func (g gatewayLockClock) Cover(ctx context.Context, until time.Time) error {
	// This succeeds if the date is already covered.
	if err := g.Clock.Cover(ctx, until); !errs.Is(err, errs.Denied) {
		return err
	}
	_, err := g.mesh.CallAnyNode(ctx, peer.MethodCoverLock, binary.BigEndian.AppendUint64(nil, uint64(until.UnixMilli())))
	if err != nil {
		return err
	}
	return g.control.Refresh(ctx)
}
