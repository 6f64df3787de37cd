package rpc

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/internal/tracing"
)

// ClientConfig configures a Client. Dial and Self are required.
type ClientConfig struct {
	// Dial opens an authenticated connection to the peer. It must return when ctx ends.
	Dial func(ctx context.Context) (net.Conn, error)
	Self Identity
	// Peer is the expected node ID. If zero, any node is accepted.
	Peer   [16]byte
	Pool   *bufpool.Pool // buffers for stream messages; if nil, a new pool is created
	Logger *slog.Logger
	Timing Timing
	// MaxBulk limits the connections for streams and large messages. Additional streams share them.
	// The default is 8.
	MaxBulk int
	// DialTimeout is the timeout for Dial. The default is 5 seconds.
	DialTimeout time.Duration
	// Allow, if set, is called before a request is sent, and can reject it. It must not block. The
	// caller receives its error, for which NotSent is true.
	Allow func(to Peer, method Method) error
	// Observe, if set, receives the control plane revision in each reply before the caller receives
	// the reply. The revision is zero if the peer sends none. It must not block.
	Observe func(node [16]byte, r freshness.Revision)
}

const (
	// bulkPayload is the minimum payload size at which a call uses a bulk connection.
	bulkPayload = 128 << 10
	// bulkIdle is how long an idle bulk or extra connection stays open.
	bulkIdle = time.Minute
	// If every connection for small calls has busyCalls calls in flight, the client opens an extra
	// one: up to one for every cpusPerExtra CPUs, and at most maxExtra. One goroutine reads each
	// connection, which limits large machines. Small ones gain more from batching on one connection.
	busyCalls, cpusPerExtra, maxExtra = 32, 8, 3
	// attempts is the maximum number of attempts for a request that fails without being sent.
	attempts = 3

	firstBackoff = 100 * time.Millisecond
	lastBackoff  = 2 * time.Second
	// downWait is how long a call waits for a connection if the previous dial failed.
	downWait = 250 * time.Millisecond

	// loadTTL is how long a peer's reported load remains valid.
	loadTTL = time.Second

	// maxPosting limits the Posts that wait for a connection or for queue space. postTimeout limits
	// the wait for queue space.
	maxPosting  = 1024
	postTimeout = 10 * time.Second
)

// purpose is the kind of a connection.
type purpose int

const (
	forSmall purpose = iota // small calls and Posts
	forBulk
	forExtra // small calls, while the first connection is busy
	forCheck // closed after the handshake; see CheckDialing
)

// Client sends requests to one peer. It is safe for concurrent use.
type Client struct {
	c   ClientConfig
	log *slog.Logger

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	work   sync.WaitGroup // dialing and connection goroutines

	load   atomic.Int64 // the peer's last reported load
	loadAt atomic.Int64 // time of that report, in nanoseconds since began
	began  time.Time

	maxExtra int

	traffic traffic // of this client's connections
	inbound traffic // of the connections that the peer has opened; see ServerConfig.Peers

	// mu guards the fields below.
	mu       sync.Mutex
	closed   bool
	small    *clientConn
	bulk     []*clientConn
	extra    []*clientConn
	dialing  [forCheck + 1]*dialing // attempts in progress, by purpose
	failures int                    // consecutive dial failures
	retryAt  time.Time              // earliest time of the next dial
	lastDial time.Time              // when the last dial finished
	lastErr  error
	posting  int // Posts waiting for queue space
	// Posts waiting for the small-call connection; sent first once it is established
	posts     []posted
	ping      pingState
	bulkLimit bulkLimit
}

// posted is a request queued by Post.
type posted struct {
	m       Method
	payload []byte
}

// dialing is a connection attempt that is shared by all callers waiting for it.
type dialing struct {
	done chan struct{}
	err  error // valid once done is closed
}

// NewClient returns a Client. It connects when it is first used.
func NewClient(c ClientConfig) *Client {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Pool == nil {
		c.Pool = bufpool.New(bufpool.Options{})
	}
	if c.MaxBulk <= 0 {
		c.MaxBulk = 8
	}
	if c.DialTimeout <= 0 {
		c.DialTimeout = 5 * time.Second
	}
	c.Timing = c.Timing.withDefaults()
	cl := &Client{c: c, log: c.Logger, began: time.Now(), maxExtra: min(runtime.GOMAXPROCS(0)/cpusPerExtra, maxExtra)}
	cl.traffic.inbound = &cl.inbound
	cl.ctx, cl.cancel = context.WithCancel(context.Background())
	return cl
}

