package node

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

const (
	// maxRead is the maximum size of one shard read in bytes.
	maxRead = 4 << 20
	// After a shard has been received completely, its writer is kept in case the peer aborts the
	// shard. maxWritten limits the number of such writers, and writtenFor limits how long each is
	// kept. If an abort arrives after the writer was dropped, the drive's own sweep removes the
	// shard.
	maxWritten = 8192
	writtenFor = time.Hour
	// earlyReadWait is how long an early read waits for its shard to be opened. The peer repeats the
	// read if that takes longer.
	earlyReadWait = time.Second
	// handleTables is the number of tables over which the handles are spread.
	handleTables = 32
)

// ServeOptions configures Serve. All fields are optional.
type ServeOptions struct {
	Pool *bufpool.Pool    // read buffers; if nil, a new pool is created
	Now  func() time.Time // if nil, time.Now is used
	Load *Load            // if set, counts the requests from other nodes
	// Budget, if set, limits the shards that other nodes have open, the buffers of their reads, the
	// pages of their scans, and the widened windows of their writes.
	Budget *budget.Budget
}

// foreground lists the methods that serve client requests.
var foreground = map[rpc.Method]bool{
	mPrepare: true, mAccept: true, mRead: true, mVersions: true, mPin: true, mScan: true,
	mCreateShard: true, mReadShard: true, mScanNode: true,
}

// Load counts the work that a node's drives do for client requests handled by other nodes, so that
// background work can yield to it. The zero value is ready to use.
type Load struct {
	running atomic.Int64
	ended   atomic.Int64 // when the last call finished, in Unix nanoseconds
}

// loadLasts is how long a finished call still counts as load. A client request consists of several
// calls, and the node should not appear idle between them.
const loadLasts = 100 * time.Millisecond

// Now returns the number of foreground calls in progress. If there are none, but a call finished
// less than loadLasts ago, it returns 1.
func (l *Load) Now(now time.Time) int {
	n := int(l.running.Load())
	if n == 0 && now.UnixNano()-l.ended.Load() < int64(loadLasts) {
		return 1
	}
	return n
}

// begin counts a call, unless it is background work, and returns the function to call when it
// finishes.
func (l *Load) begin(ctx context.Context, method rpc.Method, now func() time.Time) (end func()) {
	if l == nil || !foreground[method] || rpc.MetaOf(ctx).Priority >= rpc.Background {
		return func() {}
	}
	l.running.Add(1)
	return func() {
		l.ended.Store(now().UnixNano())
		l.running.Add(-1)
	}
}

