package rpc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wire"
)

func TestMessagesOfAStreamArriveOverAWire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		a, b := net.Pipe()
		w.serve(wire.Wrap(b))
		conns := []net.Conn{wire.Wrap(a)}
		cl := newClient(t, func(context.Context) (net.Conn, error) {
			if len(conns) == 0 {
				return nil, errs.E("test", errs.Unavailable, "only one")
			}
			c := conns[0]
			conns = nil
			return c, nil
		}, nil)
		s, err := cl.Stream(bg, mSum, []byte("sum "))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for i := range 20 {
			if err := s.Send(bg, make([]byte, i*30_000)); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.CloseSend(); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Recv(bg); err != nil || string(got) != "sum 5700000" {
			t.Fatalf("%q, %v", got, err)
		}
	})
}
