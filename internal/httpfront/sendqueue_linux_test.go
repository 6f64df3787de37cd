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
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := newConns(0, newWatch(DefaultPatience), slog.New(slog.DiscardHandler)).listener(l).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	check := func(want int) {
		t.Helper()
		got := -1
		withSocket(conn, func(fd int) { got, err = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
		if err != nil || got != want {
			t.Errorf("the limit is %d, %v; want %d", got, err, want)
		}
	}
	check(narrowSendQueue)
	r := (&http.Request{ProtoMajor: 1}).WithContext(context.WithValue(t.Context(), connKey{}, conn))
	WidenSendQueue(r, true)
	check(wideSendQueue)
	WidenSendQueue(r, false)
	check(narrowSendQueue)
}
