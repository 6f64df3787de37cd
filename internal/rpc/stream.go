package rpc

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
)

// Stream is one end of a two-way stream of messages. One goroutine may send while another receives,
// but neither direction may be used by two goroutines at once.
type Stream interface {
	// Send sends one message. A message larger than MaxData may arrive as several. Send blocks while
	// the window is full, and returns once the connection has accepted p, which does not
	// mean that the peer has received it.
	//
	// If ctx is done before the message is sent, the stream remains usable if p fits in one
	// message, and is broken otherwise. Send returns the error with which the peer ended the
	// stream, a connection error, or the error of ctx.
	Send(ctx context.Context, p []byte) error
	// CloseSend signals that no more messages will be sent.
	CloseSend() error
	// Recv returns the next message in page-aligned memory, which is valid until the next Recv or
	// Close. On a server, it returns io.EOF after the client's CloseSend. On a client, it returns
	// io.EOF when the stream has ended without an error.
	Recv(ctx context.Context) ([]byte, error)
	// RecvBuf is like Recv, but returns the message's buffer, which the caller must release.
	RecvBuf(ctx context.Context) (*bufpool.Buf, error)
	// Await waits until done is closed, or returns the error of ctx. It is for a goroutine that depends
	// on the Recv of another. Timeouts of package stall treat it like a Recv.
	Await(ctx context.Context, done <-chan struct{}) error
	// Widen lets the peer send ExtraWindow more bytes ahead of Recv. Only the first call has an effect.
	Widen()
	// Close cancels the stream and frees its buffers. A server's stream is closed when its handler
	// returns. Close may be called at any time and more than once.
	Close() error
}

// stream implements Stream.
type stream struct {
	c      *conn
	id     uint32
	client bool

	recvWake chan struct{} // capacity 1
	sendWake chan struct{} // capacity 1

	// mu guards the fields below.
	mu       sync.Mutex
	in       []*bufpool.Buf
	inBytes  int          // window bytes used by in and cur
	cur      *bufpool.Buf // the message that Recv returned last, still in use by the caller
	taken    int          // bytes consumed by the receiver but not yet granted back
	extra    int          // bytes that Widen has added to the receiving window
	recvErr  error        // returned once in is empty; nil if more may arrive
	sendErr  error        // nil while the stream is open
	credit   int          // bytes that may be sent
	sendDone bool         // CloseSend was called
	closed   bool
}

