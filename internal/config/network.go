package config

import (
	"context"
	"net"
)

// Network carries a process's connections to its clients and to other nodes. If it also implements
// gossip.Transport, it carries gossip too.
type Network interface {
	Listen(network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Network returns TestNetwork if it is set, and otherwise the operating system's network.
func (s *Server) Network() Network {
	if s.TestNetwork != nil {
		return s.TestNetwork
	}
	return &systemNetwork{}
}

type systemNetwork struct{ net.Dialer }

func (*systemNetwork) Listen(network, address string) (net.Listener, error) {
	return net.Listen(network, address)
}
