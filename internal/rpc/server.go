package rpc

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
)

// Peer is the node at the other end.
type Peer struct {
	Node    [16]byte
	Version uint32 // the negotiated protocol version
	Start   string // the peer's Identity.Start at the time of the handshake

	maxData int // the size of the stream messages that the peer accepts
}

// CallHandler handles a call. payload is valid only until the handler returns, and the handler must
// not reuse the response. ctx is done when the caller's deadline passes, the caller cancels, or the
// connection closes. An error is transmitted as its kind, operation and public text.
type CallHandler func(ctx context.Context, from Peer, payload []byte) ([]byte, error)

// LendHandler is like CallHandler, but returns the response in borrowed memory. If release is not
// nil, it is called once, when the response has been sent or dropped.
type LendHandler func(ctx context.Context, from Peer, payload []byte) (answer []byte, release func(), err error)

// StreamHandler serves a stream. The open argument is the stream's first message and is valid until
// the handler returns. When the handler returns, the stream ends on both sides and the client
// receives the handler's error.
type StreamHandler func(ctx context.Context, from Peer, open []byte, s Stream) error

// Mux maps methods to handlers. Register all handlers before using it.
type Mux struct {
	calls   map[Method]LendHandler
	inline  map[Method]func(from Peer, payload []byte) error
	streams map[Method]StreamHandler
}

// NewMux returns an empty Mux.
func NewMux() *Mux {
	return &Mux{calls: map[Method]LendHandler{}, inline: map[Method]func(Peer, []byte) error{}, streams: map[Method]StreamHandler{}}
}

// Handle registers a call handler. It panics if the method is already registered.
func (m *Mux) Handle(method Method, h CallHandler) {
	m.HandleLend(method, func(ctx context.Context, from Peer, payload []byte) ([]byte, func(), error) {
		b, err := h(ctx, from, payload)
		return b, nil, err
	})
}

// HandleLend is like Handle, for handlers that return borrowed memory.
func (m *Mux) HandleLend(method Method, h LendHandler) {
	if m.calls[method] != nil || m.inline[method] != nil {
		panic("rpc: a method was registered twice")
	}
	m.calls[method] = h
}

// HandleInline registers a handler for a call without a response payload. The handler runs before
// any later request on the same connection, and must not block.
func (m *Mux) HandleInline(method Method, h func(from Peer, payload []byte) error) {
	if m.calls[method] != nil || m.inline[method] != nil {
		panic("rpc: a method was registered twice")
	}
	m.inline[method] = h
}

// HandleStream registers the handler of a stream.
func (m *Mux) HandleStream(method Method, h StreamHandler) {
	if m.streams[method] != nil {
		panic("rpc: a method was registered twice")
	}
	m.streams[method] = h
}

// ServerConfig configures a Server. Mux and Self are required.
type ServerConfig struct {
	Mux    *Mux
	Self   Identity
	Pool   *bufpool.Pool // buffers for stream messages; if nil, a new pool is created
	Logger *slog.Logger
	Timing Timing
	// Load, if set, returns the node's number of active requests, which is sent with each reply. It
	// must not block.
	Load func() int
	// Revision, if set, returns the revision of the node's control plane state, which is sent with
	// each reply. It must not block.
	Revision func() freshness.Revision
	// Allow, if set, authorizes a peer to use a method. It is called before any handler, with the
	// context of ServeConn, and must not block. Its error is returned to the peer.
	Allow func(ctx context.Context, from Peer, method Method) error
	// Peers, if set, holds this process's clients. A peer's requests then count as progress of the
	// link, which they share with the requests to that peer.
	Peers *Peers
	// Per-peer concurrency limits. Requests beyond them fail with errs.Busy. Zero selects the
	// default.
	MaxConns   int   // connections, default 64
	MaxCalls   int   // calls being served, default 4096
	MaxStreams int   // default 4096
	MaxBytes   int64 // payloads of calls being served, default 256 MiB
}

// Server serves connections.
type Server struct {
	c   ServerConfig
	log *slog.Logger

	// mu guards the fields below.
	mu     sync.Mutex
	conns  map[*serverConn]bool
	peers  map[[16]byte]*load
	closed bool
	idle   chan struct{} // closed when the last connection ends after Close; nil before Close
}