func newStream(c *conn, id uint32, client bool) *stream {
	return &stream{c: c, id: id, client: client, recvWake: make(chan struct{}, 1), sendWake: make(chan struct{}, 1), credit: c.window()}
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

var errClosed = errs.E("rpc.Stream", errs.Canceled, "the stream is closed")

// deliver queues a received message. An error means that the peer violated the protocol.
func (s *stream) deliver(buf *bufpool.Buf) error {
	n := cost(len(buf.Bytes()))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.recvErr != nil {
		buf.Release()
		return nil
	}
	if s.inBytes+s.taken+n > s.c.window()+s.extra {
		buf.Release()
		return errs.E("rpc.Stream", errs.Invalid, "protocol error: the peer sent more data than the flow control window allows")
	}
	s.in = append(s.in, buf)
	s.inBytes += n
	poke(s.recvWake)
	return nil
}

// finishRecv marks the end of incoming messages.
func (s *stream) finishRecv(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recvErr == nil {
		s.recvErr = err
	}
	poke(s.recvWake)
}

// end terminates both directions. err is the peer's error, or io.EOF after a clean end.
func (s *stream) end(err error) {
	s.finishRecv(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sendErr == nil {
		s.sendErr = err
	}
	poke(s.sendWake)
}

// fail terminates the stream because its connection failed.
func (s *stream) fail(err error) { s.end(err) }

// grant adds n bytes of send credit. An error means that the peer violated the protocol.
func (s *stream) grant(n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.credit += n; s.credit > s.c.window()+ExtraWindow {
		return errs.E("rpc.Stream", errs.Invalid, "protocol error: the peer announced a flow control window that is too large")
	}
	poke(s.sendWake)
	return nil
}

// reserve waits for n bytes of send credit and consumes them. Only large messages use a window that
// is larger than Window. A sender with many streams sends small messages, so this limits the memory
// that the receiver needs for them.
func (s *stream) reserve(ctx context.Context, n int) error {
	unused := s.c.window() - windowFor(n)
	for {
		s.mu.Lock()
		switch {
		case s.closed:
			s.mu.Unlock()
			return errClosed
		case s.sendErr != nil:
			defer s.mu.Unlock()
			return s.sendErr
		case s.sendDone:
			s.mu.Unlock()
			return errs.E("rpc.Send", errs.Internal, "the stream is closed for sending")
		case s.credit-unused >= n:
			s.credit -= n
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		if !s.await(ctx, s.sendWake) {
			return ended("rpc.Send", ctx)
		}
	}
}

// await waits for a signal that the peer causes. It returns false if ctx is done first.
func (s *stream) await(ctx context.Context, wake <-chan struct{}) bool {
	defer stall.Begin(ctx, s.c)()
	select {
	case <-wake:
		return true
	case <-ctx.Done():
		return false
	}
}

// Await implements Stream.
func (s *stream) Await(ctx context.Context, done <-chan struct{}) error {
	if !s.await(ctx, done) {
		return ended("rpc.Await", ctx)
	}
	return nil
}

// cost returns the window space that a message of n bytes uses. Even an empty message has a cost.
func cost(n int) int { return max(n, 64) }

// Send implements Stream.
func (s *stream) Send(ctx context.Context, p []byte) error {
	for first := true; first || len(p) > 0; first = false {
		n := min(len(p), s.c.maxData)
		if err := s.send(ctx, p[:n]); err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

func (s *stream) send(ctx context.Context, p []byte) error {
	if err := ctx.Err(); err != nil {
		return ended("rpc.Send", ctx)
	}
	if err := s.reserve(ctx, cost(len(p))); err != nil {
		return err
	}
	var err error
	if len(p) <= copyLimit {
		_, err = s.c.put(ctx, func(b []byte) ([]byte, error) {
			return append(appendFrame(b, frameData, s.id, 0, len(p)), p...), nil
		})
	} else {
		var head [frameHead]byte
		_, err = s.c.lend(ctx, appendFrame(head[:0], frameData, s.id, 0, len(p)), p)
	}
	if err == nil {
		return nil
	}
	if ctx.Err() != nil { // The frame was withdrawn, so restore its send credit.
		s.mu.Lock()
		s.credit += cost(len(p))
		s.mu.Unlock()
	}
	return err
}

// CloseSend implements Stream.
func (s *stream) CloseSend() error {
	s.mu.Lock()
	again := s.sendDone || s.closed
	s.sendDone = true
	s.mu.Unlock()
	if !again {
		s.c.post(frameEOS, s.id, nil)
	}
	return nil
}

// Recv implements Stream.
func (s *stream) Recv(ctx context.Context) ([]byte, error) {
	buf, err := s.RecvBuf(ctx)
	if err != nil {
		return nil, err
	}
	defer buf.Release() // The stream has its own reference.
	return buf.Bytes(), nil
}

// RecvBuf implements Stream.
func (s *stream) RecvBuf(ctx context.Context) (*bufpool.Buf, error) {
	for {
		s.mu.Lock()
		s.releaseMessage()
		switch {
		case s.closed:
			s.mu.Unlock()
			return nil, errClosed
		case len(s.in) > 0:
			s.cur = s.in[0]
			s.in[0] = nil
			s.in = s.in[1:]
			s.cur.Retain()
			defer s.mu.Unlock()
			return s.cur, nil
		case s.recvErr != nil:
			defer s.mu.Unlock()
			return nil, s.recvErr
		}
		s.mu.Unlock()
		if !s.await(ctx, s.recvWake) {
			return nil, ended("rpc.Recv", ctx)
		}
	}
}

// releaseMessage releases the message that Recv returned last. It sends a window update once
// Window/4 bytes have been consumed. The caller must hold mu.
func (s *stream) releaseMessage() {
	if s.cur == nil {
		return
	}
	n := cost(len(s.cur.Bytes()))
	s.cur.Release()
	s.cur = nil
	s.inBytes -= n
	s.taken += n
	if s.taken >= Window/4 && s.recvErr == nil {
		s.postWindow(s.taken)
		s.taken = 0
	}
}

// postWindow lets the peer send n more bytes.
func (s *stream) postWindow(n int) {
	var b [4]byte
	binary.LittleEndian.PutUint32(b[:], uint32(n))
	s.c.post(frameWindow, s.id, b[:])
}

// Widen implements Stream.
func (s *stream) Widen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.extra == 0 && !s.closed && s.recvErr == nil {
		s.extra = ExtraWindow
		s.postWindow(ExtraWindow)
	}
}

// Close implements Stream.
func (s *stream) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	over := s.sendErr != nil // the peer, or the connection, has ended it
	if s.cur != nil {
		s.cur.Release()
		s.cur = nil
	}
	for _, b := range s.in {
		b.Release()
	}
	s.in = nil
	s.mu.Unlock()
	poke(s.recvWake)
	poke(s.sendWake)
	s.c.forget(s.id)
	if s.client && !over {
		s.c.post(frameCancel, s.id, nil)
	}
	return nil
}

func (c *conn) forget(id uint32) {
	c.mu.Lock()
	delete(c.streams, id)
	c.mu.Unlock()
}

var _ Stream = (*stream)(nil)
