package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/internal/silence"
)

func TestSyncSkipsOnlyASilentGateway(t *testing.T) {
	const applyTime = 3 * time.Second
	for _, tc := range []struct {
		name            string
		paused, maySkip bool
		wait            time.Duration
		fails           bool
	}{
		{name: "slow to apply", maySkip: true, wait: applyTime},
		{name: "paused", paused: true, maySkip: true, wait: silence.CheckInterval + silence.Threshold},
		{name: "paused but required", paused: true, wait: syncTimeout, fails: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				self := rpc.Identity{Node: [16]byte{1}}
				gateway := rpc.Identity{Node: [16]byte{2}}
				mux := rpc.NewMux()
				mux.Handle(MethodSync, func(context.Context, rpc.Peer, []byte) ([]byte, error) {
					time.Sleep(applyTime)
					return nil, nil
				})
				server := rpc.NewServer(rpc.ServerConfig{Self: gateway, Mux: mux})
				defer server.Close(t.Context())

				var pause rpctest.Pause
				defer pause.Resume()
				client := rpc.NewClient(rpc.ClientConfig{Self: self, Peer: gateway.Node, Dial: func(context.Context) (net.Conn, error) {
					near, far := net.Pipe()
					go func() { _ = server.ServeConn(t.Context(), pause.Wrap(far), self.Node) }() // It ends with the connection.
					return near, nil
				}})
				defer client.Close()
				if tc.paused {
					pause.Start()
				}

				ctx, cancel := context.WithTimeout(t.Context(), syncTimeout)
				defer cancel()
				began := time.Now()
				err := syncGateway(ctx, client, func() bool { return tc.maySkip })
				if took := time.Since(began); took != tc.wait || tc.fails != (err != nil) {
					t.Errorf("waited %v with the error %v, want %v and failure %v", took, err, tc.wait, tc.fails)
				}
			})
		})
	}
}