// load is the resource usage of one peer across all of its connections. Server.mu guards conns.
type load struct {
	conns int

	mu      sync.Mutex // guards the fields below
	calls   int
	streams int
	bytes   int64
}

// NewServer returns a Server. It cannot fail.
func NewServer(c ServerConfig) *Server {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Pool == nil {
		c.Pool = bufpool.New(bufpool.Options{})
	}
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&c.MaxConns, 64)
	def(&c.MaxCalls, 4096)
	def(&c.MaxStreams, 4096)
	if c.MaxBytes <= 0 {
		c.MaxBytes = 256 << 20
	}
	c.Timing = c.Timing.withDefaults()
	return &Server{c: c, log: c.Logger, conns: map[*serverConn]bool{}, peers: map[[16]byte]*load{}}
}

// ServeConn serves an authenticated connection until it closes, waits for its handlers, and closes
// nc. peer is the authenticated node ID; if it is zero, the ID in the handshake is trusted.
// ServeConn returns an error if the connection is rejected, but not when an established connection
// ends.
func (s *Server) ServeConn(ctx context.Context, nc net.Conn, peer [16]byte) error {
	defer nc.Close()
	if ctx.Err() != nil {
		// After a successful handshake, the client would dial again without a backoff.
		return ended("rpc.ServeConn", ctx)
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	p, err := greetClient(nc, s.c.Self, peer, time.Now().Add(s.c.Timing.Greeting))
	stop()
	if err != nil {
		s.log.Warn("rejected a connection from a node", "remote", nc.RemoteAddr(), "cause", err)
		return err
	}
	sc := &serverConn{s: s, running: map[uint32]context.CancelFunc{}}
	link := &traffic{inbound: new(traffic)}
	if s.c.Peers != nil {
		link = &s.c.Peers.Client(p.Node).traffic
	}
	sc.conn = newConn(nc, p, sc, s.c.Pool, s.c.Timing, link.inbound)
	sc.starvation.link = link
	sc.ctx, sc.cancel = context.WithCancel(ctx)
	defer sc.cancel()
	if err := s.add(sc); err != nil {
		return err
	}
	defer s.remove(sc)
	defer context.AfterFunc(ctx, func() { sc.fail(ended("rpc.ServeConn", ctx)) })()
	sc.run()
	sc.cancel()
	sc.handlers.Wait()
	return nil
}

func (s *Server) add(sc *serverConn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.peers[sc.peer.Node]
	if l == nil {
		l = &load{}
	}
	if s.closed {
		return unavailable("rpc.ServeConn", "the node is shutting down", nil)
	}
	if l.conns >= s.c.MaxConns {
		s.log.Warn("rejected a connection: the node exceeded its connection limit", "node", sc.peer.Node, "limit", s.c.MaxConns)
		return errs.E("rpc.ServeConn", errs.Busy, "too many connections")
	}
	l.conns++
	s.peers[sc.peer.Node], sc.load = l, l
	s.conns[sc] = true
	return nil
}

func (s *Server) remove(sc *serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, sc)
	if sc.load.conns--; sc.load.conns == 0 {
		delete(s.peers, sc.peer.Node)
	}
	if len(s.conns) == 0 && s.idle != nil {
		close(s.idle)
		s.idle = nil
	}
}

// Close stops accepting requests and waits until the running ones have finished and their responses
// are sent. If ctx is done first, it closes the connections, which cancels the handlers, and still
// waits for the handlers to return.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	idle := s.idle
	if len(s.conns) > 0 && idle == nil {
		idle = make(chan struct{})
		s.idle = idle
	}
	var list []*serverConn
	for sc := range s.conns {
		list = append(list, sc)
	}
	s.mu.Unlock()
	if idle == nil {
		return nil
	}
	for _, sc := range list {
		sc.drain()
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
	}
	for _, sc := range list {
		sc.fail(unavailable("rpc.Close", "the node is shutting down", nil))
	}
	<-idle
	return errs.Wrap("rpc.Close", ctx.Err())
}

