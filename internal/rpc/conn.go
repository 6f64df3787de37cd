package rpc

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/internal/wire"
)

const (
	// maxQueued limits the bytes of copied frames in a connection's write queue. Further calls
	// block.
	maxQueued = 4 << 20
	// copyLimit is the largest payload that is copied into the queue. Larger payloads are written
	// from the caller's memory.
	copyLimit = 16 << 10
	// firstRecord is the number of leading bytes of an uncopied payload (see lent) that are written
	// together with the preceding bytes. This keeps the frame header from taking a TLS record of
	// its own.
	firstRecord = 16 << 10
	// readBuffer is the size of the read buffer, which lets one read pick up a batch of frames.
	readBuffer = 32 << 10
	// maxID is the number of requests after which a connection is retired.
	maxID = 1 << 31
)

// Timing configures when a silent peer is pinged and when it is considered dead. Zero fields use
// the defaults.
type Timing struct {
	PingEvery time.Duration // default 5 s
	DeadAfter time.Duration // default 15 s
	Greeting  time.Duration // handshake timeout; default 5 s
}

func (t Timing) withDefaults() Timing {
	if t.PingEvery <= 0 {
		t.PingEvery = 5 * time.Second
	}
	if t.DeadAfter <= 0 {
		t.DeadAfter = 15 * time.Second
	}
	if t.Greeting <= 0 {
		t.Greeting = 5 * time.Second
	}
	return t
}

// handler processes the frames that are specific to the client or the server. Its frame method is
// called on the connection's reader goroutine. That method must not block, and it must read the
// frame's entire payload from the connection.
type handler interface {
	frame(c *conn, f frame) error
	// lost is called once, when the connection has failed.
	lost(c *conn, err error)
	// tick is called every PingEvery.
	tick(c *conn)
}

// conn is the part of a connection that is common to clients and servers.
type conn struct {
	nc       net.Conn
	wire     *wire.Conn // the write-combining layer underneath nc's TLS, or nil
	r        *bufio.Reader
	peer     Peer
	maxData  int // maximum size of a stream message
	pool     *bufpool.Pool
	timing   Timing
	h        handler
	lastRead atomic.Int64 // nanoseconds since began
	began    time.Time
	progress
	probe      delayProbe
	starvation starvation

	dead chan struct{} // closed when the connection has failed
	wake chan struct{} // capacity 1; signals that there is data to write

	// mu guards the fields below.
	mu      sync.Mutex
	timer   *time.Timer // runs the keepalive check
	err     error       // why it failed
	queue   []byte
	lent    []*lent
	room    chan struct{} // closed when the writer takes the queue; nil if there are no waiters
	batch   uint64        // number of times the writer has taken the queue
	writing bool          // a batch is being written; if the connection fails now, the writer calls h.lost
	cut     bool          // a write failed, so sentOf and sentTo are valid
	sentOf  uint64        // the batch that failed
	sentTo  int           // copied bytes of that batch that may have been sent
	closing bool          // close once the queue is empty
	streams map[uint32]*stream
}

// lent is a payload that is written directly from its owner's memory.
type lent struct {
	at      int // offset in the queue
	head    []byte
	payload []byte
	gone    bool // withdrawn
	taken   bool
	release func() // called when the writer no longer uses the memory
}

func newConn(nc net.Conn, peer Peer, h handler, pool *bufpool.Pool, t Timing, sum *traffic) *conn {
	c := &conn{nc: nc, wire: wire.Of(nc), peer: peer, pool: pool, timing: t, h: h, began: time.Now(),
		dead: make(chan struct{}), wake: make(chan struct{}, 1), streams: map[uint32]*stream{}}
	c.r = bufio.NewReaderSize(progressReader{c}, readBuffer)
	c.traffic = sum
	c.starvation.link = sum
	c.maxData = min(max(peer.maxData, MaxData), largeData)
	return c
}

// windowFor returns the number of unconsumed bytes that a stream may have if its messages have n
// bytes. It fits at least two messages, so that one arrives while the previous one is consumed.
func windowFor(n int) int { return max(Window, 2*n) }

