package httpfront

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conns limits the number of connections, which share the process's file descriptors with the
// drives. At the limit, it makes space for a new connection by closing, in order of preference:
//
//   - a connection whose response has been sent but whose client is still sending the request body;
//   - the connection that has been idle longest;
//   - a connection whose client has stopped reading its response.
//
// If there is none, the new connection is rejected. There is no limit per address, because all
// clients behind a proxy share one.
//
// The server can accept a burst of connections faster than it reads their requests. It therefore
// waits briefly for a connection of the first kind before it closes any other; see dismissOrWait.
//
// A request takes no lock here. It only updates the idle time of its own connection.
type conns struct {
	max           int // 0 means no limit
	receiveBuffer int // see Config.ReceiveBuffer
	watch         *watch
	log           *slog.Logger

	all   sync.Map     // maps each open net.Conn to its *idleTime
	count atomic.Int64 // the number of entries in all

	mu         sync.Mutex // guards the fields below, which are used only at the limit
	candidates []idleConn // connections that were idle at the last scan, longest idle first
	waits      int        // how many more times dismissOrWait may wait
	refused    int        // rejections since the last log message
	loggedAt   time.Time  // when rejections were last logged
}

// idleTime is the time since which a connection has had no request, in nanoseconds since
// watch.epoch. It is 0 during a request.
type idleTime = atomic.Int64

// idleConn is a connection that a scan found idle. It is still idle if current equals since.
type idleConn struct {
	conn    net.Conn
	since   int64
	current *idleTime
}

func newConns(most int, w *watch, log *slog.Logger) *conns {
	return &conns{max: most, watch: w, log: log, waits: maxWaits}
}

// rejectLogInterval is the minimum interval between log messages about rejected connections.
const rejectLogInterval = time.Minute

// dismissOrWait waits for waitStep at a time, and at most maxWaits times in a row.
const (
	waitStep = time.Millisecond
	maxWaits = 250
)

// listener wraps l so that it enforces the connection limit.
func (c *conns) listener(l net.Listener) net.Listener { return &boundListener{Listener: l, c: c} }

type boundListener struct {
	net.Listener
	c *conns
}

// Accept implements net.Listener.
func (l *boundListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
			l.c.closeIdle()
		}
		if err != nil {
			return nil, err // net/http retries after a temporary error.
		}
		if l.c.admit(conn) {
			limitUnsent(conn, l.c.defaultSendQueue())
			if l.c.receiveBuffer > 0 {
				limitUnread(conn, l.c.receiveBuffer)
			}
			return conn, nil
		}
		_ = conn.Close() // Nothing was sent on it.
	}
}

// admit registers a new connection, evicting another if necessary. It returns false if the
// connection must be rejected.
func (c *conns) admit(conn net.Conn) bool {
	if c.excess() >= 0 {
		if !c.dismissOrWait() && !c.closeIdle() && !c.watch.evictStalled() {
			c.countRejection()
			return false
		}
		if c.excess() > 0 {
			// An HTTP/2 connection stays open after its request is evicted. It is idle by now, so
			// closeIdle can close it.
			c.closeIdle()
		}
	}
	idle := new(idleTime)
	idle.Store(c.watch.now())
	c.count.Add(1)
	c.all.Store(conn, idle)
	return true
}

// remove unregisters conn, and reports whether it was still registered.
func (c *conns) remove(conn net.Conn) bool {
	_, found := c.all.LoadAndDelete(conn)
	if found {
		c.count.Add(-1)
	}
	return found
}

// excess returns the number of connections above the limit. It is negative if another connection
// fits.
func (c *conns) excess() int {
	if c.max == 0 {
		return -1
	}
	return int(c.count.Load()) - c.max
}

