//go:build !portable

package httpfront

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAcceptedConnectionsLimitUnsentData(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	all := newConns(wideShare, newWatch(DefaultStallTimeouts), slog.New(slog.DiscardHandler))
	accept := func() net.Conn {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn, err := all.listener(l).Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), conn.Close() })
		return conn
	}
	check := func(conn net.Conn, want int) {
		t.Helper()
		got := -1
		withSocket(conn, func(fd int) { got, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
		if err != nil || got != want {
			t.Errorf("the limit is %d, %v; want %d", got, err, want)
		}
	}
	first, second := accept(), accept()
	check(first, wideSendQueue)
	check(second, narrowSendQueue)
	ctx := context.WithValue(context.WithValue(t.Context(), connsKey{}, all), connKey{}, second)
	r := (&http.Request{ProtoMajor: 1}).WithContext(ctx)
	WidenSendQueue(r, true)
	check(second, wideSendQueue)
	WidenSendQueue(r, false)
	check(second, narrowSendQueue)
	all.state(first, http.StateClosed)
	WidenSendQueue(r, false)
	check(second, wideSendQueue)
}
