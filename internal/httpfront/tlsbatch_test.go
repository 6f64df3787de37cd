package httpfront

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/internal/wire"
)

// countingListener counts the writes to its TCP connections.
type countingListener struct {
	net.Listener
	writes *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{TCPConn: conn.(*net.TCPConn), writes: l.writes}, nil
}

type countingConn struct {
	*net.TCPConn
	writes *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.TCPConn.Write(p)
}

func TestLargeResponsesCombineTLSRecords(t *testing.T) {
	const records = 128
	body := bytes.Repeat([]byte("0123456789abcdef"), records<<10)
	ts := httptest.NewTLSServer(nil) // for its certificate and client
	defer ts.Close()

	for _, limit := range []int64{1, 0} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := New(Config{TLS: &tls.Config{Certificates: ts.TLS.Certificates}, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = w.Write(body) // The client checks the result.
			conn := ownConn(r)
			if hidden := queued(conn) < 0; hidden != (queued(netConn(conn).(*wire.Conn).Conn) < 0) {
				t.Error("the batching layer hides the socket from the stall detection")
			}
		})})
		s.batches.limit = limit
		var writes atomic.Int64
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Serve(ctx, countingListener{l, &writes}) }()

		var got []byte
		resp, err := ts.Client().Get("https://" + l.Addr().String())
		if err == nil {
			got, err = io.ReadAll(resp.Body)
			_ = resp.Body.Close()
		}
		stop()
		<-done

		if err != nil || !bytes.Equal(got, body) {
			t.Fatalf("got %d bytes and %v, want the response", len(got), err)
		}
		if n := writes.Load(); (n < records/4) != (limit > 0) || s.batches.running.Load() != 0 {
			t.Errorf("with a limit of %d batches, %d records took %d writes, and %d batches remain", limit, records, n, s.batches.running.Load())
		}
	}
}
