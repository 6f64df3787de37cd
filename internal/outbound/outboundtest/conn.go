package outboundtest

import (
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// link is an in-memory TCP connection. Unlike net.Pipe, it buffers, so a write never blocks. Reads
// wait on channels, which lets the virtual time of testing/synctest advance.
type link struct {
	client, server *conn
	address        net.Addr

	mu      sync.Mutex    // guards the fields below, and those of both ends
	changed chan struct{} // closed and replaced on every change
	silent  bool          // Nothing is delivered any more, not even a close.
	writes  int           // number of writes by the server
	hangAt  int           // If positive, the link falls silent at this write by the server.
	delay   time.Duration // added to each write by the server
}

// conn is one end of a link.
type conn struct {
	*link
	peer *conn

	incoming      []segment
	eof           bool
	closed        bool
	readDeadline  time.Time
	writeDeadline time.Time
}

// segment is the data of one write.
type segment struct {
	data    []byte
	arrives time.Time
}

func newLink(address net.Addr) *link {
	l := &link{address: address, changed: make(chan struct{})}
	l.client = &conn{link: l}
	l.server = &conn{link: l, peer: l.client}
	l.client.peer = l.server
	return l
}

// update runs change under the lock, and wakes the waiting reads.
func (l *link) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	close(l.changed)
	l.changed = make(chan struct{})
}

func (c *conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		wake := c.readDeadline
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case hasPassed(c.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case len(c.incoming) == 0 && c.eof:
			return 0, io.EOF
		case len(c.incoming) == 0:
		case hasPassed(c.incoming[0].arrives):
			return c.take(b), nil
		case wake.IsZero() || c.incoming[0].arrives.Before(wake):
			wake = c.incoming[0].arrives
		}
		c.wait(wake)
	}
}

// take moves data from the first segment to b. The caller holds mu.
func (c *conn) take(b []byte) int {
	first := &c.incoming[0]
	n := copy(b, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.incoming = c.incoming[1:]
	}
	return n
}

// wait releases mu until the link changes, or until the given time if it is not zero.
func (c *conn) wait(until time.Time) {
	var timeout <-chan time.Time
	if !until.IsZero() {
		timeout = time.After(time.Until(until))
	}
	changed := c.changed
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
	case <-timeout:
	}
}

func (c *conn) Write(b []byte) (n int, err error) {
	c.update(func() {
		switch {
		case c.closed:
			err = net.ErrClosed
		case hasPassed(c.writeDeadline):
			err = os.ErrDeadlineExceeded
		default:
			n = len(b)
			c.send(b)
		}
	})
	return n, err
}

// send queues b for the peer. The caller holds mu.
func (c *conn) send(b []byte) {
	arrives := time.Now()
	if c == c.server {
		c.writes++
		c.silent = c.silent || c.writes == c.hangAt
		arrives = arrives.Add(c.delay)
	}
	if !c.silent && len(b) > 0 {
		c.peer.incoming = append(c.peer.incoming, segment{slices.Clone(b), arrives})
	}
}

func (c *conn) Close() error {
	c.update(func() {
		c.closed = true
		c.peer.eof = c.peer.eof || !c.silent
	})
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.update(func() {
		c.readDeadline = t
		c.writeDeadline = t
	})
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.update(func() { c.writeDeadline = t })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.address }
func (c *conn) RemoteAddr() net.Addr { return c.address }

func hasPassed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// listener accepts the server ends of links.
type listener struct {
	address net.Addr
	backlog chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }
