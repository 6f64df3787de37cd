package peer

import (
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// startToken returns the token that identifies this start of the process to its peers.
func (m *Mesh) startToken() string {
	c := m.control.Load()
	if c == nil {
		return ""
	}
	return c.StartProof()
}

// rejectSuperseded rejects calls to and from a process that has been superseded, which means that
// another process has since started as the same node. It allows control plane calls, because that
// is how the process learns that it was superseded. It treats a node whose control plane history has
// diverged in the same way.
func (m *Mesh) rejectSuperseded(peer rpc.Peer, method rpc.Method) error {
	c := m.control.Load()
	if c == nil || method >= firstControl && method <= lastControl {
		return nil
	}
	if !c.PeerSuperseded(peer.Node, peer.Start) {
		return c.CheckHistory(peer.Node)
	}
	if _, told := m.logged.LoadOrStore(peer.Start, true); !told {
		m.log.Warn("rejecting a process whose drives are a copy or were rolled back: the same node has since been started elsewhere, with more recent drives", "copy_of", disk.ID(peer.Node))
	}
	return errs.E("server.allow", errs.Unavailable, "these drives are a copy or were rolled back: this node has since been started elsewhere, with more recent drives")
}
