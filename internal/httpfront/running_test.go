package httpfront

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func beginRecorded(w *watch, most int) *exchange {
	return w.begin(http.NewResponseController(httptest.NewRecorder()), nil, most)
}

func TestRequestsDoNotTakeTheLockOfTheConnections(t *testing.T) {
	c := newConns(wideShare, newWatch(DefaultStallTimeouts), slog.New(slog.DiscardHandler))
	c.mu.Lock() // The test hangs if one of the following calls needs the lock.
	defer c.mu.Unlock()
	conn := admitted(t, c)
	c.state(conn, http.StateActive)
	if got := c.defaultSendQueue(); got != wideSendQueue {
		t.Errorf("the only connection has a send queue of %d bytes, want %d", got, wideSendQueue)
	}
	c.state(conn, http.StateIdle)
	c.state(conn, http.StateClosed)
	if n := c.count.Load(); n != 0 {
		t.Errorf("%d connections are registered, want none", n)
	}
}

func TestEvictionSkipsConnectionsThatWereUsedAfterTheScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConns(5, newWatch(DefaultStallTimeouts), slog.New(slog.DiscardHandler))
		var open []*recordedConn
		for range 5 {
			open = append(open, admitted(t, c))
			time.Sleep(time.Second)
		}
		evicts := func(want int) {
			t.Helper()
			if !c.closeIdle() || !open[want].closed {
				t.Fatalf("connection %d was not the next to be closed", want)
			}
		}
		evicts(0)
		c.state(open[1], http.StateActive)
		c.state(open[2], http.StateActive)
		c.state(open[2], http.StateIdle)
		c.state(open[3], http.StateClosed)
		evicts(4)
		evicts(2)
		if c.closeIdle() || c.count.Load() != 1 {
			t.Errorf("%d connections remain, want only the active one", c.count.Load())
		}
	})
}

func TestConcurrentRequestsDismissDifferentExchanges(t *testing.T) {
	const most = 100
	const draining = 30
	w := newWatch(DefaultStallTimeouts)
	var first []*exchange
	for range most {
		first = append(first, beginRecorded(w, most))
	}
	for _, x := range first[:draining] {
		x.answered.Store(w.now())
	}

	var began atomic.Int64
	var wg sync.WaitGroup
	for range 2 * draining {
		wg.Go(func() {
			if beginRecorded(w, most) != nil {
				began.Add(1)
			}
		})
	}
	wg.Wait()
	if began.Load() != draining {
		t.Errorf("%d requests began at the limit, want one for each of the %d dismissed ones", began.Load(), draining)
	}
	for i, x := range first {
		if x.evicted.Load() != (i < draining) {
			t.Errorf("exchange %d: evicted is %v", i, x.evicted.Load())
		}
		x.end()
	}
	if n := w.running.count.Load(); n != draining {
		t.Errorf("%d exchanges are counted, want %d", n, draining)
	}
}