// window returns the maximum number of unconsumed bytes per stream.
func (c *conn) window() int { return windowFor(c.maxData) }

// run reads and writes until the connection fails. When it returns, only the handler's own
// goroutines may still be using the connection.
func (c *conn) run() {
	var writer sync.WaitGroup
	writer.Go(c.write)
	c.mu.Lock()
	c.timer = time.AfterFunc(c.timing.PingEvery, c.watch)
	c.mu.Unlock()
	c.fail(c.read())
	c.timer.Stop()
	writer.Wait()
}

// fail closes the connection with err and notifies the handler. If a write is in progress, the
// notification waits until that write has ended, because only then is it known how much was sent.
func (c *conn) fail(err error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}
	c.err = err
	streams, writing := c.streams, c.writing
	c.streams = nil
	c.stopProgress()
	close(c.dead)
	c.mu.Unlock()
	// Skip the TLS close_notify alert, because sending it could block.
	if t, ok := c.nc.(*tls.Conn); ok {
		_ = t.NetConn().Close()
	} else {
		_ = c.nc.Close()
	}
	for _, s := range streams {
		s.fail(err)
	}
	if !writing {
		c.h.lost(c, err)
	}
}

// failed returns the error with which the connection failed, or nil if it still works.
func (c *conn) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// silentFor returns the time since the peer last sent anything on this connection.
func (c *conn) silentFor() time.Duration {
	return time.Since(c.began) - time.Duration(c.lastRead.Load())
}

// watch fails the connection if it is dead. Otherwise it pings a peer that is silent, or whose link may
// be full. It runs on the timer.
func (c *conn) watch() {
	c.starvation.check(c.lastRead.Load(), c.timing.PingEvery)
	silent := c.silentFor()
	if silent >= c.starvation.silenceLimit(c.timing) {
		c.fail(unavailable("rpc", "the node is not responding", nil))
		return
	}
	if silent >= c.timing.PingEvery/2 || c.starvation.isLinkUsed {
		c.sendProbe()
	}
	c.h.tick(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.timer.Reset(c.timing.PingEvery)
	}
}

// post queues a copy of a frame that has no head. It ignores the queue limit and never blocks,
// because such frames are rare and short.
func (c *conn) post(t frameType, id uint32, payload []byte) {
	c.mu.Lock()
	if c.err == nil {
		c.queue = append(appendFrame(c.queue, t, id, 0, len(payload)), payload...)
	}
	c.mu.Unlock()
	c.poke()
}

func (c *conn) poke() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// queuePosition identifies where a copied frame ends: the write batch that contains it, and the
// offset within that batch.
type queuePosition struct {
	batch uint64
	end   int
}

// mayBeSent reports whether the complete frame may have reached the peer. A partial frame is never
// executed. The caller must hold mu, and the connection must have failed.
func (c *conn) mayBeSent(s queuePosition) bool {
	switch {
	case s.batch >= c.batch: // never taken by the writer
		return false
	case c.cut && s.batch == c.sentOf:
		return s.end <= c.sentTo
	}
	return true
}

// put queues a copied frame. Once the queue has space, it calls add with mu held to append the
// frame. If put returns an error, nothing was queued.
func (c *conn) put(ctx context.Context, add func(b []byte) ([]byte, error)) (queuePosition, error) {
	var endWait func()
	for {
		c.mu.Lock()
		if c.err != nil {
			defer c.mu.Unlock()
			return queuePosition{}, c.err
		}
		if len(c.queue) < maxQueued {
			b, err := add(c.queue)
			if err != nil {
				c.mu.Unlock()
				return queuePosition{}, err
			}
			c.queue = b
			at := queuePosition{c.batch, len(b)}
			c.mu.Unlock()
			c.poke()
			return at, nil
		}
		if c.room == nil {
			c.room = make(chan struct{})
		}
		room := c.room
		c.mu.Unlock()
		if endWait == nil {
			endWait = stall.Begin(ctx, c.traffic)
			defer endWait()
		}
		select {
		case <-room:
		case <-c.dead:
		case <-ctx.Done():
			return queuePosition{}, ended("rpc.send", ctx)
		}
	}
}

