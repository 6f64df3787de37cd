// Package wire combines the writes of a TLS connection. crypto/tls writes each record of 16 KiB
// separately, which costs a system call each.
package wire

import (
	"crypto/tls"
	"errors"
	"math"
	"net"
	"sync"
	"syscall"
)

const (
	// heldRecords is the number of TLS records per write. With 4, large downloads use over 10% more
	// CPU time, and 66 are no faster. A connection has a buffer only while it writes a batch.
	heldRecords = 16
	// heldBytes is the size of the write buffer, including the records' overhead.
	heldBytes = heldRecords * (16<<10 + 64)
)

var heldBuffers = sync.Pool{New: func() any { return new(make([]byte, 0, heldBytes)) }}

// Conn is the connection underneath TLS. It buffers the writes of a batch, which Hold or HoldBytes
// starts. All other writes pass through immediately.
type Conn struct {
	net.Conn

	// mu guards the fields below.
	mu   sync.Mutex
	held *[]byte // buffered bytes; nil if writes pass through
	left int64   // bytes until the batch ends
	err  error   // first error from writing buffered bytes
}

// Wrap returns a *Conn that writes to nc.
func Wrap(nc net.Conn) net.Conn { return &Conn{Conn: nc} }

// Of returns the Conn underneath a connection's TLS layer, or nil if there is none.
func Of(nc net.Conn) *Conn {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	c, _ := nc.(*Conn)
	return c
}

// SyscallConn implements syscall.Conn, so that socket options stay accessible.
func (c *Conn) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := c.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// Write implements net.Conn. An error from buffered bytes is reported by a later Write or by Flush.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil { // TLS does not know that a failed Flush has lost some of its records.
		return 0, c.err
	}
	if c.held == nil {
		return c.Conn.Write(p)
	}
	if len(*c.held)+len(p) > cap(*c.held) {
		c.send()
	}
	if c.err != nil {
		return 0, c.err
	}
	if len(p) > cap(*c.held) {
		return c.Conn.Write(p)
	}

	*c.held = append(*c.held, p...)
	c.left -= int64(len(p))
	if c.left <= 0 {
		if err := c.endBatch(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// Hold buffers subsequent writes until Flush is called or the buffer is full.
func (c *Conn) Hold() { c.HoldBytes(math.MaxInt64) }

// HoldBytes is like Hold, but the write that reaches a total of n bytes also ends the batch. The
// caller then waits for the peer inside tls.Conn.Write, which tls.Conn.Close interrupts immediately.
// During a blocked Flush, Close would first try for five seconds to send an alert. The caller must
// still call Flush.
func (c *Conn) HoldBytes(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = n
	if c.held == nil {
		c.held = heldBuffers.Get().(*[]byte)
	}
}

// Flush writes the buffered bytes and stops buffering. After an error, the connection is unusable.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.endBatch()
}

// endBatch implements Flush. The caller must hold mu.
func (c *Conn) endBatch() error {
	if c.held != nil {
		c.send()
		heldBuffers.Put(c.held)
		c.held = nil
	}
	return c.err
}

// send writes the buffered bytes. The caller must hold mu.
func (c *Conn) send() {
	if c.err == nil && len(*c.held) > 0 {
		_, c.err = c.Conn.Write(*c.held)
	}
	*c.held = (*c.held)[:0]
}
