//go:build !portable

package httpfront

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAcceptedConnectionsHaveTheConfiguredReceiveBuffer(t *testing.T) {
	const size = 40 << 10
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
	conn, err := New(Config{ReceiveBuffer: size}).conns.listener(l).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	var got int
	withSocket(conn, func(fd int) { got, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF) })
	if err != nil || got != 2*size { // Linux doubles the requested size.
		t.Errorf("got a buffer of %d bytes and the error %v, want %d bytes", got, err, 2*size)
	}
}
