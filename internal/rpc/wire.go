package rpc

import (
	"crypto/tls"
	"net"
	"sync"
)

// Wire wraps the connection underneath TLS between nodes. TLS writes each 16 KiB record separately;
// the wrapper lets this package combine the records of one batch into fewer writes. All other
// writes pass through immediately.
func Wire(nc net.Conn) net.Conn { return &wire{Conn: nc} }

// wire implements Wire.
type wire struct {
	net.Conn

	// mu guards the fields below.
	mu   sync.Mutex
	held *[]byte // buffered bytes; nil if writes pass through
	err  error   // first error from writing buffered bytes
}

const (
	// heldRecords is the number of TLS records per write. With 4, large downloads use over 10% more
	// CPU time, and 66 are no faster. A connection has a buffer only while it writes a batch.
	heldRecords = 16
	// heldBytes is the size of the write buffer, including the records' overhead.
	heldBytes = heldRecords * (16<<10 + 64)
)

var heldBuffers = sync.Pool{New: func() any { b := make([]byte, 0, heldBytes); return &b }}

// wireOf returns the wire underneath a connection's TLS layer, or nil if there is none.
func wireOf(nc net.Conn) *wire {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	w, _ := nc.(*wire)
	return w
}

// Write implements net.Conn. An error from buffered bytes is reported by a later Write or by flush.
func (w *wire) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held == nil {
		return w.Conn.Write(p)
	}
	if len(*w.held)+len(p) > cap(*w.held) {
		w.send()
	}
	if w.err != nil {
		return 0, w.err
	}
	if len(p) > cap(*w.held) {
		return w.Conn.Write(p)
	}
	*w.held = append(*w.held, p...)
	return len(p), nil
}

// send writes the buffered bytes. The caller must hold mu.
func (w *wire) send() {
	if w.err == nil && len(*w.held) > 0 {
		_, w.err = w.Conn.Write(*w.held)
	}
	*w.held = (*w.held)[:0]
}

// hold buffers subsequent writes until flush is called or the buffer is full.
func (w *wire) hold() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held == nil {
		w.held = heldBuffers.Get().(*[]byte)
	}
}

// flush writes the buffered bytes and stops buffering. After an error, the connection is unusable.
func (w *wire) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held != nil {
		w.send()
		heldBuffers.Put(w.held)
		w.held = nil
	}
	return w.err
}
