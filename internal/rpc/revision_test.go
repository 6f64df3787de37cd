package rpc

import (
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/internal/freshness"
)

func TestRevisionIsObservedBeforeTheReplyIsDelivered(t *testing.T) {
	var sent, seen atomic.Pointer[freshness.Revision]
	w := newWorld(t, func(c *ServerConfig) { c.Revision = func() freshness.Revision { return *sent.Load() } })
	cl := newClient(t, w.pipe, func(c *ClientConfig) {
		c.Observe = func(node [16]byte, r freshness.Revision) {
			if node == nodeB.Node {
				seen.Store(&r)
			}
		}
	})
	for i, method := range []Method{mEcho, 999} { // The second call fails.
		want := freshness.Revision{Generation: 1, Started: -2, Tag: 1 << 63, Index: uint64(i + 1)}
		sent.Store(&want)
		_, err := cl.Call(bg, method, nil)
		if got := seen.Load(); got == nil || *got != want {
			t.Errorf("method %d (error %v): observed %+v, want %+v", method, err, got, want)
		}
	}
}
