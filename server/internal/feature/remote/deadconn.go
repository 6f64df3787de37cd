package remote

import (
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

// After a failover, the connections in the pool can be dead without a sign. HTTP/1.1 has no ping that would
// distinguish them from a slow remote. If a reused connection stays silent, the client therefore closes it
// and the idle ones. In case the remote was only slow, the following requests get the full stallTimeout.

const (
	suspectAfter = 40 * time.Second // silence after a request on a reused connection
	trustFor     = 10 * time.Minute // how long no further connection is suspected
)

// silenceWatch closes the connection of one request if it appears to be dead.
type silenceWatch struct {
	client *Client

	mu      sync.Mutex // guards the fields below
	suspect net.Conn   // nil if the connection is new, or the response has arrived
	timer   *time.Timer
}

// watchSilence returns a request that is watched until stop is called.
func (c *Client) watchSilence(req *http.Request) (watched *http.Request, stop func()) {
	w := &silenceWatch{client: c}
	trace := &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			if last := c.suspected.Load(); info.Reused && (last == nil || time.Since(*last) > trustFor) {
				w.watch(info.Conn)
			} else {
				w.watch(nil)
			}
		},
		WroteRequest: func(httptrace.WroteRequestInfo) { w.start() },
	}
	return req.WithContext(httptrace.WithClientTrace(req.Context(), trace)), func() { w.watch(nil) }
}

// watch replaces the connection to watch. net/http can repeat a request on another connection.
func (w *silenceWatch) watch(conn net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suspect = conn
	if w.timer != nil {
		w.timer.Stop()
	}
}

// start begins the wait for the response.
func (w *silenceWatch) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	conn := w.suspect
	if conn == nil {
		return
	}
	w.timer = time.AfterFunc(suspectAfter, func() {
		w.client.suspected.Store(new(time.Now()))
		w.client.HTTP.CloseIdleConnections()
		_ = conn.Close() // The request reports the failure.
	})
}
