package node

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/stall"
)

// Pipeliner is a drive whose shards can be used before its node has confirmed that they are open. That
// saves a round trip. If the shard cannot be opened, a later call returns the error.
type Pipeliner interface {
	// StartWrite is like CreateShard. The writer fails if the drive has not created the shard after
	// the timeout, which excludes the time that a slow link takes. ctx applies only to this call.
	StartWrite(ctx context.Context, spec disk.ShardSpec, timeout time.Duration) (disk.ShardWriter, error)
	// StartRead is like OpenShard. ctx must live as long as the source.
	StartRead(ctx context.Context, id erasure.ShardID) (erasure.PendingSource, error)
	// IsDistant reports whether the link to the drive's node is so long that a stream needs more data in
	// flight than usual.
	IsDistant() bool
}

var _ Pipeliner = (*Remote)(nil)

// confirmation receives the server's ready message in the background. Closing the stream ends it.
type confirmation struct {
	s    rpc.Stream
	done chan struct{}
	err  error // valid once done is closed
}

// expectReady starts to wait for the ready message of s, and passes the outcome to finished. If the
// message does not arrive, it closes the stream.
func expectReady(ctx context.Context, s rpc.Stream, finished func(error)) *confirmation {
	c := &confirmation{s: s, done: make(chan struct{})}
	go func() {
		_, err := s.Recv(ctx)
		c.err = earlyEOF(err)
		finished(c.err)
		close(c.done)
		if err != nil {
			_ = s.Close() // cannot fail
		}
	}()
	return c
}

func (c *confirmation) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// wait returns the outcome. A nil confirmation has succeeded.
func (c *confirmation) wait(ctx context.Context) error {
	if c == nil {
		return nil
	}
	if !c.isDone() {
		if err := c.s.Await(ctx, c.done); err != nil {
			return err
		}
	}
	return c.err
}

// explain returns the confirmation's error if that has closed the stream, and otherwise err.
func (c *confirmation) explain(err error) error {
	if c != nil && c.isDone() && c.err != nil {
		return c.err
	}
	return err
}

// StartWrite implements Pipeliner.
//
// If the drive has not created its previous shard, it is probably still full, offline or hung. In that
// case StartWrite waits like CreateShard, so that no data is sent in vain, and an upload can be rejected
// before its body is read.
func (r *Remote) StartWrite(ctx context.Context, spec disk.ShardSpec, timeout time.Duration) (disk.ShardWriter, error) {
	if r.createFailed.Load() {
		w, err := r.CreateShard(ctx, spec)
		r.createFailed.Store(err != nil)
		return w, err
	}

	w := &remoteWriter{r: r, handle: newHandle(), left: spec.FileSize}
	m := createRequest{Handle: w.handle, Spec: spec, Distant: r.IsDistant()}
	s, err := r.client.Stream(ctx, mCreateShard, m.AppendTo(r.address(nil)))
	if err != nil {
		return nil, err
	}
	waiting, cancel := stall.WithTimeout(context.Background(), timeout)
	w.s = s
	w.created = expectReady(waiting, s, func(err error) {
		cancel()
		r.createFailed.Store(err != nil)
	})
	return w, nil
}

// StartRead implements Pipeliner.
func (r *Remote) StartRead(ctx context.Context, id erasure.ShardID) (erasure.PendingSource, error) {
	m := openRequest{Handle: newHandle(), ID: shardID(id)}
	s, err := r.client.Stream(ctx, mOpenShard, m.AppendTo(r.address(nil)))
	if err != nil {
		return nil, err
	}
	failed, fail := context.WithCancel(context.Background())
	src := &pendingSource{remoteSource: remoteSource{r: r, handle: m.Handle, s: s}, failed: failed, fail: fail}
	src.opened = expectReady(ctx, s, func(err error) {
		if err != nil {
			src.fail()
		}
	})
	return src, nil
}

// pendingSource implements erasure.PendingSource.
type pendingSource struct {
	remoteSource
	opened *confirmation
	failed context.Context // canceled if the shard cannot be opened
	fail   context.CancelFunc
}

// WaitOpen implements erasure.PendingSource.
func (s *pendingSource) WaitOpen(ctx context.Context) error { return s.opened.wait(ctx) }

// ReadAt implements erasure.Source.
func (s *pendingSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	var earlyErr error
	if !s.opened.isDone() {
		var n int
		n, earlyErr = s.readEarly(ctx, p, off)
		if earlyErr == nil || errors.Is(earlyErr, io.EOF) {
			return n, earlyErr
		}
	}
	if err := s.WaitOpen(ctx); err != nil {
		return 0, err
	}
	// An early read is unavailable if the node has not waited for the shard.
	if earlyErr != nil && !errs.Is(earlyErr, errs.Unavailable) {
		return 0, earlyErr
	}
	return s.remoteSource.ReadAt(ctx, p, off)
}

// readEarly sends a read that may overtake the request that opens the shard.
func (s *pendingSource) readEarly(ctx context.Context, p []byte, off int64) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.failed, cancel)()
	return s.read(ctx, p, off, true)
}

// Close implements erasure.Source.
func (s *pendingSource) Close() error {
	err := s.remoteSource.Close()
	<-s.opened.done
	return err
}