// Load returns the number of active requests that the peer reported in its last reply. It returns 0
// if that report is older than loadTTL.
func (cl *Client) Load() int {
	n := cl.load.Load()
	if n == 0 || time.Since(cl.began)-time.Duration(cl.loadAt.Load()) > loadTTL {
		return 0
	}
	return int(n)
}

// recordLoad records the load that the peer reported.
func (cl *Client) recordLoad(load int) {
	if load > 0 {
		cl.loadAt.Store(int64(time.Since(cl.began)))
	}
	cl.load.Store(int64(load))
}

// Close closes the connections and waits for the client's goroutines. Calls in flight fail.
func (cl *Client) Close() error {
	cl.mu.Lock()
	cl.closed = true
	conns := slices.Concat(cl.bulk, cl.extra)
	if cl.small != nil {
		conns = append(conns, cl.small)
	}
	cl.mu.Unlock()
	cl.cancel()
	for _, c := range conns {
		c.fail(unavailable("rpc.Close", "the connection was closed", nil))
	}
	cl.work.Wait()
	return nil
}

// Call sends a request and returns the response, which the caller owns. Small requests use the
// connection for small calls.
//
// Call returns the peer's error with its kind preserved, errs.Unavailable if the peer is
// unreachable or the connection broke, or the error of ctx. In the last two cases, the request may
// have been executed or may still be executed, unless NotSent is true.
func (cl *Client) Call(ctx context.Context, m Method, payload []byte) ([]byte, error) {
	b, _, err := cl.do(ctx, m, payload, nil, len(payload) >= bulkPayload)
	return b, err
}

// CallBulk is like Call, for requests that have a large response or take a long time.
func (cl *Client) CallBulk(ctx context.Context, m Method, payload []byte) ([]byte, error) {
	b, _, err := cl.do(ctx, m, payload, nil, true)
	return b, err
}

// CallInto is like CallBulk, but reads the response into the given buffer and returns its length.
// It returns errs.Internal if the response does not fit. If ctx is done while the response is
// arriving, CallInto still waits until the response is complete or the connection fails.
func (cl *Client) CallInto(ctx context.Context, m Method, payload, into []byte) (int, error) {
	_, n, err := cl.do(ctx, m, payload, into, true)
	return n, err
}

func (cl *Client) do(ctx context.Context, m Method, payload, into []byte, bulk bool) ([]byte, int, error) {
	if len(payload) > MaxPayload {
		return nil, 0, unsent{errs.E("rpc.Call", errs.Invalid, "the request is too long")}
	}
	for try := 1; ; try++ {
		c, err := cl.connect(ctx, bulk)
		if err != nil {
			return nil, 0, err
		}
		ctx, span := tracing.AtNode(ctx, "call the node", c.nc)
		b, n, err := c.call(ctx, m, payload, into)
		span.End(err)
		if err == nil || try == attempts || !NotSent(err) || ctx.Err() != nil {
			return b, n, err
		}
	}
}

// Post sends a request at most once, without waiting for a response. It never blocks. The request
// can be lost if the connection fails or too many are queued. Otherwise, if its method has an
// inline handler, it is executed before any later call. The caller must not modify payload
// afterwards.
func (cl *Client) Post(m Method, payload []byte) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.closed {
		return
	}
	if cl.small != nil && cl.small.post(m, payload) {
		return
	}
	if cl.posting+len(cl.posts) >= maxPosting {
		return
	}
	if cl.small == nil || !cl.small.usable() {
		if cl.dial(forSmall) != nil {
			cl.posts = append(cl.posts, posted{m, payload})
		}
		return
	}
	cl.posting++
	cl.work.Go(func() {
		ctx, cancel := context.WithTimeout(cl.ctx, postTimeout)
		defer cancel()
		_, _ = cl.Call(ctx, m, payload) // Post ignores the result.
		cl.mu.Lock()
		cl.posting--
		cl.mu.Unlock()
	})
}