// serverConn is the server side of a connection.
type serverConn struct {
	*conn
	s        *Server
	load     *load
	ctx      context.Context // canceled when the connection ends
	cancel   context.CancelFunc
	handlers sync.WaitGroup

	// The following are guarded by conn.mu.
	running  map[uint32]context.CancelFunc
	lastID   uint32
	draining bool
}

func (sc *serverConn) lost(*conn, error) { sc.cancel() }
func (sc *serverConn) tick(*conn)        {}

// drain sends a goaway frame and closes the connection once no request is running.
func (sc *serverConn) drain() {
	sc.mu.Lock()
	sc.draining = true
	var b [4]byte
	binary.LittleEndian.PutUint32(b[:], sc.lastID)
	idle := len(sc.running) == 0
	sc.mu.Unlock()
	sc.post(frameGoAway, 0, b[:])
	if idle {
		sc.closeWhenWritten()
	}
}

// frame implements handler.
func (sc *serverConn) frame(_ *conn, f frame) error {
	switch f.typ {
	case frameCall, frameOpen:
		return sc.request(f)
	case frameCancel:
		sc.mu.Lock()
		cancel := sc.running[f.id]
		sc.mu.Unlock()
		if cancel != nil {
			cancel()
		}
		if s := sc.stream(f.id); s != nil {
			s.end(errs.E("rpc.Stream", errs.Canceled, "the caller canceled the request"))
		}
		return nil
	}
	return errs.E("rpc.read", errs.Invalid, "unexpected frame type from the client")
}

// request starts a call or a stream.
func (sc *serverConn) request(f frame) error {
	head, err := sc.head(f)
	if err != nil {
		return err
	}
	req, refusal := parseRequest(head)
	size := f.size - f.head
	sc.mu.Lock()
	if f.id <= sc.lastID {
		sc.mu.Unlock()
		return errs.E("rpc.read", errs.Invalid, "duplicate request ID")
	}
	if !sc.draining {
		sc.lastID = f.id
	}
	draining := sc.draining
	sc.mu.Unlock()
	if refusal == nil && sc.s.c.Allow != nil {
		refusal = sc.s.c.Allow(sc.ctx, sc.peer, req.method)
	}
	open := f.typ == frameOpen
	switch {
	case draining:
		// Drop the request. The goaway frame tells the peer that it will not be executed.
		return sc.discard(size)
	case refusal != nil:
	case !open && size <= smallPayload && sc.s.c.Mux.inline[req.method] != nil:
		buf := getPayload(size)
		defer putPayload(buf)
		if err := sc.fill(buf); err != nil {
			return err
		}
		sc.replyFromReader(f, sc.s.c.Mux.inline[req.method](sc.peer, buf))
		return nil
	case open && sc.s.c.Mux.streams[req.method] == nil, !open && sc.s.c.Mux.calls[req.method] == nil:
		refusal = errs.E("rpc.serve", errs.Unsupported, "the node does not support this method")
	default:
		refusal = sc.load.take(&sc.s.c, open, int64(size))
	}
	if refusal != nil {
		if err := sc.discard(size); err != nil {
			return err
		}
		sc.replyFromReader(f, refusal)
		return nil
	}
	buf := getPayload(size)
	if err := sc.fill(buf); err != nil {
		sc.load.release(open, int64(size))
		return err
	}
	sc.begin(f.id, req, buf, open)
	return nil
}

// take counts a new request against the peer's limits. It returns errs.Busy if the peer has reached
// a limit.
func (l *load) take(c *ServerConfig, open bool, size int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	calls, limit := &l.calls, c.MaxCalls
	if open {
		calls, limit = &l.streams, c.MaxStreams
	}
	if *calls >= limit || l.bytes > 0 && l.bytes+size > c.MaxBytes {
		return errs.E("rpc.serve", errs.Busy, "too many concurrent requests from this peer")
	}
	*calls++
	l.bytes += size
	return nil
}

func (l *load) release(open bool, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if open {
		l.streams--
	} else {
		l.calls--
	}
	l.bytes -= size
}