// Serve registers the handlers of the node protocol with mux. The callback looks up an open local
// drive. It is called for every request, so drives can go offline and return.
func Serve(mux *rpc.Mux, find func(num uint16) (Drive, bool), o ServeOptions) {
	if o.Pool == nil {
		o.Pool = bufpool.New(bufpool.Options{})
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	s := newServer(find, o)
	for method, stream := range inPieces {
		mux.HandleStream(stream, s.pieces(definitions[method].execute))
	}
	for method, defined := range definitions {
		if method == mScan {
			continue // Its handler also limits the memory.
		}
		mux.Handle(method, func(ctx context.Context, _ rpc.Peer, b []byte) ([]byte, error) {
			d, m, err := s.drive(b)
			if err != nil {
				return nil, err
			}
			defer o.Load.begin(ctx, method, o.Now)()
			return defined.execute(ctx, d, m)
		})
	}
	mux.Handle(mScan, s.scan)
	mux.Handle(mScanNode, s.scanNode)
	mux.HandleStream(mCreateShard, s.createShard)
	mux.HandleInline(mAbortShard, s.abortShard)
	mux.HandleStream(mOpenShard, s.openShard)
	mux.HandleLend(mReadShard, s.readShard)
	mux.HandleStream(mVerifyShard, s.verifyShard)
	mux.HandleStream(mScrub, s.scrub)
}

// server holds the state that is shared by the requests of all peers.
type server struct {
	find func(num uint16) (Drive, bool)
	o    ServeOptions

	// whole is a semaphore for oversized requests, which arrive in pieces. It allows only one of
	// them to be in memory at a time.
	whole chan struct{}

	tables [handleTables]handleTable
}

func newServer(find func(num uint16) (Drive, bool), o ServeOptions) *server {
	s := &server{find: find, o: o, whole: make(chan struct{}, 1)}
	for i := range s.tables {
		s.tables[i] = handleTable{writers: map[handle]*openWriter{}, sources: map[handle]*openSource{}}
	}
	return s
}

// handleTable holds some of the open shards. There are several, so that calls rarely share a lock.
type handleTable struct {
	// mu guards the fields below, and those of writers and sources.
	mu      sync.Mutex
	writers map[handle]*openWriter
	written []writtenShard // shards that are complete, or were aborted before they arrived; oldest first
	sources map[handle]*openSource
	added   chan struct{} // closed when a source is added; nil if no read waits for one
}

// handle identifies an open shard. The peer generates the ID.
type handle struct {
	peer [16]byte
	id   [16]byte
}

// table returns the table of h. Handle IDs are random.
func (s *server) table(h handle) *handleTable { return &s.tables[h.id[0]%handleTables] }

// openWriter is a shard that a peer writes or has written.
type openWriter struct {
	w        disk.ShardWriter // nil until it is created
	complete bool
	aborted  bool
}

type writtenShard struct {
	h  handle
	at time.Time
}

// openSource is a shard that a peer is reading. It is closed once its stream has ended and no read
// is in progress.
type openSource struct {
	src   erasure.Source
	users int // reads in progress, plus one for the stream
}

// drive looks up the drive whose number is at the start of request b. It returns the drive and the
// rest of the request.
func (s *server) drive(b []byte) (Drive, []byte, error) {
	if len(b) < 2 {
		return nil, nil, errs.E("node.Serve", errs.Invalid, "cannot parse the message")
	}
	d, ok := s.find(binary.LittleEndian.Uint16(b))
	if !ok {
		return nil, nil, errs.E("node.Serve", errs.Drive, "the drive is offline on its node")
	}
	return d, b[2:], nil
}

// createShard receives a shard. The client's messages are the raw bytes of the file. The server
// sends one empty message once the writer exists, and ends the stream without an error once it has
// passed all bytes to the drive. The drive then keeps the shard until it is persisted or aborted.
func (s *server) createShard(ctx context.Context, from rpc.Peer, open []byte, st rpc.Stream) (err error) {
	d, b, err := s.drive(open)
	if err != nil {
		return err
	}
	var m createRequest
	if err := m.Unmarshal(b); err != nil {
		return err
	}
	defer s.o.Load.begin(ctx, mCreateShard, s.o.Now)()
	h := handle{from.Node, m.Handle}
	t, ow := s.table(h), &openWriter{}
	if err := t.addWriter(h, ow); err != nil {
		return err
	}
	defer func() {
		if !t.finishWriter(h, ow, err == nil, s.o.Now()) && ow.w != nil {
			ow.w.Abort()
		}
	}()
	w, err := d.CreateShard(ctx, m.Spec)
	if err != nil {
		return err
	}
	t.mu.Lock()
	ow.w = w
	t.mu.Unlock()
	if err := st.Send(ctx, nil); err != nil {
		return err
	}

	mayWiden := m.Distant
	window := receiveWindow{stream: st, budget: s.o.Budget, owner: budgetOwner(ctx, from), since: time.Now()}
	defer window.release()
	for left := m.Spec.FileSize; left > 0; {
		buf, err := st.RecvBuf(ctx)
		if errors.Is(err, io.EOF) {
			return errs.E("node.CreateShard", errs.Incomplete, "the shard is shorter than its declared size")
		}
		if err != nil {
			return err
		}
		size := len(buf.Bytes())
		left -= int64(size)
		err = buf.Share(ctx, w, buf.Bytes())
		if buf.Release(); err != nil {
			return err
		}
		if mayWiden && left > rpc.Window {
			window.observe(size)
		}
	}
	return nil
}

func (t *handleTable) addWriter(h handle, ow *openWriter) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.writers[h]; known != nil && known.aborted {
		return errs.E("node.CreateShard", errs.Canceled, "the shard was aborted")
	}
	if t.writers[h] != nil {
		return errs.E("node.CreateShard", errs.Invalid, "internal error: a node reused the ID of a shard write that is in progress")
	}
	t.writers[h] = ow
	return nil
}