// Stream opens a stream and sends the given bytes as its first message. It returns as soon as that
// message is queued; the first Recv reports whether the peer accepted the stream. ctx applies only
// to opening. The caller must close the stream.
func (cl *Client) Stream(ctx context.Context, m Method, open []byte) (Stream, error) {
	for try := 1; ; try++ {
		c, err := cl.connect(ctx, true)
		if err != nil {
			return nil, err
		}
		s, err := c.open(ctx, m, open)
		if err == nil {
			return s, nil
		}
		if try == attempts || ctx.Err() != nil {
			return nil, err
		}
	}
}

// connect returns a connection. NotSent is true for all of its errors.
func (cl *Client) connect(ctx context.Context, bulk bool) (*clientConn, error) {
	const op = "rpc.connect"
	var patience <-chan time.Time
	var failed error // the error of the attempt for which this call has waited
	kind := forSmall
	if bulk {
		kind = forBulk
	}
	for {
		if ctx.Err() != nil {
			return nil, unsent{ended(op, ctx)}
		}
		cl.mu.Lock()
		if cl.closed {
			cl.mu.Unlock()
			return nil, unsent{unavailable(op, "the connection was closed", nil)}
		}
		if c := cl.pick(bulk); c != nil {
			cl.mu.Unlock()
			return c, nil
		}
		if failed != nil {
			cl.mu.Unlock()
			return nil, unsent{failed}
		}
		d := cl.dial(kind)
		down, last := cl.failures > 0, cl.lastErr
		cl.mu.Unlock()
		if d == nil {
			return nil, unsent{last}
		}
		if down && patience == nil {
			t := time.NewTimer(downWait)
			defer t.Stop()
			patience = t.C
		}
		endWait := stall.Begin(ctx, &cl.traffic)
		select {
		case <-d.done:
			failed = d.err
		case <-patience:
			failed = last
		case <-ctx.Done():
		}
		endWait()
	}
}

// pick returns a usable connection, or nil if one must be dialed. The caller must hold mu.
func (cl *Client) pick(bulk bool) *clientConn {
	if bulk {
		limit := cl.bulkLimit.update(&cl.traffic, isIdle(cl.bulk), cl.c.MaxBulk)
		best, least := leastUsed(cl.bulk[:min(limit, len(cl.bulk))])
		if best == nil { // The first connections are closing.
			best, least = leastUsed(cl.bulk)
		}
		if least > 0 && len(cl.bulk) < limit {
			cl.dial(forBulk) // All connections are busy, so open another for the next request.
		}
		return cmp.Or(best, cl.sharedConn())
	}
	if cl.small == nil {
		return nil
	}
	switch n, ok := cl.small.used(); {
	case !ok:
		return nil
	case n < busyCalls || cl.maxExtra == 0 || cl.small.lastPost.Load() != 0: // A call must not overtake a Post.
		return cl.small
	}
	best, least := leastUsed(append([]*clientConn{cl.small}, cl.extra...))
	if least >= busyCalls && len(cl.extra) < cl.maxExtra {
		cl.dial(forExtra)
	}
	return best
}

// leastUsed returns the usable connection with the fewest active requests, or nil, and their number.
func leastUsed(conns []*clientConn) (best *clientConn, least int) {
	for _, c := range conns {
		if n, ok := c.used(); ok && (best == nil || n < least) {
			best, least = c, n
		}
	}
	return best, least
}

// dial starts a connection attempt, or returns the one in progress. It returns nil during the
// backoff after a failure. The caller must hold mu.
func (cl *Client) dial(kind purpose) *dialing {
	if cl.dialing[kind] != nil {
		return cl.dialing[kind]
	}
	if cl.failures > 0 && time.Now().Before(cl.retryAt) {
		return nil
	}
	d := &dialing{done: make(chan struct{})}
	cl.dialing[kind] = d
	cl.work.Go(func() {
		c, err := cl.open(kind)
		cl.mu.Lock()
		cl.dialing[kind] = nil
		d.err = cl.connected(c, err, kind)
		ok := d.err == nil && kind != forCheck
		cl.mu.Unlock()
		close(d.done)
		if ok {
			c.run()
			cl.mu.Lock()
			cl.drop(c)
			cl.mu.Unlock()
		} else if c != nil {
			_ = c.nc.Close()
		}
	})
	return d
}

