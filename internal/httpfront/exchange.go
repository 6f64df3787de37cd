package httpfront

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// ServeHTTP implements http.Handler. It runs the configured handler and then deals with any unread
// request body.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	continueEmpty(w, r)
	rc := http.NewResponseController(w)
	x := s.watch.begin(rc, ownConn(r), s.c.MaxConns)
	if x == nil {
		w.Header().Set("Retry-After", "1")
		if r.ProtoMajor == 1 {
			w.Header().Set("Connection", "close") // The request body is left unread.
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	defer x.end()
	a := &responseWriter{ResponseWriter: w, x: x, batches: s.batches, last: s.stopping.Load()}
	if r.Body == nil || r.Body == http.NoBody {
		s.c.Handler.ServeHTTP(a, r)
		return
	}
	// Wrap the body in a copy of the request. net/http inspects the type of the original request's
	// body to decide how much unread data to discard, and whether the client is waiting for 100
	// Continue.
	b := &body{ReadCloser: r.Body, x: x}
	inner := *r
	inner.Body = b
	// A client that sends Expect may send the body without waiting, so the response and the body
	// must be able to overlap. HTTP/2 always allows that.
	if rc.EnableFullDuplex() != nil {
		defer func() {
			if !b.ended {
				// net/http reads the rest of the body.
				_ = rc.SetReadDeadline(time.Now().Add(s.watch.Send))
			}
		}()
		s.c.Handler.ServeHTTP(a, &inner)
		return
	}
	if r.ProtoMajor == 1 {
		a.unread = b
	}
	s.c.Handler.ServeHTTP(a, &inner)
	if b.ended || b.linger(rc) || r.ProtoMajor != 1 {
		return
	}
	if !a.last && (r.Header.Get("Expect") == "" || !r.ProtoAtLeast(1, 1)) {
		// Part of the body is still unread, and net/http would parse it as the next request. (It
		// does not do so if it may have sent 100 Continue.) The response has already been sent, so
		// abort the connection.
		panic(http.ErrAbortHandler)
	}
}

// ErrStalled is the cause of a failed read of a request body whose client stopped sending.
var ErrStalled = errors.New("the client stopped sending the request body")

// body is a request body. One goroutine reads at a time.
type body struct {
	io.ReadCloser
	x       *exchange
	ended   bool // the body was read to EOF
	stalled bool // a read timed out
}

// Close does nothing. net/http closes the body after linger has drained it.
func (b *body) Close() error { return nil }

func (b *body) Read(p []byte) (int, error) {
	b.x.reading.Store(b.x.w.now())
	n, err := b.ReadCloser.Read(p)
	b.x.reading.Store(0)
	if errors.Is(err, io.EOF) {
		b.ended = true
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		b.stalled = true
		err = fmt.Errorf("%w: %w", ErrStalled, err)
	}
	return n, err
}

// Limits on draining a request body after the response has been sent.
const (
	lingerBytes = 64 << 20
	lingerTime  = 15 * time.Second
	lingerIdle  = time.Second // without receiving a byte
)

// linger flushes the response and drains the rest of the request body for a limited time. It
// reports whether it reached the end of the body.
//
// Closing a connection while the client is still sending causes a TCP reset, which discards any
// response that the client has not read. The client would then see a broken connection instead of a
// 503. Draining does not trigger 100 Continue, because the response has already started. linger
// returns immediately if the request is evicted.
func (b *body) linger(rc *http.ResponseController) bool {
	b.x.writing.Store(b.x.w.now())
	err := rc.Flush()
	b.x.writing.Store(0)
	if err != nil {
		return false
	}
	b.x.answered.Store(b.x.w.now())
	end := time.Now().Add(lingerTime)
	buf := make([]byte, 32<<10)
	source := io.Reader(b.ReadCloser)
	fromConn := false
	for n := 0; n < lingerBytes; {
		d := time.Now().Add(lingerIdle)
		if d.After(end) {
			d = end
		}
		if rc.SetReadDeadline(d) != nil || b.x.evicted.Load() {
			// The deadline must be set before evicted is checked, because dismiss sets evicted
			// first and the deadline second.
			return false
		}
		k, err := source.Read(buf)
		n += k
		if errors.Is(err, http.ErrBodyReadAfterClose) && b.x.conn != nil {
			// net/http closes the body if it responds without 100 Continue, and then closes
			// the connection. The client may be sending anyway, so drain the connection itself.
			source = b.x.conn
			fromConn = true
			continue
		}
		if errors.Is(err, io.EOF) && !fromConn {
			// The connection can be reused.
			return rc.SetReadDeadline(time.Time{}) == nil
		}
		if err != nil {
			return false
		}
	}
	return false
}

// Long responses are written in pieces. A slow client gets pieces of minWrite bytes, so that its
// progress is visible. If the client read the previous piece within fastWriteTime, it gets pieces
// of maxWrite bytes, which are cheaper to send.
const (
	minWrite      = 256 << 10
	maxWrite      = 1 << 20
	fastWriteTime = time.Second
)

// responseWriter is the handler's http.ResponseWriter. Only one goroutine may write at a time.
type responseWriter struct {
	http.ResponseWriter
	x       *exchange
	batches *batches
	unread  *body // the request body, for HTTP/1 only
	began   bool
	last    bool // close the connection after this response
	quick   bool // the client is reading quickly
}

// WriteHeader implements http.ResponseWriter.
func (a *responseWriter) WriteHeader(status int) {
	if status >= http.StatusOK && !a.began {
		a.began = true
		h := a.Header()
		// Without Content-Length, the end of the response is sent only after the handler returns.
		// If the request body is still unread by then, the connection may have to be closed (see
		// ServeHTTP), so announce that now.
		if a.unread != nil && !a.unread.ended && h.Get("Content-Length") == "" {
			a.last = true
		}
		// After a failed read, net/http cancels every later request on the connection.
		if a.unread != nil && a.unread.stalled {
			a.last = true
		}
		if a.last {
			h.Set("Connection", "close")
		}
	}
	a.ResponseWriter.WriteHeader(status)
}

func (a *responseWriter) Write(p []byte) (n int, err error) {
	if !a.began {
		a.WriteHeader(http.StatusOK)
	}
	for {
		most := minWrite
		if a.quick {
			most = maxWrite
		}
		part, began := p[n:min(len(p), n+most)], a.x.w.now()
		a.x.writing.Store(began)
		k, err := a.send(part)
		a.x.writing.Store(0)
		if len(part) >= minWrite {
			a.quick = a.x.w.now()-began < int64(fastWriteTime)
		}
		if n += k; err != nil || n == len(p) {
			return n, err
		}
	}
}

// Unwrap lets http.ResponseController reach the connection.
func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }
