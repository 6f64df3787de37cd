package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// ping makes a call that every node responds to immediately.
func (m *Mesh) ping(ctx context.Context, id disk.ID) error {
	_, err := m.Call(ctx, id, uint16(firstControl), nil)
	return err
}

// Reachable reports whether a node has recently responded to a call. If not, why gives the reason.
func (m *Member) Reachable(id disk.ID) (ok bool, why string) {
	if id == m.mesh.self {
		return true, ""
	}
	ok, err := m.mesh.reach.IsReachable(id)
	if ok {
		return true, ""
	}
	return false, describeFailure(err, m.mesh.addresses(id))
}

// describeFailure is like describeUnreachable for the first of a node's addresses, if it has any.
func describeFailure(err error, addresses []string) string {
	at := "its node address"
	if len(addresses) > 0 {
		at = addresses[0]
	}
	return describeUnreachable(err, at)
}

// describeUnreachable explains to an operator why a node does not respond at an address, although
// gossip reaches it.
func describeUnreachable(err error, at string) string {
	var timeout net.Error
	switch {
	case err == nil:
		return "it has not responded yet"
	case rejectedOurCertificate(err):
		return "it rejects this node's certificate: either this node was removed from the cluster, or the clock of one of the two nodes is wrong by days"
	case errors.As(err, new(*net.DNSError)):
		return fmt.Sprintf("DNS cannot resolve %s, and the node does not accept connections at its gossip IP address", at)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("connection refused at %s: no process is listening there, or a firewall blocks the port", at)
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return fmt.Sprintf("no route to %s", at)
	case errs.Is(err, errs.Timeout), errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Sprintf("timed out waiting for %s, although gossip works: a firewall blocks the port, the node is hung, "+
			"or the network drops large packets because its MTU is too small", at)
	}
	return errs.Public(err)
}
