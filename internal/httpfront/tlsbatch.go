package httpfront

import (
	"net"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/wire"
)

// This file sends several TLS records of a large HTTP/1 response with one system call.

const (
	// minBatch is the size of the smallest write whose records are combined.
	minBatch = 64 << 10
	// A batch holds 256 KiB of the heap for as long as its client does not read. One connection in
	// batchShare may therefore have one, and at least minBatches. Others write record by record.
	batchShare = 32
	minBatches = 16
)

// wireListener wraps each connection in a wire.Conn.
type wireListener struct{ net.Listener }

// Accept implements net.Listener.
func (l wireListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return wire.Wrap(conn), nil
}

// batches limits the number of concurrent batches of one server.
type batches struct {
	limit   int64
	running atomic.Int64
}

func newBatches(maxConns int) *batches {
	return &batches{limit: int64(max(maxConns/batchShare, minBatches))}
}

// send writes p to the response, as one batch if the connection and the limit allow that.
func (a *responseWriter) send(p []byte) (int, error) {
	conn := wire.Of(a.x.conn)
	if conn == nil || len(p) < minBatch {
		return a.ResponseWriter.Write(p)
	}
	if a.batches.running.Add(1) > a.batches.limit {
		a.batches.running.Add(-1)
		return a.ResponseWriter.Write(p)
	}
	defer a.batches.running.Add(-1)

	conn.HoldBytes(int64(len(p)))
	n, err := a.ResponseWriter.Write(p)
	if flushErr := conn.Flush(); err == nil {
		err = flushErr
	}
	return n, err
}
