package httpfront

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// recordedConn is a connection that only records whether it was closed.
type recordedConn struct {
	net.Conn
	closed bool
}

func (c *recordedConn) Close() error {
	c.closed = true
	return nil
}

// admitted returns a new connection that c has admitted.
func admitted(t *testing.T, c *conns) *recordedConn {
	t.Helper()
	conn := &recordedConn{}
	if !c.admit(conn) {
		t.Fatal("the connection was rejected")
	}
	return conn
}

// rejectRequest puts conn into the state of a client that keeps sending after its rejection.
func rejectRequest(c *conns, conn net.Conn) {
	c.state(conn, http.StateActive)
	x := c.watch.begin(http.NewResponseController(httptest.NewRecorder()), conn, 0)
	x.answered.Store(c.watch.now())
}

func TestBurstOfRejectedClientsDoesNotEvictIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConns(2, newWatch(DefaultStallTimeouts), slog.New(slog.DiscardHandler))
		idle := admitted(t, c)
		unread := admitted(t, c)
		time.AfterFunc(20*time.Millisecond, func() { rejectRequest(c, unread) })
		admitted(t, c)
		if idle.closed || !unread.closed {
			t.Errorf("closed the idle connection: %v, and the rejected one: %v; want only the rejected one", idle.closed, unread.closed)
		}
	})
}

func TestFloodOfConnectionsDelaysTheListenerOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConns(2, newWatch(DefaultStallTimeouts), slog.New(slog.DiscardHandler))
		const flood = 1000
		start := time.Now()
		for range flood {
			admitted(t, c)
		}
		if got := time.Since(start); got != maxWaits*waitStep {
			t.Errorf("silent connections delayed the listener by %v, want %v", got, maxWaits*waitStep)
		}
		start = time.Now()
		for range flood {
			rejectRequest(c, admitted(t, c))
			admitted(t, c)
		}
		if got := time.Since(start); got > flood*waitStep {
			t.Errorf("silent and rejected connections delayed the listener by %v, want at most %v", got, flood*waitStep)
		}
	})
}
