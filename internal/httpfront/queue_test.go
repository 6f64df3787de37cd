package httpfront

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// A slow client can take minutes to drain the kernel's send queue, during which no write completes.
func TestDrainingTheSendQueueCountsAsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatch(DefaultStallTimeouts)
		left := 4 << 20
		w.queued = func(net.Conn) int { return left }
		conn, other := net.Pipe()
		defer conn.Close()
		defer other.Close()
		x := w.begin(http.NewResponseController(httptest.NewRecorder()), conn, 0)
		x.writing.Store(w.now())
		pass := func(d, reads int) {
			for range d {
				time.Sleep(time.Second)
				left -= reads
				w.abortStalled()
			}
		}
		pass(180, 20<<10)
		if w.evictStalled() {
			t.Error("a client that reads 20 KiB per second for three minutes was disconnected")
		}
		pass(50, 0)
		if w.evictStalled() {
			t.Error("a client that paused for only 50 seconds was disconnected")
		}
		pass(20, 1)
		if (&Server{watch: w}).EvictLongStalled() {
			t.Error("a pause of 70 seconds ended a download in favor of its own account")
		}
		if !w.evictStalled() {
			t.Error("a client that read a few bytes in 70 seconds was not disconnected for waiting clients")
		}
	})
}

func TestQueuedReportsTheSendQueueSize(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if queued(conn) < 0 {
		t.Skip("this system does not report the send queue")
	}
	_ = conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	sent, _ := conn.Write(make([]byte, 256<<20)) // until the deadline
	if left := queued(conn); left <= 0 || left > sent {
		t.Errorf("of %d unread bytes, %d are in the send queue, want some and at most all", sent, left)
	}
}
