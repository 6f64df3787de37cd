package rpc

import (
	"net"
	"time"
)

// NewestOf returns the newest protocol version of the server at the other end of nc. It exchanges
// only the greetings, which all releases share, so it also works if the two sides have no common
// version. The caller must close nc.
func NewestOf(nc net.Conn, self Identity, deadline time.Time) (uint32, error) {
	const op = "rpc.NewestOf"
	if err := nc.SetDeadline(deadline); err != nil {
		return 0, unavailable(op, "the connection is closed", err)
	}

	own := hello{cluster: self.Cluster, node: self.Node}
	own.oldest, own.newest = self.versions()
	if _, err := nc.Write(own.appendTo(nil)); err != nil {
		return 0, unavailable(op, "the peer did not complete the handshake", err)
	}

	peer, err := readHello(nc)
	return peer.newest, err
}