// connected records the result of a connection attempt. The caller must hold mu.
func (cl *Client) connected(c *clientConn, err error, kind purpose) error {
	cl.lastDial = time.Now()
	if err == nil && cl.closed {
		return unavailable("rpc.connect", "the connection was closed", nil)
	}
	if err != nil {
		text := "the node is unreachable"
		if k := errs.KindOf(err); k == errs.Denied || k == errs.Unsupported {
			text = errs.Public(err)
		}
		// Report Unavailable, because a kind such as Denied would be mistaken for the peer's
		// response to the call.
		err = unavailable("rpc.connect", text, err)
		if cl.failures == 0 && !cl.closed {
			node := hex.EncodeToString(cl.c.Peer[:])
			if cl.small != nil && cl.small.usable() {
				cl.log.Warn("failed to open another connection to a node", "node", node, "cause", err)
			} else {
				cl.log.Warn("node is unreachable", "node", node, "cause", err)
			}
		}
		if kind == forSmall {
			cl.posts = nil
		}
		cl.failures++
		cl.retryAt = time.Now().Add(retry.Backoff{First: firstBackoff, Max: lastBackoff}.Delay(cl.failures - 1))
		cl.lastErr = err
		return err
	}
	if cl.failures > 0 {
		cl.log.Info("node is reachable again", "node", hex.EncodeToString(cl.c.Peer[:]))
	}
	cl.failures, cl.lastErr = 0, nil
	switch kind {
	case forBulk:
		retireStarved(cl.bulk, c)
		cl.bulk = append(cl.bulk, c)
	case forExtra:
		retireStarved(cl.extra, c)
		cl.extra = append(cl.extra, c)
	case forSmall:
		if cl.small != nil { // It stays in a list until it has closed, so that Close finds it.
			cl.small.retire(c)
			cl.extra = append(cl.extra, cl.small)
		}
		cl.small = c
		for _, p := range cl.posts {
			c.post(p.m, p.payload)
		}
		cl.posts = nil
	}
	return nil
}

// drop takes a connection out of use. The caller holds mu.
func (cl *Client) drop(c *clientConn) {
	cl.ping.noteHeard(c)
	if cl.small == c {
		cl.small = nil
	}
	same := func(other *clientConn) bool { return other == c }
	cl.bulk, cl.extra = slices.DeleteFunc(cl.bulk, same), slices.DeleteFunc(cl.extra, same)
}

// open dials the peer and performs the handshake.
func (cl *Client) open(kind purpose) (*clientConn, error) {
	ctx, cancel := context.WithTimeout(cl.ctx, cl.c.DialTimeout)
	defer cancel()
	nc, err := cl.c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(cl.ctx, func() { _ = nc.Close() })()
	peer, err := greetServer(nc, cl.c.Self, cl.c.Peer, kind == forBulk, time.Now().Add(cl.c.Timing.Greeting))
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	c := &clientConn{cl: cl, kind: kind, calls: map[uint32]*call{}, lastUsed: time.Now()}
	c.conn = newConn(nc, peer, c, cl.c.Pool, cl.c.Timing, &cl.traffic)
	c.measured = kind == forBulk
	return c, nil
}

// clientConn is the client side of a connection.
type clientConn struct {
	*conn
	cl   *Client
	kind purpose
	// lastPost is the ID of the last Post until its reply arrives, and then 0.
	lastPost atomic.Uint32

	// The following are guarded by conn.mu.
	calls     map[uint32]*call
	lastID    uint32
	goingAway bool // the peer accepts no more requests
	lastUsed  time.Time
	// isReceiving is true while the reader receives the response to a call that it has removed from calls.
	isReceiving bool
}

// call is a request that is waiting for its response.
type call struct {
	at   queuePosition
	into []byte
	done chan struct{}

	// These fields are valid once done is closed.
	answer []byte
	n      int
	err    error
}

