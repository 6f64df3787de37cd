package rpctest

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Delay simulates a long link without a rate limit. The zero value adds no delay.
type Delay struct{ d atomic.Int64 }

// Set changes the delay of later writes.
func (d *Delay) Set(delay time.Duration) { d.d.Store(int64(delay)) }

// Wrap returns c as a connection whose writes arrive after the delay. They do not block, unless 1,024
// are on their way. Closing the connection discards those.
func (d *Delay) Wrap(c net.Conn) net.Conn {
	delayed := &delayedConn{Conn: c, delay: d, queue: make(chan delayedWrite, 1024), closed: make(chan struct{})}
	delayed.work.Go(delayed.deliver)
	return delayed
}

type delayedWrite struct {
	due time.Time
	b   []byte
}

type delayedConn struct {
	net.Conn
	delay  *Delay
	queue  chan delayedWrite
	closed chan struct{}
	once   sync.Once // closes closed
	work   sync.WaitGroup
}

// Write implements net.Conn.
func (c *delayedConn) Write(b []byte) (int, error) {
	delay := time.Duration(c.delay.d.Load())
	select {
	case c.queue <- delayedWrite{time.Now().Add(delay), slices.Clone(b)}:
		return len(b), nil
	case <-c.closed:
		return 0, net.ErrClosed
	}
}

func (c *delayedConn) deliver() {
	for {
		var w delayedWrite
		select {
		case w = <-c.queue:
		case <-c.closed:
			return
		}
		select {
		case <-time.After(time.Until(w.due)):
			_, _ = c.Conn.Write(w.b) // The reader notices a broken connection.
		case <-c.closed:
			return
		}
	}
}

// Close implements net.Conn.
func (c *delayedConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	err := c.Conn.Close()
	c.work.Wait()
	return err
}