// dismissOrWait makes space for a connection by calling dismiss, and reports whether there is
// space. If no request can be dismissed yet, it waits for the server to answer the requests that it
// has just accepted. Otherwise, a burst of rejected clients would evict the connections of other
// clients, some of them before their first request is read.
//
// Each dismissal pays for one later wait. A flood of connections therefore cannot slow down the
// listener by more than one waitStep for each connection.
func (c *conns) dismissOrWait() bool {
	for c.excess() >= 0 {
		if c.dismiss() {
			c.earnWait()
			return true
		}
		if !c.spendWait() {
			return false
		}
		time.Sleep(waitStep)
	}
	return true
}

// earnWait allows one more wait.
func (c *conns) earnWait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waits = min(c.waits+1, maxWaits)
}

// spendWait uses up one wait. It returns false if there is none left.
func (c *conns) spendWait() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waits == 0 {
		return false
	}
	c.waits--
	return true
}

// dismiss aborts a request whose response has already been sent but whose body is still being
// drained. It also closes the request's connection, unless other HTTP/2 requests share it. It
// reports whether it found such a request.
func (c *conns) dismiss() bool {
	conn, ok := c.watch.dismiss()
	if conn == nil {
		return ok
	}
	conn = netConn(conn)
	c.remove(conn)
	_ = conn.Close() // net/http closes the connection again.
	return true
}

// closeIdle closes the connection that has waited the longest for a request, and reports whether
// there was one.
func (c *conns) closeIdle() bool {
	c.mu.Lock()
	conn := c.removeCandidate()
	if conn == nil {
		c.candidates = c.scanIdle()
		conn = c.removeCandidate()
	}
	c.mu.Unlock()
	if conn == nil {
		return false
	}
	_ = conn.Close() // net/http closes it again
	return true
}

// removeCandidate unregisters and returns the first candidate that is still idle, or nil if there
// is none. It has been idle longer than any connection that became idle after the scan, so one scan
// serves many evictions. The caller must hold mu.
func (c *conns) removeCandidate() net.Conn {
	for len(c.candidates) > 0 {
		first := c.candidates[0]
		c.candidates = c.candidates[1:]
		if first.current.Load() == first.since && c.remove(first.conn) {
			return first.conn
		}
	}
	return nil
}

// scanIdle returns the idle connections, longest idle first.
func (c *conns) scanIdle() []idleConn {
	var found []idleConn
	for conn, value := range c.all.Range {
		idle := value.(*idleTime)
		if since := idle.Load(); since != 0 {
			found = append(found, idleConn{conn: conn.(net.Conn), since: since, current: idle})
		}
	}
	slices.SortFunc(found, func(a, b idleConn) int { return cmp.Compare(a.since, b.since) })
	return found
}

// countRejection counts a rejected connection and periodically logs the count.
func (c *conns) countRejection() {
	c.mu.Lock()
	c.refused++
	n, now := c.refused, time.Now()
	due := now.Sub(c.loggedAt) >= rejectLogInterval
	if due {
		c.refused, c.loggedAt = 0, now
	}
	c.mu.Unlock()
	if due {
		c.log.Warn("rejected connections: the connection limit is reached and no connection is idle", "refused", n, "connections", c.max)
	}
}

// state tracks whether a connection is idle. It is the http.Server.ConnState hook. A connection
// becomes active once its request header has been read.
func (c *conns) state(conn net.Conn, s http.ConnState) {
	conn = netConn(conn)
	value, ok := c.all.Load(conn)
	if !ok {
		return // already evicted
	}
	idle := value.(*idleTime)
	switch s {
	case http.StateIdle:
		idle.CompareAndSwap(0, c.watch.now())
	case http.StateActive:
		idle.Store(0)
	case http.StateClosed, http.StateHijacked:
		c.remove(conn)
	}
}

// connKey is the context key for a request's connection.
type connKey struct{}

// ownConn returns the connection of an HTTP/1 request. It returns nil for HTTP/2, where requests
// share a connection.
func ownConn(r *http.Request) net.Conn {
	if r.ProtoMajor != 1 {
		return nil
	}
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	return conn
}

// netConn returns the connection underneath TLS, if any.
func netConn(conn net.Conn) net.Conn {
	if t, ok := conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return conn
}