// used returns the number of active requests on the connection, and whether it accepts more.
func (c *clientConn) used() (int, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls) + len(c.streams), c.acceptsRequests()
}

func (c *clientConn) usable() bool {
	_, ok := c.used()
	return ok
}

// acceptsRequests reports whether the connection accepts more requests. The caller must hold mu.
func (c *clientConn) acceptsRequests() bool { return c.err == nil && !c.goingAway && c.lastID < maxID }

// tick implements handler. It closes the connection if it is no longer needed.
func (c *clientConn) tick(*conn) {
	if c.kind == forSmall {
		c.cl.retryFailedDial()
	}
	c.replaceIfStarved()
	c.mu.Lock()
	isUnused := len(c.calls) == 0 && len(c.streams) == 0 && !c.isReceiving
	over := isUnused && (!c.acceptsRequests() || c.kind != forSmall && time.Since(c.lastUsed) > bulkIdle)
	if over {
		c.goingAway = true
	}
	c.mu.Unlock()
	if over {
		c.fail(unavailable("rpc", "the connection was closed", nil))
	}
}

// request appends a request frame with a new ID to b. The caller must hold mu.
func (c *clientConn) request(b []byte, ctx context.Context, t frameType, m Method, payload []byte) ([]byte, uint32, error) {
	if !c.acceptsRequests() {
		return nil, 0, unsent{unavailable("rpc.send", "the node is shutting down", nil)}
	}
	if allow := c.cl.c.Allow; allow != nil {
		if err := allow(c.peer, m); err != nil {
			return nil, 0, unsent{err}
		}
	}
	req := request{method: m, meta: MetaOf(ctx)}
	if d, ok := ctx.Deadline(); ok && t == frameCall {
		if req.timeout = time.Until(d); req.timeout <= 0 {
			return nil, 0, unsent{errs.Wrap("rpc.send", context.DeadlineExceeded)}
		}
	}
	if t == frameCall {
		if limit := stall.Limit(ctx); limit > 0 && (req.timeout == 0 || limit < req.timeout) {
			req.timeout = limit // The peer counts from the arrival of the request.
		}
	}
	c.lastID++
	c.lastUsed = time.Now()
	var head [64]byte
	h := req.appendTo(head[:0])
	b = appendFrame(b, t, c.lastID, len(h), len(payload))
	return append(append(b, h...), payload...), c.lastID, nil
}

// post queues a request whose response is discarded. It returns false if it cannot do so without
// blocking.
func (c *clientConn) post(m Method, payload []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) >= maxQueued {
		return false
	}
	b, id, err := c.request(c.queue, context.Background(), frameCall, m, payload)
	if err != nil {
		return false
	}
	c.lastPost.Store(id)
	c.queue = b
	c.poke()
	return true
}

// call sends a request and waits for the response.
func (c *clientConn) call(ctx context.Context, m Method, payload, into []byte) ([]byte, int, error) {
	ca := &call{into: into, done: make(chan struct{})}
	var id uint32
	var sent time.Time
	if _, err := c.put(ctx, func(b []byte) (_ []byte, err error) {
		if b, id, err = c.request(b, ctx, frameCall, m, payload); err == nil {
			ca.at = queuePosition{c.batch, len(b)}
			c.calls[id] = ca
			sent = c.lastUsed
		}
		return b, err
	}); err != nil {
		return nil, 0, unsent{err}
	}
	defer stall.Begin(ctx, c.conn)()
	select {
	case <-ca.done:
		if ca.err == nil {
			c.cl.recordRoundTrip(sent)
		}
		return ca.answer, ca.n, ca.err
	case <-ctx.Done():
	}
	c.mu.Lock()
	_, waits := c.calls[id]
	delete(c.calls, id)
	c.mu.Unlock()
	if waits {
		c.conn.post(frameCancel, id, nil)
	} else if into != nil {
		// The reader goroutine is already writing to the caller's buffer, so wait for it.
		<-ca.done
		return nil, ca.n, ca.err
	}
	return nil, 0, ended("rpc.Call", ctx)
}

