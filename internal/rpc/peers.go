package rpc

import (
	"context"
	"net"
	"sync"
)

// Peers keeps one Client for each node. Its methods may be called concurrently.
type Peers struct {
	dial func(ctx context.Context, node [16]byte) (net.Conn, error)
	c    ClientConfig

	// mu guards the fields below.
	mu      sync.Mutex
	clients map[[16]byte]*Client
	closed  bool
}

// NewPeers returns a Peers whose clients use the configuration c, except for Dial and Peer. dial
// must resolve the node's current address on every call.
func NewPeers(dial func(ctx context.Context, node [16]byte) (net.Conn, error), c ClientConfig) *Peers {
	return &Peers{dial: dial, c: c, clients: map[[16]byte]*Client{}}
}

// Client returns the client of a node. After Close its calls fail.
func (p *Peers) Client(node [16]byte) *Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if cl := p.clients[node]; cl != nil {
		return cl
	}
	c := p.c
	c.Peer = node
	c.Dial = func(ctx context.Context) (net.Conn, error) { return p.dial(ctx, node) }
	cl := NewClient(c)
	if p.closed {
		_ = cl.Close() // No goroutine has started yet.
		return cl
	}
	p.clients[node] = cl
	return cl
}

// Load returns the highest load that any peer has reported recently; see [Client.Load].
func (p *Peers) Load() (most int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cl := range p.clients {
		most = max(most, cl.Load())
	}
	return most
}

// Close closes all clients, and waits for them.
func (p *Peers) Close() {
	p.mu.Lock()
	p.closed = true
	list := p.clients
	p.clients = map[[16]byte]*Client{}
	p.mu.Unlock()
	var all sync.WaitGroup
	for _, cl := range list {
		all.Go(func() { _ = cl.Close() }) // cannot fail
	}
	all.Wait()
}
