package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/internal/errs"
)

// The Raft log of the control plane contains all secrets. Only peers with a storage node's certificate
// receive it, regardless of which Raft servers a peer claims to run. The exception is part of the
// upgrade barrier; see trustsGateways.

// gatewayLogGrace is how long gateways still receive the log after a store was raised from cluster
// version 0, because those of release 0.8.0 learn of that from the log.
const gatewayLogGrace = time.Minute

// logGuard keeps the Raft log from gateways.
type logGuard struct {
	trustsGateways func() bool
	closed         atomic.Int64 // start of gatewayLogGrace, in Unix seconds
}

// allowsGateways reports whether gateways may still receive the Raft log.
func (g *logGuard) allowsGateways() bool {
	if g.trustsGateways() {
		return true
	}
	now := time.Now().Unix()
	g.closed.CompareAndSwap(0, now)
	return now-g.closed.Load() < int64(gatewayLogGrace/time.Second)
}

// wrap returns an outgoing Raft connection that cannot send the log to a gateway after the grace
// period.
func (g *logGuard) wrap(conn net.Conn) (net.Conn, error) {
	if t, ok := conn.(*tls.Conn); ok && trust.PeerRole(t) == trust.Node {
		return conn, nil
	}
	if !g.allowsGateways() {
		conn.Close() // No data has been sent yet.
		return nil, errNoLog
	}
	return &logConn{conn, g}, nil
}

var errNoLog = errs.E("server.DialRaft", errs.Denied, "gateways are not allowed to receive the control plane's Raft log")

// logConn is a connection to a gateway's Raft server.
type logConn struct {
	net.Conn
	guard *logGuard
}

func (c *logConn) Write(b []byte) (int, error) {
	if !c.guard.allowsGateways() {
		return 0, errors.Join(errNoLog, c.Close())
	}
	return c.Conn.Write(b)
}
