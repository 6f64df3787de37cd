//go:build !portable

package httpfront

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// queued returns the number of bytes in a connection's send queue, or -1 if it is unknown.
func queued(conn net.Conn) int {
	n := -1
	withSocket(conn, func(fd int) {
		if left, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil {
			n = left
		}
	})
	return n
}

// limitUnsent makes writes to conn block while its send queue has n bytes that were not sent yet.
func limitUnsent(conn net.Conn, n int) {
	withSocket(conn, func(fd int) {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) // This fails unless conn uses TCP.
	})
}

// limitUnread sets the receive buffer of conn to n bytes, and keeps the kernel from growing it.
func limitUnread(conn net.Conn, n int) {
	withSocket(conn, func(fd int) {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, n) // The kernel accepts any size.
	})
}

// withSocket calls f with the descriptor of conn, unless conn is closed or is not a socket.
func withSocket(conn net.Conn, f func(fd int)) {
	if c, ok := netConn(conn).(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}
