package peer

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/internal/silence"
)

// startSlowNode returns a client of a node that responds to MethodDataKey with its name after a
// delay, and the pause of that node's connections.
func startSlowNode(t *testing.T, name string, delay time.Duration) (*rpc.Client, *rpctest.Pause) {
	gateway := rpc.Identity{Cluster: [16]byte{1}, Node: [16]byte{1}}
	node := rpc.Identity{Cluster: gateway.Cluster, Node: [16]byte{2}}
	mux := rpc.NewMux()
	mux.Handle(MethodDataKey, func(ctx context.Context, _ rpc.Peer, _ []byte) ([]byte, error) {
		select {
		case <-time.After(delay):
			return []byte(name), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	server := rpc.NewServer(rpc.ServerConfig{Self: node, Mux: mux})

	pause := new(rpctest.Pause)
	var serving sync.WaitGroup
	client := rpc.NewClient(rpc.ClientConfig{Self: gateway, Dial: func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		serving.Go(func() { _ = server.ServeConn(context.Background(), pause.Wrap(far), gateway.Node) })
		return near, nil
	}})
	t.Cleanup(func() {
		pause.Resume()
		_ = client.Close()
		_ = server.Close(t.Context()) // The context has ended, so this aborts the connections.
		serving.Wait()
	})
	return client, pause
}

func TestASlowCallFailsOverOnlyFromASilentNode(t *testing.T) {
	const (
		timeout = 21 * time.Second
		never   = time.Hour
		// detection is the longest time from a node's last response until it counts as silent.
		detection = 2*silence.Threshold + 2*silence.CheckInterval
	)
	for name, c := range map[string]struct {
		delay, pauseAfter time.Duration // of the first node
		want              string
		earliest, latest  time.Duration
	}{
		"slow":                    {15 * time.Second, never, "first", 15 * time.Second, 15 * time.Second},
		"hung, but answers pings": {never, never, "second", timeout, timeout},
		"silent from the start":   {never, 0, "second", attemptTimeout, attemptTimeout + silence.CheckInterval},
		"silent during the call":  {never, 5 * time.Second, "second", 5 * time.Second, 5*time.Second + detection},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first, pause := startSlowNode(t, "first", c.delay)
				second, _ := startSlowNode(t, "second", 0)
				clients := map[disk.ID]*rpc.Client{{1}: first, {2}: second}
				defer time.AfterFunc(c.pauseAfter, pause.Start).Stop()
				synctest.Wait()

				start := time.Now()
				got, err := callInTurn(t.Context(), []disk.ID{{1}, {2}}, func(id disk.ID) ([]byte, error) {
					return callUnlessSilent(t.Context(), clients[id], MethodDataKey, nil, timeout)
				})
				took := time.Since(start)
				if err != nil || string(got) != c.want || took < c.earliest || took > c.latest {
					t.Errorf("got %q and %v after %v, want %q after %v to %v", got, err, took, c.want, c.earliest, c.latest)
				}
			})
		})
	}
}