// replyFromReader sends a reply with err from the reader goroutine, so it does not wait for queue
// space. err is nil for a call that was successfully executed inline.
func (sc *serverConn) replyFromReader(f frame, err error) {
	t := frameReply
	if f.typ == frameOpen {
		t = frameEnd
	}
	var room [64]byte
	head := sc.replyHead(room[:0], err)
	sc.mu.Lock()
	if sc.err == nil {
		sc.queue = append(appendFrame(sc.queue, t, f.id, len(head), 0), head...)
	}
	sc.mu.Unlock()
	sc.poke()
}

// begin runs the handler on a goroutine.
func (sc *serverConn) begin(id uint32, req request, payload []byte, open bool) {
	ctx := sc.ctx
	var cancel context.CancelFunc
	if req.timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, req.timeout)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	if req.meta != (Meta{}) {
		ctx = WithMeta(ctx, req.meta)
	}
	var st *stream
	sc.mu.Lock()
	if sc.err != nil {
		sc.mu.Unlock()
		cancel()
		sc.load.release(open, int64(len(payload)))
		return
	}
	sc.running[id] = cancel
	if open {
		st = newStream(sc.conn, id, false)
		sc.streams[id] = st
	}
	sc.mu.Unlock()
	sc.handlers.Go(func() {
		size := int64(len(payload))
		if open {
			err := sc.s.c.Mux.streams[req.method](ctx, sc.peer, payload, st)
			_ = st.Close() // cannot fail
			sc.answer(frameEnd, id, nil, nil, sc.mapCancellation(ctx, err))
		} else {
			b, release, err := sc.s.c.Mux.calls[req.method](ctx, sc.peer, payload)
			if err == nil && len(b) > MaxPayload {
				err = errs.E("rpc.serve", errs.Internal, "the response is too long")
			}
			sc.answer(frameReply, id, b, release, sc.mapCancellation(ctx, err))
		}
		cancel()
		putPayload(payload)
		sc.load.release(open, size)
		sc.mu.Lock()
		delete(sc.running, id)
		last := sc.draining && len(sc.running) == 0
		sc.mu.Unlock()
		if last {
			sc.closeWhenWritten()
		}
	})
}

// mapCancellation converts a cancellation that the caller did not request into errs.Unavailable,
// because it was this node that aborted the request.
func (sc *serverConn) mapCancellation(ctx context.Context, err error) error {
	if errs.Is(err, errs.Canceled) && (sc.ctx.Err() != nil || ctx.Err() == nil) {
		return errs.As("rpc.serve", errs.Unavailable, err)
	}
	return err
}

// answer sends a reply or end frame. If the connection has failed, the frame is dropped.
func (sc *serverConn) answer(t frameType, id uint32, payload []byte, release func(), err error) {
	if release == nil {
		release = func() {}
	}
	if err != nil {
		payload = nil
	}
	var room [64]byte
	head := sc.replyHead(room[:0], err)
	if len(payload) <= copyLimit {
		_, _ = sc.put(sc.ctx, func(b []byte) ([]byte, error) {
			return append(append(appendFrame(b, t, id, len(head), len(payload)), head...), payload...), nil
		})
		release()
		return
	}
	l := &lent{head: append(appendFrame(nil, t, id, len(head), len(payload)), head...), payload: payload, release: release}
	if sc.queueLent(l) != nil {
		release()
	}
}

// replyHead appends the head of a reply or end frame to b.
func (sc *serverConn) replyHead(b []byte, err error) []byte {
	var n nodeReport
	if sc.s.c.Load != nil {
		n.load = sc.s.c.Load()
	}
	if sc.s.c.Revision != nil {
		n.revision = sc.s.c.Revision()
	}
	return appendReply(b, err, n)
}

// payloads pools the buffers for small requests.
var payloads = sync.Pool{New: func() any { b := make([]byte, smallPayload); return &b }}

const smallPayload = 8 << 10

func getPayload(n int) []byte {
	if n > smallPayload {
		return make([]byte, n)
	}
	return (*payloads.Get().(*[]byte))[:n]
}

func putPayload(b []byte) {
	if cap(b) == smallPayload {
		b = b[:smallPayload]
		payloads.Put(&b)
	}
}
