package httpfront

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/tick"
)

// StallTimeouts holds the timeouts for stalled clients. Time that a client spends waiting for the
// server does not count, since a copy can take hours.
type StallTimeouts struct {
	// Send is how long the server waits for the client to send more of a request body.
	Send time.Duration
	// Take is how long a client may go without reading any of its response. Clients pause for good
	// reasons. For example, a database may be busy restoring the data that it has received so far,
	// and a proxy that has buffered a gigabyte reads no more until its own client has caught up.
	Take time.Duration
	// Crowded is the timeout that applies instead of Take when other requests are waiting for
	// the resources of the response.
	Crowded time.Duration
}

// DefaultStallTimeouts provides the defaults for unset fields of Config.StallTimeouts.
var DefaultStallTimeouts = StallTimeouts{Send: time.Minute, Take: time.Hour, Crowded: time.Minute}

func (p StallTimeouts) withDefaults() StallTimeouts {
	if p.Send <= 0 {
		p.Send = DefaultStallTimeouts.Send
	}
	if p.Take <= 0 {
		p.Take = DefaultStallTimeouts.Take
	}
	if p.Crowded <= 0 {
		p.Crowded = min(DefaultStallTimeouts.Crowded, p.Take)
	}
	return p
}

// watch aborts requests whose clients stall. Each request records when a body read or response
// write starts and finishes. If a call takes too long, watch interrupts it by setting a deadline in
// the past.
//
// Setting deadlines in advance would work for HTTP/1, where they affect only calls in progress.
// With HTTP/2, an expired deadline resets the stream even if nothing is being written.
type watch struct {
	StallTimeouts
	epoch  time.Time
	queued func(net.Conn) int // the queued function, replaceable in tests

	running exchanges
}

// exchange is one request and its response.
type exchange struct {
	w      *watch
	rc     *http.ResponseController
	stripe *stripe // the part of watch.running that the exchange was added to
	// reading and writing are the start times of the calls in progress, in nanoseconds since
	// watch.epoch, or 0 if there is no such call.
	reading, writing atomic.Int64
	// answered is the time at which the response was sent, in nanoseconds since watch.epoch. It is
	// set only if the request body had not been read completely by then; see linger.
	answered atomic.Int64
	evicted  atomic.Bool // the request was evicted, so stop draining its body
	conn     net.Conn    // the request's own connection; nil for HTTP/2

	// left is the last observed size of the socket's send queue. A write can block for minutes even
	// though the client is reading, because the kernel wakes the writer only after a large part of
	// a multi-megabyte queue has drained. Progress is therefore measured on the queue. Guarded by
	// stripe.mu.
	left int
	// time at which the send queue last changed by at least minProgress bytes, relative to
	// watch.epoch
	moved int64
}

// minProgress is the number of bytes that a client must read to count as making progress. Otherwise
// it could hold its slot forever by reading an occasional byte.
const minProgress = 32 << 10

// stalledSince returns the time since which the current write has made no progress, or 0 if there
// is no write. The caller must hold x.stripe.mu.
func (x *exchange) stalledSince() int64 {
	at := x.writing.Load()
	if at != 0 {
		at = max(at, x.moved)
	}
	return at
}

// passed is a deadline in the past. Setting it interrupts a blocked read or write.
var passed = time.Unix(1, 0)

func newWatch(p StallTimeouts) *watch {
	return &watch{StallTimeouts: p, epoch: time.Now(), queued: queued}
}

func (w *watch) now() int64 { return int64(time.Since(w.epoch)) + 1 }

// begin registers a new exchange. The last argument limits the number of running exchanges, and 0
// means no limit. begin returns nil if the limit is reached and no exchange can be dismissed.
func (w *watch) begin(rc *http.ResponseController, conn net.Conn, most int) *exchange {
	x := &exchange{w: w, rc: rc, conn: conn}
	if running := w.running.add(x); most > 0 && running > most {
		if _, ok := w.dismiss(); !ok {
			w.running.remove(x)
			return nil
		}
	}
	return x
}

// end unregisters an exchange. net/http flushes the buffered rest of the response afterwards, so
// end sets a write deadline, which net/http later clears.
func (x *exchange) end() {
	x.w.running.remove(x)
	// This fails only if the connection is closed or does not support deadlines.
	_ = x.rc.SetWriteDeadline(time.Now().Add(x.w.Take))
}

// run checks for stalled requests until ctx is done.
func (w *watch) run(ctx context.Context) {
	interval := max(min(w.Send, w.Take)/8, time.Millisecond)
	for {
		select {
		case <-time.After(tick.Within(interval)):
			w.abortStalled()
		case <-ctx.Done():
			return
		}
	}
}

func (w *watch) abortStalled() {
	now := w.now()
	for x := range w.running.all {
		interruptIfStalled(&x.reading, now-int64(w.Send), x.rc.SetReadDeadline)
		if x.conn != nil && x.writing.Load() != 0 {
			if left := w.queued(x.conn); max(left-x.left, x.left-left) >= minProgress {
				x.left, x.moved = left, now
			}
		}
		if x.stalledSince() < now-int64(w.Take) {
			interruptIfStalled(&x.writing, now-int64(w.Take), x.rc.SetWriteDeadline)
		}
	}
}

// interruptIfStalled interrupts a read or write that started before limit, by using set to move its
// deadline into the past. The first argument holds the start time of that call. If the call
// finishes concurrently, interruptIfStalled clears the deadline again.
func interruptIfStalled(at *atomic.Int64, limit int64, set func(time.Time) error) {
	began := at.Load()
	if began == 0 || began >= limit {
		return
	}
	_ = set(passed) // This fails only if the connection is closed or does not support deadlines.
	if at.Load() != began {
		_ = set(time.Time{})
	}
}

// evictStalled implements Server.EvictStalled.
func (w *watch) evictStalled() bool { return w.abortLongestStalled(w.Crowded) }

// abortLongestStalled aborts the response that has been stalled longest, if that is longer than d.
func (w *watch) abortLongestStalled(d time.Duration) bool {
	limit := w.now() - int64(d)
	stalledSince := func(x *exchange) int64 {
		if at := x.stalledSince(); at < limit {
			return at
		}
		return 0
	}
	abort := func(x *exchange) { _ = x.rc.SetWriteDeadline(passed) }
	return w.running.evictEarliest(stalledSince, abort) != nil
}

// dismiss aborts the exchange that has been draining its request body the longest. Unauthenticated
// clients could otherwise occupy every slot by continuing to send after a rejection. ok reports
// whether there was such an exchange. conn is its connection, which the caller must close, or nil
// if the connection is shared.
func (w *watch) dismiss() (conn net.Conn, ok bool) {
	answered := func(x *exchange) int64 { return x.answered.Load() }
	abort := func(x *exchange) {
		x.evicted.Store(true)
		_ = x.rc.SetReadDeadline(passed)
	}
	x := w.running.evictEarliest(answered, abort)
	if x == nil {
		return nil, false
	}
	return x.conn, true
}
