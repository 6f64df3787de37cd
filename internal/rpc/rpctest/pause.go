package rpctest

import (
	"net"
	"sync"
)

// Pause simulates a process that is stopped and later continues. The zero value is running.
type Pause struct {
	mu      sync.Mutex
	resumed chan struct{} // nil while the process is running
}

// Start stops the process. Its connections neither read nor write until Resume.
func (p *Pause) Start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed == nil {
		p.resumed = make(chan struct{})
	}
}

// Resume lets the process continue.
func (p *Pause) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed != nil {
		close(p.resumed)
		p.resumed = nil
	}
}

// Wrap returns c as a connection of the process.
func (p *Pause) Wrap(c net.Conn) net.Conn { return pausableConn{Conn: c, pause: p} }

func (p *Pause) wait() {
	p.mu.Lock()
	resumed := p.resumed
	p.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
}

type pausableConn struct {
	net.Conn
	pause *Pause
}

// Read implements net.Conn. Data that arrives during a pause is delivered afterwards.
func (c pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pause.wait()
	return n, err
}

// Write implements net.Conn.
func (c pausableConn) Write(b []byte) (int, error) {
	c.pause.wait()
	return c.Conn.Write(b)
}
