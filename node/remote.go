package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// Remote is a drive on another node. A call is sent once, and is retried on another connection only
// if it definitely did not arrive (rpc.NotSent).
//
// Errors from the drive keep their kind. The transport never produces errs.Stale, errs.NotFound or
// errs.Corrupt, or an error that matches io.EOF. If the response is lost, the error is
// errs.Unavailable or the error of ctx, and the request may have been executed.
type Remote struct {
	stub
	client  *rpc.Client
	longest int // maximum size of a single-message request; lower in tests

	createFailed atomic.Bool // The last shard of StartWrite was not created.
}

// NewRemote returns a Remote for drive number num on the node that client connects to.
func NewRemote(client *rpc.Client, num uint16) *Remote {
	r := &Remote{client: client, longest: rpc.MaxPayload}
	r.stub = stub{num: num, send: r.send}
	return r
}

// address appends the drive number to b. Every request starts with that number.
func (r *Remote) address(b []byte) []byte {
	return binary.LittleEndian.AppendUint16(b, r.num)
}

// send delivers an encoded request to the remote node. It serves as the stub's send function.
func (r *Remote) send(ctx context.Context, m rpc.Method, request []byte) ([]byte, error) {
	if stream, ok := inPieces[m]; ok && len(request) > r.longest {
		return r.sendPieces(ctx, stream, request)
	}
	if definitions[m].class == bulkCall {
		return r.client.CallBulk(ctx, m, request)
	}
	return r.client.Call(ctx, m, request)
}

// start opens a stream and waits for the server's ready message.
func (r *Remote) start(ctx context.Context, m rpc.Method, request []byte) (rpc.Stream, error) {
	s, err := r.client.Stream(ctx, m, request)
	if err != nil {
		return nil, err
	}
	if _, err := s.Recv(ctx); err != nil {
		_ = s.Close() // cannot fail
		return nil, earlyEOF(err)
	}
	return s, nil
}

// earlyEOF converts a premature io.EOF to errs.Unavailable.
func earlyEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return errs.E("node.Remote", errs.Unavailable, "the node closed the stream early")
	}
	return err
}

func newHandle() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails: the runtime aborts instead
	return id
}

// CreateShard implements Drive. Writes are pipelined. Each Write returns once the connection has
// accepted the bytes, which can be up to a stream window ahead of the drive. A failure may therefore
// be reported by a later Write.
//
// The Write that completes the file returns only when the drive has all the data. A Persist request
// on any connection then finds the shard.
func (r *Remote) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	w := &remoteWriter{r: r, handle: newHandle(), left: spec.FileSize}
	m := createRequest{Handle: w.handle, Spec: spec, Distant: r.IsDistant()}
	s, err := r.start(ctx, mCreateShard, m.AppendTo(r.address(nil)))
	if err != nil {
		w.Abort() // The remote node may have created the shard despite the error.
		return nil, err
	}
	w.s = s
	return w, nil
}

// remoteWriter implements disk.ShardWriter.
type remoteWriter struct {
	r      *Remote
	handle [16]byte
	s      rpc.Stream
	left   int64 // bytes still to write; Write is never called concurrently
	// created is set if the writer comes from StartWrite. It has the stream's receiving side until it is
	// done.
	created *confirmation

	once sync.Once // guards Abort
}

// Write implements erasure.Sink.
func (w *remoteWriter) Write(ctx context.Context, p []byte) error {
	const op = "node.Write"
	if int64(len(p)) > w.left {
		return errs.E(op, errs.Invalid, "shard is longer than its declared size")
	}
	w.left -= int64(len(p))
	if len(p) > 0 {
		if err := w.s.Send(ctx, p); err != nil {
			return w.created.explain(earlyEOF(err))
		}
	}
	if w.left > 0 || len(p) == 0 {
		return nil
	}
	if err := w.created.wait(ctx); err != nil {
		return err
	}
	_, err := w.s.Recv(ctx)
	if errors.Is(err, io.EOF) { // The drive has received the whole file.
		return w.s.Close()
	}
	if err == nil {
		err = errs.E(op, errs.Unavailable, "cannot parse the node's response")
	}
	return err
}

