package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// The Raft log of the control plane contains all secrets. Until the cluster is finalized, gateways
// receive the log, as they did in versions that predate roles. After that, only peers with a
// storage node's certificate receive it, regardless of which Raft servers a peer claims to run.

// gatewayLogGrace is how long gateways still receive the log after finalization, because they learn
// of the finalization from the log.
const gatewayLogGrace = time.Minute

// sendsLogToGateways reports whether gateways may still receive the Raft log.
func (m *Mesh) sendsLogToGateways() bool {
	if !m.Supports(upgrade.GatewayRole) {
		return true
	}
	now := time.Now().Unix()
	m.logClosed.CompareAndSwap(0, now)
	return now-m.logClosed.Load() < int64(gatewayLogGrace/time.Second)
}

// guardRaftConn wraps an outgoing Raft connection so that it cannot send the log to a gateway after
// the grace period.
func (m *Mesh) guardRaftConn(conn net.Conn) (net.Conn, error) {
	if t, ok := conn.(*tls.Conn); ok && trust.PeerRole(t) == trust.Node {
		return conn, nil
	}
	if !m.sendsLogToGateways() {
		conn.Close() // No data has been sent yet.
		return nil, errNoLog
	}
	return &logConn{conn, m}, nil
}

var errNoLog = errs.E("server.DialRaft", errs.Denied, "gateways are not allowed to receive the control plane's Raft log")

// logConn is a connection to a gateway's Raft server.
type logConn struct {
	net.Conn
	m *Mesh
}

func (c *logConn) Write(b []byte) (int, error) {
	if !c.m.sendsLogToGateways() {
		return 0, errors.Join(errNoLog, c.Close())
	}
	return c.Conn.Write(b)
}
