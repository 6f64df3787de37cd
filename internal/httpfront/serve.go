// Package httpfront accepts HTTP connections and requests from clients. It limits the number of
// connections, times out stalled clients, handles unread request bodies, and shuts the server down
// gracefully.
//
// It does not interpret requests. It sets no timeout for a whole request, because bodies of several
// terabytes are legitimate. A client that neither sends nor receives data is eventually
// disconnected, so that it cannot hold a request and its buffers forever.
package httpfront

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Per-connection limits.
const (
	readHeaderTimeout = 15 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10 // s3api enforces the S3 limit and returns the S3 error
)

// Config configures a Server.
type Config struct {
	Handler http.Handler
	TLS     *tls.Config // if nil, the server uses plain HTTP
	// MaxConns limits both connections and concurrent requests, since HTTP/2 multiplexes many
	// requests on one connection. Zero means no limit. See conns.
	MaxConns int
	// ReceiveBuffer is the size of each connection's receive buffer in the kernel, in bytes. If zero,
	// the kernel grows the buffer with the speed of the connection.
	ReceiveBuffer int
	// IdleTimeout is how long a connection without a request stays open. Zero means two minutes.
	IdleTimeout time.Duration
	// StallTimeouts holds the timeouts for clients that stop sending or receiving.
	StallTimeouts StallTimeouts
	// Leaving, if set, is called when shutdown starts. The listener stays open, and requests are
	// served, until it returns.
	Leaving func()
	// Drain returns how long running requests may take to finish after the listener has closed. If
	// nil, they are aborted immediately.
	Drain  func() time.Duration
	Logger *slog.Logger // if nil, logs are discarded
	// Secondary is true if another Server of the process stops at the same time, and logs the shutdown.
	Secondary bool
}

// Server accepts connections on one listener.
type Server struct {
	c        Config
	watch    *watch      // detects and aborts requests whose clients have stalled
	conns    *conns      // enforces MaxConns
	batches  *batches    // limits the buffers of combined TLS records
	stopping atomic.Bool // set when shutdown starts
}

// New returns a Server. Call Serve to run it.
func New(c Config) *Server {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	w := newWatch(c.StallTimeouts.withDefaults())
	all := newConns(c.MaxConns, w, c.Logger)
	all.receiveBuffer = c.ReceiveBuffer
	return &Server{c: c, watch: w, conns: all, batches: newBatches(c.MaxConns)}
}

// EvictStalled frees resources by aborting the request whose client has gone longest without
// reading its response, if that is longer than StallTimeouts.Crowded. It reports whether it aborted
// a request.
func (s *Server) EvictStalled() bool { return s.watch.evictStalled() }

// EvictLongStalled is like EvictStalled, but waits five times as long. It is for a request that
// competes with its own account, whose paused downloads may well be resumed.
func (s *Server) EvictLongStalled() bool { return s.watch.abortLongestStalled(5 * s.watch.Crowded) }

// Serve serves requests on l until ctx is done. It then stops accepting connections and waits for
// running requests. It returns nil if all of them finished in time.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	srv := s.newHTTPServer()

	// Watch for stalled clients until the last request has finished, which may be after ctx is
	// done.
	watching, unwatch := context.WithCancel(context.WithoutCancel(ctx))
	watched := make(chan struct{})
	go func() { // This goroutine exits when unwatch is called.
		defer close(watched)
		s.watch.run(watching)
	}()
	defer func() {
		unwatch()
		<-watched
	}()

	if s.c.TLS != nil {
		l = wireListener{l}
	}
	l = s.conns.listener(l)
	failed := make(chan error, 1)
	go func() { // This goroutine exits when Shutdown or Close is called below.
		if s.c.TLS != nil {
			failed <- srv.ServeTLS(l, "", "")
		} else {
			failed <- srv.Serve(l)
		}
	}()
	select {
	case err := <-failed:
		return &errs.Error{Op: "serve", Kind: errs.Internal, Msg: "the listener failed", Err: err}
	case <-ctx.Done():
	}

	err := s.shutDown(ctx, srv)
	<-failed
	return err
}

// newHTTPServer returns the net/http server that passes its requests to s.
func (s *Server) newHTTPServer() *http.Server {
	return &http.Server{
		Handler:           s,
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       cmp.Or(s.c.IdleTimeout, idleTimeout),
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          httpLog(s.c.Logger),
		TLSConfig:         s.c.TLS.Clone(), // net/http modifies it, and listeners share it
		ConnState:         s.conns.state,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(context.WithValue(ctx, connsKey{}, s.conns), connKey{}, c)
		},
		// If the whole connection stalls, no stream can be reset, and its handlers would block
		// forever.
		HTTP2: &http.HTTP2Config{WriteByteTimeout: s.watch.Take},
		// Each entry of an object's user metadata is a header line, so the default of 500 is too low.
		// A line has at least four bytes, so maxHeaderBytes still limits their number.
		MaxHeaderValueCount: maxHeaderBytes / 4,
	}
}

// shutDown stops srv gracefully, and aborts the requests that outlast Config.Drain. ctx is already
// done.
func (s *Server) shutDown(ctx context.Context, srv *http.Server) error {
	s.stopping.Store(true)
	if s.c.Leaving != nil {
		s.c.Leaving()
	}

	var drain time.Duration
	if s.c.Drain != nil {
		drain = s.c.Drain()
	}
	if !s.c.Secondary {
		s.c.Logger.Info("shutting down; waiting for running requests to finish", "timeout", drain)
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
	defer cancel()
	if err := srv.Shutdown(stop); err != nil {
		// Abort the remaining requests. None of them has been acknowledged.
		timeout := errs.E("serve", errs.Timeout, "some requests did not finish within the shutdown timeout and were aborted")
		return errors.Join(timeout, srv.Close())
	}
	return nil
}

// httpLog forwards the messages of net/http at debug level, because most are caused by clients.
func httpLog(to *slog.Logger) *log.Logger { return log.New(httpWriter{to}, "", 0) }

// httpWriter logs each write as one debug message.
type httpWriter struct{ log *slog.Logger }

func (h httpWriter) Write(p []byte) (int, error) {
	h.log.Debug("http", "msg", string(p))
	return len(p), nil
}