// Abort implements disk.ShardWriter. It does not wait for the remote node, but that node executes
// the abort before any later call. If the connection breaks and the abort is lost, the shard is
// still cleaned up. An incomplete shard is discarded when the connection closes. A complete shard
// is removed by the drive's background cleanup.
func (w *remoteWriter) Abort() {
	w.once.Do(func() {
		if w.s != nil {
			_ = w.s.Close() // cannot fail
		}
		if w.created != nil {
			<-w.created.done // It ends with the stream.
		}
		w.r.client.Post(mAbortShard, (&handleRequest{Handle: w.handle}).AppendTo(nil))
	})
}

// OpenShard implements Drive. The source supports concurrent reads. Each read is a separate request
// whose response goes directly into the caller's buffer. The source does not recover if its
// connection breaks.
func (r *Remote) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	m := openRequest{Handle: newHandle(), ID: shardID(id)}
	s, err := r.start(ctx, mOpenShard, m.AppendTo(r.address(nil)))
	if err != nil {
		return nil, err
	}
	return &remoteSource{r: r, handle: m.Handle, s: s}, nil
}

// remoteSource implements erasure.Source.
type remoteSource struct {
	r      *Remote
	handle [16]byte
	s      rpc.Stream // keeps the shard open
}

// ReadAt implements erasure.Source.
func (s *remoteSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	return s.read(ctx, p, off, false)
}

// read implements ReadAt. For early, see handleRequest.Early.
func (s *remoteSource) read(ctx context.Context, p []byte, off int64, early bool) (n int, err error) {
	for {
		part := p[n:min(len(p), n+maxRead)]
		m := handleRequest{Handle: s.handle, Offset: off + int64(n), Length: uint32(len(part)), Early: early}
		got, err := s.r.client.CallInto(ctx, mReadShard, m.AppendTo(nil), part)
		n += got
		switch {
		case err != nil:
			return n, err
		case got < len(part):
			return n, io.EOF
		case n == len(p):
			return n, nil
		}
	}
}

// Close implements erasure.Source.
func (s *remoteSource) Close() error { return s.s.Close() }

// VerifyShard implements Drive. The throttle callback runs in this process. The remote node asks it
// for permission before each read.
func (r *Remote) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	m := verifyRequest{Chunk: c, Index: index, Throttled: throttle != nil}
	_, err := r.verify(ctx, mVerifyShard, m.AppendTo(r.address(nil)), throttle)
	return err
}

// Scrub implements Drive. The throttle callback runs in this process. The remote node asks it for
// permission before each read.
func (r *Remote) Scrub(ctx context.Context, after erasure.ShardID, limit int, throttle func(context.Context, int) error) (disk.ScrubReport, error) {
	m := shardsRequest{After: shardID(after), Limit: limit, Throttled: throttle != nil}
	report, err := r.verify(ctx, mScrub, m.AppendTo(r.address(nil)), throttle)
	if report == nil { // No shard is known to have been verified.
		return disk.ScrubReport{Next: after, More: true}, err
	}
	return *report, err
}

// verify runs a verification on the remote node. The report is nil if no result was received.
func (r *Remote) verify(ctx context.Context, method rpc.Method, request []byte, throttle func(context.Context, int) error) (*disk.ScrubReport, error) {
	s, err := r.client.Stream(ctx, method, request)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	var stopped error
	var answer []byte
	hasResult := false // An empty answer would parse as a success.
	for {
		p, err := s.Recv(ctx)
		if hasResult && errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, firstError(stopped, earlyEOF(err))
		}
		switch {
		case len(p) == 5 && p[0] == askBytes && throttle != nil && stopped == nil:
			reply := []byte{grantBytes}
			if stopped = throttle(ctx, int(binary.LittleEndian.Uint32(p[1:]))); stopped != nil {
				reply = rpc.AppendError([]byte{stopBytes}, stopped)
			}
			if err := s.Send(ctx, reply); err != nil {
				return nil, firstError(stopped, earlyEOF(err))
			}
		case len(p) > 0 && p[0] == result && len(answer)+len(p) <= rpc.MaxMessage:
			answer = append(answer, p[1:]...)
			hasResult = true
		default:
			return nil, badResponse(errs.E("node.verify", errs.Invalid, "unexpected message"))
		}
	}
	var m scrubReply
	if err := m.Unmarshal(answer); err != nil {
		return nil, badResponse(err)
	}
	if stopped != nil && m.Err.err != nil {
		return &m.Report, stopped
	}
	return &m.Report, m.Err.err
}

// firstError returns a if it is not nil, and b otherwise.
func firstError(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

var _ Drive = (*Remote)(nil)