// lend queues a frame without copying its payload, and waits until the writer goroutine no longer
// uses the payload. If ctx is done before the writer takes the frame, the frame is withdrawn. Once
// the writer has taken it, lend waits until the write completes or the connection fails. The error
// comes from the connection or from ctx. sent is false if no part of the payload was sent.
func (c *conn) lend(ctx context.Context, head, payload []byte) (sent bool, err error) {
	done := make(chan struct{})
	l := &lent{head: head, payload: payload, release: func() { close(done) }}
	if err := c.queueLent(l); err != nil {
		return false, err
	}
	defer stall.Begin(ctx, c.traffic)()
	select {
	case <-done:
	case <-ctx.Done():
		c.mu.Lock()
		l.gone = !l.taken
		gone := l.gone
		c.mu.Unlock()
		if gone {
			return false, ended("rpc.send", ctx)
		}
		<-done
	}
	// The whole frame was written, unless the connection failed.
	return true, c.failed()
}

// queueLent queues a frame with a lent payload. If it returns nil, l.release will be called.
func (c *conn) queueLent(l *lent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	l.at = len(c.queue)
	c.lent = append(c.lent, l)
	c.poke()
	return nil
}

// closeWhenWritten closes the connection as soon as the queue has been written.
func (c *conn) closeWhenWritten() {
	c.mu.Lock()
	c.closing = true
	c.mu.Unlock()
	c.poke()
}

// write is the writer loop. It repeatedly takes the whole queue and writes it.
func (c *conn) write() {
	var spare, scratch []byte
	var idle []*lent
	for {
		c.mu.Lock()
		if c.err != nil {
			c.dropLent()
			c.mu.Unlock()
			return
		}
		if len(c.queue) == 0 && len(c.lent) == 0 {
			closing := c.closing
			c.mu.Unlock()
			if closing {
				c.fail(unavailable("rpc", "the connection was closed", nil))
				continue
			}
			select {
			case <-c.wake:
				// Go runs a newly woken goroutine next, so this writer would send just one frame.
				// Yield to the other runnable goroutines first, so that their frames share this
				// write.
				runtime.Gosched()
			case <-c.dead:
			}
			continue
		}
		queue, list := c.queue, c.lent
		c.queue, c.lent = spare[:0], idle[:0]
		c.batch++
		if c.room != nil {
			close(c.room)
			c.room = nil
		}
		size := len(queue)
		for _, l := range list {
			l.taken = !l.gone
			if l.taken {
				size += len(l.head) + len(l.payload)
			}
		}
		c.addInFlight(int64(size))
		batch := c.batch - 1
		c.writing = true
		c.mu.Unlock()

		n, err := 0, error(nil)
		n, scratch, err = c.writeAll(queue, list, scratch)
		c.mu.Lock()
		c.writing = false
		if err != nil {
			c.cut, c.sentOf, c.sentTo = true, batch, n
		}
		failed := c.err
		c.mu.Unlock()
		if failed != nil { // Another goroutine detected the failure first.
			c.h.lost(c, failed)
		} else if err != nil {
			c.fail(unavailable("rpc.write", "the connection to the node was lost", err))
		}
		clear(list)
		spare, idle = queue, list
		if cap(spare) > maxQueued {
			spare = nil
		}
	}
}

// dropLent releases the lent payloads that will not be written. The caller must hold mu.
func (c *conn) dropLent() {
	for _, l := range c.lent {
		l.release()
	}
	c.lent = nil
}

