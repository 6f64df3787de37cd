package httpfront

import "net/http"

// Limits on the unsent data in a connection's send queue, in bytes. The kernel would otherwise queue
// up to 4 MiB for each client that does not read. It can exceed a limit by one packet of 64 KiB.
// Data in flight is not limited, so a long round trip does not lower the rate.
const (
	narrowSendQueue = 64 << 10
	wideSendQueue   = 1 << 20
)

// WidenSendQueue switches the connection of r between the default send queue and a wide one, which
// costs a fast client fewer wakeups. It does nothing if other requests share the connection.
func WidenSendQueue(r *http.Request, wide bool) {
	conn := ownConn(r)
	switch {
	case conn == nil:
	case wide:
		limitUnsent(conn, wideSendQueue)
	default:
		limitUnsent(conn, narrowSendQueue)
	}
}