// finishWriter records the end of a shard's stream. It reports whether the shard is complete and
// has not been aborted.
func (t *handleTable) finishWriter(h handle, ow *openWriter, whole bool, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !whole || ow.aborted {
		delete(t.writers, h)
		return false
	}
	ow.complete = true
	t.keepWriter(h, now)
	return true
}

// keepWriter schedules the removal of a writer that has no stream. The caller holds mu.
func (t *handleTable) keepWriter(h handle, now time.Time) {
	for len(t.written) > 0 && (len(t.written) >= maxWritten/handleTables || now.Sub(t.written[0].at) > writtenFor) {
		delete(t.writers, t.written[0].h)
		t.written = t.written[1:]
	}
	t.written = append(t.written, writtenShard{h, now})
}

// abortShard aborts a complete or incomplete shard. It remembers an unknown handle, because the
// abort uses another connection, and may have overtaken the whole shard.
func (s *server) abortShard(from rpc.Peer, b []byte) error {
	var m handleRequest
	if err := m.Unmarshal(b); err != nil {
		return err
	}
	h := handle{from.Node, m.Handle}
	t := s.table(h)
	t.mu.Lock()
	ow := t.writers[h]
	if ow == nil {
		t.writers[h] = &openWriter{aborted: true}
		t.keepWriter(h, s.o.Now())
		t.mu.Unlock()
		return nil
	}
	ow.aborted = true
	w := ow.w
	if ow.complete {
		delete(t.writers, h)
	}
	t.mu.Unlock()
	if w != nil {
		w.Abort() // does not block
	}
	return nil
}

// openShard keeps a shard open for reading until the peer closes the stream. The server sends one
// empty message once the shard is open.
func (s *server) openShard(ctx context.Context, from rpc.Peer, open []byte, st rpc.Stream) error {
	d, b, err := s.drive(open)
	if err != nil {
		return err
	}
	var m openRequest
	if err := m.Unmarshal(b); err != nil {
		return err
	}
	// The peer can read another shard instead of waiting. It takes errs.Busy to mean that the state of
	// this shard is unknown.
	lease, err := s.o.Budget.TryAdmit(budget.Peers, budgetOwner(ctx, from), budget.Cost{Files: 1})
	if err != nil {
		return err
	}
	defer lease.Release()
	src, err := d.OpenShard(ctx, erasure.ShardID(m.ID))
	if err != nil {
		return err
	}
	h := handle{from.Node, m.Handle}
	t, os := s.table(h), &openSource{src: src, users: 1}
	t.mu.Lock()
	twice := t.sources[h] != nil
	if !twice {
		t.sources[h] = os
	}
	if t.added != nil {
		close(t.added)
		t.added = nil
	}
	t.mu.Unlock()
	if twice {
		return errors.Join(errs.E("node.OpenShard", errs.Invalid, "internal error: a node reused the ID of a shard read that is in progress"), src.Close())
	}
	defer func() {
		t.mu.Lock()
		delete(t.sources, h)
		t.mu.Unlock()
		t.releaseSource(os)
	}()
	if err := st.Send(ctx, nil); err != nil {
		return err
	}
	_, err = st.Recv(ctx)
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// budgetOwner returns the owner of a peer's request. A peer's background work counts separately, so
// that its clients cannot lock out its repairs.
func budgetOwner(ctx context.Context, from rpc.Peer) budget.Owner {
	if rpc.MetaOf(ctx).Priority >= rpc.Background {
		return budget.Owner{Account: "background " + string(from.Node[:])}
	}
	return budget.Owner{Account: string(from.Node[:])}
}

// acquireSource adds a reference to a source, or returns nil if it is not open. If early is true, it
// waits for the source for up to earlyReadWait.
func (t *handleTable) acquireSource(ctx context.Context, h handle, early bool) *openSource {
	t.mu.Lock()
	defer t.mu.Unlock()
	if early && t.sources[h] == nil {
		ctx, cancel := context.WithTimeout(ctx, earlyReadWait)
		defer cancel()
		for t.sources[h] == nil && ctx.Err() == nil {
			if t.added == nil {
				t.added = make(chan struct{})
			}
			added := t.added
			t.mu.Unlock()
			select {
			case <-added:
			case <-ctx.Done():
			}
			t.mu.Lock()
		}
	}

	os := t.sources[h]
	if os != nil {
		os.users++
	}
	return os
}

// releaseSource releases one reference to a source, and closes the source if that was the last
// reference.
func (t *handleTable) releaseSource(os *openSource) {
	t.mu.Lock()
	os.users--
	last := os.users == 0
	t.mu.Unlock()
	if last {
		_ = os.src.Close() // The file was opened read-only.
	}
}

// readShard reads from an open shard. The response is the raw bytes. A short response indicates the
// end of the file.
func (s *server) readShard(ctx context.Context, from rpc.Peer, b []byte) ([]byte, func(), error) {
	const op = "node.ReadShard"
	var m handleRequest
	if err := m.Unmarshal(b); err != nil {
		return nil, nil, err
	}
	if m.Length > maxRead {
		return nil, nil, errs.E(op, errs.Invalid, "the request reads too many bytes of a shard at once")
	}
	defer s.o.Load.begin(ctx, mReadShard, s.o.Now)()
	h := handle{from.Node, m.Handle}
	t := s.table(h)
	os := t.acquireSource(ctx, h, m.Early)
	if os == nil {
		return nil, nil, errs.E(op, errs.Unavailable, "the shard is no longer open")
	}
	defer t.releaseSource(os)
	lease, err := s.o.Budget.Admit(ctx, budget.Peers, budgetOwner(ctx, from), budget.Cost{Bytes: int64(m.Length)})
	if err != nil {
		return nil, nil, err
	}
	buf := s.o.Pool.Get(int(m.Length))
	release := func() {
		buf.Release()
		lease.Release()
	}
	n, err := os.src.ReadAt(ctx, buf.Bytes(), m.Offset)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		release()
		return nil, nil, err
	}
	return buf.Bytes()[:n], release, nil
}

