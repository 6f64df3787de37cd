package peer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// dialHeadStart is how long an address is tried before the next one is tried too. A name server that
// does not respond would otherwise use up the time for all addresses.
const dialHeadStart = time.Second

// addresses returns the addresses of a node in order of preference: those from gossip, then the one in
// the control plane.
func (m *Mesh) addresses(id disk.ID) (list []string) {
	if g := m.group.Load(); g != nil {
		if is, ok := g.View().Member(id); ok {
			list = gossipedAddresses(is)
		}
	}
	if c := m.control.Load(); c != nil {
		if n, ok := c.State().Node(id); ok && n.Address != "" && !slices.Contains(list, n.Address) {
			list = append(list, n.Address)
		}
	}
	return list
}

// gossipedAddresses returns the address that a member advertises. If that has a host name, the IP
// address at which gossip reaches the member follows, which works without a name server. TLS verifies
// the node at any address.
func gossipedAddresses(is gossip.Member) []string {
	host, port, err := net.SplitHostPort(is.Tags.Address)
	if err != nil {
		return nil
	}
	list := []string{is.Tags.Address}
	_, err = netip.ParseAddr(host)
	isName := err != nil
	if ip, _, err := net.SplitHostPort(is.Address); err == nil && isName && is.State == gossip.Alive {
		list = append(list, net.JoinHostPort(ip, port))
	}
	return list
}

// Dial connects to a node with the given ALPN protocol.
func (m *Mesh) Dial(ctx context.Context, id disk.ID, protocol string) (net.Conn, error) {
	const op = "server.dial"
	manager := m.manager.Load()
	if manager == nil {
		return nil, errs.E(op, errs.Unavailable, "this node has not joined yet")
	}
	addresses := m.addresses(id)
	if len(addresses) == 0 {
		return nil, errs.E(op, errs.Unavailable, "the address of node "+id.String()+" is unknown")
	}

	return dialAny(ctx, addresses, func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := manager.Dial(ctx, address, id, protocol)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		c := m.control.Load()
		checksRoles := c != nil && !c.State().AtVersionZero() // The barrier must reach nodes that predate roles.
		if checksRoles && trust.PeerRole(conn) != trust.Node && m.hasDrives(id) {
			conn.Close() // No data has been sent yet.
			return nil, errs.E(op, errs.Denied, "a gateway responded with the identity of node "+id.String())
		}
		return conn, nil
	})
}

// dialAny returns the first connection that succeeds. It tries the next address when an attempt has
// failed, or after dialHeadStart. The error is that of the first address, because the others may be
// long outdated.
func dialAny(ctx context.Context, addresses []string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	type attempt struct {
		preferred bool
		conn      net.Conn
		err       error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt)
	var winner net.Conn
	var failed error

	var next, running int
	mayStart := func() bool { return next == 0 || next < len(addresses) && ctx.Err() == nil }
	for running > 0 || mayStart() {
		var headStart <-chan time.Time
		if mayStart() {
			go func(i int) { // The loop waits for the result.
				conn, err := dial(ctx, addresses[i])
				results <- attempt{preferred: i == 0, conn: conn, err: err}
			}(next)
			next++
			running++
			headStart = time.After(dialHeadStart)
		} else if running == 0 { // ctx has ended since the loop's check.
			break
		}

		select {
		case <-headStart:
		case result := <-results:
			running--
			switch {
			case result.err == nil && winner == nil:
				winner = result.conn
				cancel()
			case result.err == nil:
				result.conn.Close() // No data has been sent yet.
			case result.preferred:
				failed = result.err
			}
		}
	}
	if winner == nil {
		return nil, failed
	}
	return winner, nil
}
