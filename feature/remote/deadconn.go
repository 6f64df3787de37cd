package remote

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// After a failover, connections can be dead without a sign. HTTP/1.1 has no ping that would distinguish them
// from a slow remote. If a request makes no progress while it waits for the remote, the client therefore closes
// its connection and the idle ones. In case the remote was only slow, the requests that start afterward get
// the full stallTimeout, however long they last.

const (
	suspectAfter = 40 * time.Second // without progress
	trustFor     = 10 * time.Minute // after a suspicion, how long new requests are not watched

	// maxChunkedRead limits a read from a chunked response, which returns only at the end of a chunk or when
	// its buffer is full.
	maxChunkedRead = 32 << 10
)

var errSilent = errors.New("the connection made no progress for " + suspectAfter.String() + ", so it was closed")

// watchedTransport closes connections that appear to be dead.
type watchedTransport struct {
	*http.Transport
	suspected atomic.Pointer[time.Time] // when a connection was last closed as dead
}

// RoundTrip implements http.RoundTripper.
func (t *watchedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if last := t.suspected.Load(); last != nil && time.Since(*last) <= trustFor {
		return t.Transport.RoundTrip(req)
	}
	sending := &silenceWatch{transport: t}
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { sending.attach(info.Conn) }}
	watched := req.WithContext(httptrace.WithClientTrace(req.Context(), trace))
	if req.ContentLength > 0 && req.GetBody == nil { // A body that can be repeated is a small document.
		watched.Body = uploadBody{req.Body, sending}
	}
	resp, err := t.Transport.RoundTrip(watched)
	conn := sending.detach()
	if err != nil {
		return nil, sending.explain(err)
	}
	receiving := &silenceWatch{transport: t, conn: conn}
	resp.Body = downloadBody{resp.Body, receiving, resp.ContentLength < 0}
	return resp, nil
}

// silenceWatch closes a connection after one wait for the remote has lasted for suspectAfter.
type silenceWatch struct {
	transport *watchedTransport

	mu     sync.Mutex // guards the fields below
	conn   net.Conn   // nil while the request has none
	timer  *time.Timer
	closed bool // the watch has closed a connection
}

// attach starts to watch a connection. If the watch has closed one, and net/http repeats the request, the
// new connection is trusted.
func (w *silenceWatch) attach(conn net.Conn) {
	w.pause()
	w.mu.Lock()
	if !w.closed {
		w.conn = conn
	}
	w.mu.Unlock()
	w.resume()
}

// detach ends the watch, and returns the connection that it was watching, or nil.
func (w *silenceWatch) detach() net.Conn {
	w.mu.Lock()
	conn := w.conn
	w.conn = nil
	w.mu.Unlock()
	w.pause()
	return conn
}

// resume starts a wait for the remote.
func (w *silenceWatch) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.conn == nil:
	case w.timer == nil:
		w.timer = time.AfterFunc(suspectAfter, w.expire)
	default:
		w.timer.Reset(suspectAfter)
	}
}

// pause ends a wait for the remote.
func (w *silenceWatch) pause() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

func (w *silenceWatch) expire() {
	w.mu.Lock()
	conn := w.conn
	w.conn = nil
	w.closed = w.closed || conn != nil
	w.mu.Unlock()
	if conn == nil {
		return
	}
	w.transport.suspected.Store(new(time.Now()))
	w.transport.CloseIdleConnections()
	_ = withoutTLS(conn).Close() // The request reports the failure.
}

// explain replaces an error that the watch has caused.
func (w *silenceWatch) explain(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed && errors.Is(err, net.ErrClosed) {
		return errSilent
	}
	return err
}

// withoutTLS returns the TCP connection below conn. Closing a TLS connection sends an alert, which blocks if
// the peer is dead and the send buffer is full.
func withoutTLS(conn net.Conn) net.Conn {
	if encrypted, ok := conn.(*tls.Conn); ok {
		return withoutTLS(encrypted.NetConn())
	}
	return conn
}

// uploadBody is a request body. net/http reads from it when the connection has accepted the previous bytes.
// The time within a read does not count, because a local drive or a bandwidth limit causes it.
type uploadBody struct {
	io.ReadCloser
	watch *silenceWatch
}

func (b uploadBody) Read(p []byte) (int, error) {
	b.watch.pause()
	defer b.watch.resume()
	return b.ReadCloser.Read(p)
}

// downloadBody is a response body. Only the time within a read counts.
type downloadBody struct {
	io.ReadCloser
	watch   *silenceWatch
	chunked bool
}

func (b downloadBody) Read(p []byte) (int, error) {
	if b.chunked {
		p = p[:min(len(p), maxChunkedRead)]
	}
	b.watch.resume()
	n, err := b.ReadCloser.Read(p)
	b.watch.pause()
	return n, b.watch.explain(err)
}