// writeAll writes the copied bytes, interleaved with the lent payloads. n is the number of copied
// bytes that may have been sent.
func (c *conn) writeAll(queue []byte, list []*lent, scratch []byte) (n int, _ []byte, err error) {
	if c.wire != nil && (len(list) > 0 || len(queue) > firstRecord) { // more than one TLS record
		c.wire.Hold()
		defer func() {
			if failed := c.wire.Flush(); err == nil {
				err = failed
			}
		}()
	}
	at := 0
	for i, l := range list {
		if l.taken && err == nil {
			var m int
			m, scratch, err = c.writeLent(queue[at:l.at], l, scratch)
			n, at = n+m, l.at
		}
		l.release()
		list[i] = nil
	}
	if err != nil || at == len(queue) {
		return n, scratch, err
	}
	m, err := c.nc.Write(queue[at:])
	return n + m, scratch, err
}

// writeLent writes the copied bytes that precede l in the queue, followed by l's frame. n is the
// number of those copied bytes that were sent.
func (c *conn) writeLent(before []byte, l *lent, scratch []byte) (n int, _ []byte, err error) {
	if len(before) > firstRecord {
		if n, err = c.nc.Write(before); err != nil {
			return n, scratch, err
		}
		before = nil
	}
	first := min(len(l.payload), firstRecord)
	scratch = append(append(append(scratch[:0], before...), l.head...), l.payload[:first]...)
	m, err := c.nc.Write(scratch)
	n += min(m, len(before))
	if err == nil && first < len(l.payload) {
		_, err = c.nc.Write(l.payload[first:])
	}
	return n, scratch, err
}

// read is the reader loop. It returns the error that stopped it.
func (c *conn) read() error {
	for {
		b, err := c.r.Peek(frameHead)
		if err != nil {
			return broken(err)
		}
		f, err := parseFrame(b)
		if err != nil {
			return err
		}
		_, _ = c.r.Discard(frameHead) // cannot fail after Peek
		switch f.typ {
		case framePing:
			c.post(framePong, 0, nil)
		case framePong:
			c.readPong(f)
		case frameData:
			err = c.readData(f)
		case frameWindow:
			err = c.readWindow(f)
		case frameEOS:
			if s := c.stream(f.id); s != nil {
				s.finishRecv(io.EOF)
			}
		default:
			err = c.h.frame(c, f)
		}
		if err != nil {
			return err
		}
	}
}

func broken(err error) error {
	return unavailable("rpc.read", "the connection to the node was lost", err)
}

// head returns the head of a frame, valid until the next read.
func (c *conn) head(f frame) ([]byte, error) {
	b, err := c.r.Peek(f.head)
	if err != nil {
		return nil, broken(err)
	}
	_, _ = c.r.Discard(f.head)
	return b, nil
}

// fill reads exactly len(p) bytes.
func (c *conn) fill(p []byte) error {
	if _, err := io.ReadFull(c.r, p); err != nil {
		// If this process has closed the connection, report the reason.
		return cmp.Or(c.failed(), broken(err))
	}
	return nil
}

// discard is like fill, but skips n bytes.
func (c *conn) discard(n int) error {
	if _, err := c.r.Discard(n); err != nil {
		return broken(err)
	}
	return nil
}

func (c *conn) stream(id uint32) *stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.streams[id]
}

// readData handles a data frame. Data for a closed stream is discarded.
func (c *conn) readData(f frame) error {
	if f.head != 0 {
		return errs.E("rpc.read", errs.Invalid, "malformed frame")
	}
	if f.size > c.maxData {
		return errs.E("rpc.read", errs.Invalid, "frame is too long")
	}
	s := c.stream(f.id)
	if s == nil {
		return c.discard(f.size)
	}
	buf := c.pool.Get(f.size)
	if err := c.fill(buf.Bytes()); err != nil {
		buf.Release()
		return err
	}
	if f.size >= MaxData {
		c.sendReceipt()
	}
	return s.deliver(buf)
}

func (c *conn) readWindow(f frame) error {
	var b [4]byte
	if f.size != 4 || f.head != 0 {
		return errs.E("rpc.read", errs.Invalid, "malformed frame")
	}
	if err := c.fill(b[:]); err != nil {
		return err
	}
	n := int(binary.LittleEndian.Uint32(b[:]))
	if s := c.stream(f.id); s != nil {
		return s.grant(n)
	}
	return nil
}
