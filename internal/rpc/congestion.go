package rpc

import (
	"net"
	"time"

	"github.com/ostraka/ostraka/internal/stall"
)

// This file adapts the connections to a link that is full. If many TCP connections compete for a slow
// link, its queue never drains. The link then drops many packets, including those of gossip and Raft,
// and a connection that loses several retransmissions in a row delivers nothing for many seconds.

const (
	// minBulk bulk connections are used on any link, and one more for each ratePerBulk bytes per second
	// that the link carries. The rate is measured over at least bulkWindow.
	minBulk     = 2
	ratePerBulk = 1 << 20
	bulkWindow  = time.Second

	// starvedFactor multiplies Timing.DeadAfter for a connection that is silent beside busy ones.
	starvedFactor = 8
)

// bulkLimit decides over how many bulk connections a client spreads its requests.
type bulkLimit struct {
	limit   int
	sampled time.Time
	moved   int64 // traffic.Moved at that time
}

// update returns the limit, which is at most maxBulk. The speed of a link is unknown while it is idle,
// so the limit starts at maxBulk whenever the connections become busy.
func (b *bulkLimit) update(link *traffic, isIdle bool, maxBulk int) int {
	now := time.Now()
	elapsed := now.Sub(b.sampled)
	if !isIdle && elapsed < bulkWindow {
		return b.limit
	}

	moved := link.Moved()
	b.limit = maxBulk
	if !isIdle {
		rate := float64(moved-b.moved) / elapsed.Seconds()
		b.limit = min(maxBulk, minBulk+int(rate/ratePerBulk))
	}
	b.sampled = now
	b.moved = moved
	return b.limit
}

// isIdle reports whether none of the connections has an active request.
func isIdle(conns []*clientConn) bool {
	for _, c := range conns {
		if n, _ := c.used(); n > 0 {
			return false
		}
	}
	return true
}

// starvation distinguishes a connection that a full link has starved from one whose peer is dead.
type starvation struct {
	link *traffic // all connections to the peer, in both directions

	// Only conn.watch uses the fields below.
	moved     int64     // link.Moved at the last check
	isStarved bool      // Other connections have been busy since this one became silent.
	peerHeard time.Time // Another connection has moved data since this time.
}

// isDead reports whether a connection that has been silent for the given time should be closed. Call it
// every Timing.PingEvery.
func (s *starvation) isDead(silent time.Duration, t Timing) bool {
	moved := s.link.Moved()
	recent := moved - s.moved
	s.moved = moved

	if silent < t.PingEvery { // The recent bytes may be this connection's own.
		s.isStarved = false
		return silent >= t.DeadAfter
	}
	if recent > 0 {
		s.peerHeard = time.Now().Add(-t.PingEvery)
	}
	if float64(recent) >= stall.MinRate*t.PingEvery.Seconds() {
		s.isStarved = true
	}

	if s.isStarved && time.Since(s.peerHeard) < t.DeadAfter {
		return silent >= starvedFactor*t.DeadAfter
	}
	return silent >= t.DeadAfter
}

// isStarved reports whether c would have been closed if the other connections had not been busy.
func (c *clientConn) isStarved() bool { return c.silentFor() >= c.timing.DeadAfter }

// replaceIfStarved opens a connection that takes the new requests of c. A connection whose path is broken,
// as after a change of the peer's address or the loss of a NAT mapping, looks like a starved one. Only the
// requests that were already sent should wait for it.
func (c *clientConn) replaceIfStarved() {
	if !c.isStarved() || !c.usable() {
		return
	}
	c.cl.mu.Lock()
	defer c.cl.mu.Unlock()
	if !c.cl.closed {
		c.cl.dial(c.kind)
	}
}

// retireStarved retires the starved ones among conns. The caller must hold Client.mu.
func retireStarved(conns []*clientConn, successor *clientConn) {
	for _, c := range conns {
		if c.isStarved() {
			c.retire(successor)
		}
	}
}

// retire stops using c for new requests, so that it closes after the active ones have ended. If c is
// silent and one of its addresses has changed, it will not recover, and retire closes it. The caller must
// hold Client.mu.
func (c *clientConn) retire(successor *clientConn) {
	c.mu.Lock()
	c.goingAway = true
	c.mu.Unlock()

	if c.isStarved() && hostsOf(c.nc) != hostsOf(successor.nc) {
		c.cl.work.Go(func() { c.fail(unavailable("rpc", "the node is not responding at its previous address", nil)) })
	}
}

// hostsOf returns the local and the remote IP address of a TCP connection, and nothing for other kinds.
func hostsOf(nc net.Conn) (hosts [2]string) {
	for i, addr := range []net.Addr{nc.LocalAddr(), nc.RemoteAddr()} {
		if tcp, ok := addr.(*net.TCPAddr); ok {
			hosts[i] = tcp.IP.String()
		}
	}
	return hosts
}