// open sends the first frame of a stream. NotSent is true for all of its errors.
func (c *clientConn) open(ctx context.Context, m Method, open []byte) (*stream, error) {
	var s *stream
	_, err := c.put(ctx, func(b []byte) (_ []byte, err error) {
		var id uint32
		if b, id, err = c.request(b, ctx, frameOpen, m, open); err == nil {
			s = newStream(c.conn, id, true)
			c.streams[id] = s
		}
		return b, err
	})
	if err != nil {
		return nil, unsent{err}
	}
	return s, nil
}

// lost implements handler.
func (c *clientConn) lost(_ *conn, err error) {
	c.mu.Lock()
	calls := c.calls
	c.calls = map[uint32]*call{}
	for _, ca := range calls {
		if ca.err = err; !c.mayBeSent(ca.at) {
			ca.err = unsent{err}
		}
	}
	c.mu.Unlock()
	for _, ca := range calls {
		close(ca.done)
	}
}

// frame implements handler.
func (c *clientConn) frame(_ *conn, f frame) error {
	switch f.typ {
	case frameReply:
		return c.reply(f)
	case frameEnd:
		head, err := c.head(f)
		if err != nil {
			return err
		}
		remote, report, err := parseReply(head)
		if err != nil {
			return err
		}
		c.record(report)
		if err := c.discard(f.size - f.head); err != nil {
			return err
		}
		if s := c.stream(f.id); s != nil {
			s.end(orEOF(remote))
		}
		return nil
	case frameGoAway:
		var b [4]byte
		if f.size != 4 || f.head != 0 {
			return errs.E("rpc.read", errs.Invalid, "malformed frame")
		}
		if err := c.fill(b[:]); err != nil {
			return err
		}
		c.goAway(binary.LittleEndian.Uint32(b[:]))
		return nil
	}
	return errs.E("rpc.read", errs.Invalid, "unexpected frame type from the server")
}

// record processes the peer's report in a reply or end frame.
func (c *clientConn) record(n nodeReport) {
	c.cl.recordLoad(n.load)
	if observe := c.cl.c.Observe; observe != nil {
		observe(c.peer.Node, n.revision)
	}
}

// reply handles a reply frame.
func (c *clientConn) reply(f frame) error {
	head, err := c.head(f)
	if err != nil {
		return err
	}
	remote, report, err := parseReply(head)
	if err != nil {
		return err
	}
	c.record(report)
	c.mu.Lock()
	ca := c.calls[f.id]
	delete(c.calls, f.id)
	c.isReceiving = ca != nil
	c.mu.Unlock()
	size := f.size - f.head
	if ca == nil { // The caller has stopped waiting, or the request was a Post.
		c.lastPost.CompareAndSwap(f.id, 0)
		return c.discard(size)
	}
	defer close(ca.done)
	defer c.endReceiving()
	switch {
	case remote != nil:
		ca.err = remote
	case ca.into == nil:
		ca.answer = make([]byte, size)
		if ca.err = c.fill(ca.answer); ca.err != nil {
			ca.answer = nil
		}
		return ca.err
	case size > len(ca.into):
		ca.err = errs.E("rpc.Call", errs.Internal, "the response is too long")
	default:
		if ca.err = c.fill(ca.into[:size]); ca.err == nil {
			ca.n = size
		}
		return ca.err
	}
	return c.discard(size)
}

// endReceiving records that the reader has finished with a response.
func (c *clientConn) endReceiving() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isReceiving = false
}

// orEOF returns err, or io.EOF if err is nil.
func orEOF(err error) error {
	if err == nil {
		return io.EOF
	}
	return err
}

// goAway handles a goaway frame. The peer will not execute requests with IDs above last.
func (c *clientConn) goAway(last uint32) {
	err := unavailable("rpc", "the node is shutting down", nil)
	c.mu.Lock()
	c.goingAway = true
	var gone []*call
	for id, ca := range c.calls {
		if id > last {
			ca.err = unsent{err}
			gone = append(gone, ca)
			delete(c.calls, id)
		}
	}
	var over []*stream
	for id, s := range c.streams {
		if id > last {
			over = append(over, s)
		}
	}
	c.mu.Unlock()
	for _, ca := range gone {
		close(ca.done)
	}
	for _, s := range over {
		s.end(unsent{err})
	}
}
