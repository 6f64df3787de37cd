package httpfront

import "net/http"

// Limits on the unsent data in a connection's send queue, in bytes. The kernel would otherwise queue
// up to 4 MiB for each client that does not read. It can exceed a limit by one packet of 64 KiB.
// Data in flight is not limited, so a long round trip does not lower the rate.
const (
	narrowSendQueue = 64 << 10
	wideSendQueue   = 1 << 20
)

// wideShare is the inverse of the share of the connection limit that gets a wide queue by default.
const wideShare = 256

// connsKey is the context key for the conns of a request's server.
type connsKey struct{}

// defaultSendQueue returns the wide limit while few connections are open, so that a lightly loaded
// server sends a response of 1 MiB without waiting. At most max/wideShare connections can have it.
func (c *conns) defaultSendQueue() int {
	if int(c.count.Load()) <= c.max/wideShare {
		return wideSendQueue
	}
	return narrowSendQueue
}

// WidenSendQueue switches the connection of r between the default send queue and a wide one, which
// costs a fast client fewer wakeups. It does nothing if other requests share the connection.
func WidenSendQueue(r *http.Request, wide bool) {
	conn := ownConn(r)
	switch {
	case conn == nil:
	case wide:
		limitUnsent(conn, wideSendQueue)
	default:
		limitUnsent(conn, r.Context().Value(connsKey{}).(*conns).defaultSendQueue())
	}
}