// Message types of the verification streams, given by the first byte. ← means from server to
// client.
const (
	askBytes   = 1 // ← u32: request to read this many bytes
	grantBytes = 2 // → permission granted
	stopBytes  = 3 // → an error: stop the verification
	result     = 4 // ← scrubReply, possibly split across several messages
)

// throttle returns a function that asks the peer for permission before each read. It returns nil if
// the boolean argument is false, which means that the peer wants no throttling.
func throttle(st rpc.Stream, wanted bool) func(context.Context, int) error {
	if !wanted {
		return nil
	}
	return func(ctx context.Context, n int) error {
		if err := st.Send(ctx, binary.LittleEndian.AppendUint32([]byte{askBytes}, uint32(n))); err != nil {
			return err
		}
		p, err := st.Recv(ctx)
		switch {
		case err != nil:
			return earlyEOF(err) // The drive would take io.EOF for the end of the shard's file.
		case len(p) == 1 && p[0] == grantBytes:
			return nil
		case len(p) > 1 && p[0] == stopBytes:
			stop, bad := rpc.ParseError(p[1:])
			if bad == nil && stop != nil {
				return stop
			}
		}
		return errs.E("node.Serve", errs.Invalid, "cannot parse the message")
	}
}

// sendResult sends the result of a verification.
func sendResult(ctx context.Context, st rpc.Stream, r disk.ScrubReport, err error) error {
	m := scrubReply{r, failure{err}}
	// The result may not fit in one stream message.
	for b := m.AppendTo(nil); ; {
		n := min(len(b), rpc.MaxData-1)
		part := append([]byte{result}, b[:n]...)
		if err := st.Send(ctx, part); err != nil {
			return err
		}
		if b = b[n:]; len(b) == 0 {
			return nil
		}
	}
}

func (s *server) verifyShard(ctx context.Context, _ rpc.Peer, open []byte, st rpc.Stream) error {
	d, b, err := s.drive(open)
	if err != nil {
		return err
	}
	var m verifyRequest
	if err := m.Unmarshal(b); err != nil {
		return err
	}
	err = d.VerifyShard(ctx, m.Chunk, m.Index, throttle(st, m.Throttled))
	return sendResult(ctx, st, disk.ScrubReport{}, err)
}

func (s *server) scrub(ctx context.Context, _ rpc.Peer, open []byte, st rpc.Stream) error {
	d, b, err := s.drive(open)
	if err != nil {
		return err
	}
	var m shardsRequest
	if err := m.Unmarshal(b); err != nil {
		return err
	}
	r, err := d.Scrub(ctx, erasure.ShardID(m.After), m.Limit, throttle(st, m.Throttled))
	return sendResult(ctx, st, r, err)
}
