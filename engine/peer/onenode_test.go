package peer

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rpc"
)

// link is the behavior of the connection to a node.
type link int

const (
	working          link = iota
	refused               // Calls fail immediately.
	dropping              // Calls get no response.
	slow                  // Calls take five seconds.
	closesAfterPing       // The request is not sent.
	losesTheResponse      // The request is executed.
)

// callRefused returns the error of a call to a node that accepts no connections.
func callRefused(ctx context.Context) error {
	c := rpc.NewClient(rpc.ClientConfig{Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }})
	defer c.Close()
	_, err := c.Call(ctx, methodAdmin, nil)
	return err
}

func TestForwardedRequestRunsOnOneReachableNode(t *testing.T) {
	for _, c := range []struct {
		name     string
		links    []link // The first node is the leader.
		executed []byte
		fails    bool
	}{
		{"the leader is preferred", []link{working, working}, []byte{0}, false},
		{"the leader refuses connections", []link{refused, working, working}, []byte{1}, false},
		{"packets to the leader are dropped", []link{dropping, working, working}, []byte{1}, false},
		{"only the last node is reachable", []link{dropping, refused, dropping, working}, []byte{3}, false},
		{"only a slow node is reachable", []link{slow, refused, dropping}, []byte{0}, false},
		{"an unsent request goes to the next node", []link{closesAfterPing, working}, []byte{1}, false},
		{"a sent request is not repeated", []link{losesTheResponse, working}, []byte{0}, true},
		{"no node is reachable", []link{dropping, refused, closesAfterPing}, nil, true},
		{"no node is known", nil, nil, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var nodes []disk.ID
			for i := range c.links {
				nodes = append(nodes, disk.ID{byte(i)})
			}
			ping := func(ctx context.Context, id disk.ID) error {
				switch c.links[id[0]] {
				case refused:
					return callRefused(ctx)
				case dropping:
					retry.Sleep(ctx, 15*time.Second)
					return errs.E("test", errs.Unavailable, "the connection timed out")
				case slow:
					retry.Sleep(ctx, 5*time.Second)
				}
				return ctx.Err()
			}
			var executed []byte
			_, err := callOneNode(t.Context(), nodes, ping, func(id disk.ID) ([]byte, error) {
				switch c.links[id[0]] {
				case closesAfterPing:
					return nil, callRefused(t.Context())
				case losesTheResponse:
					executed = append(executed, id[0])
					return nil, errs.E("test", errs.Unavailable, "the connection was closed")
				}
				executed = append(executed, id[0])
				return nil, ping(t.Context(), id)
			})
			if !slices.Equal(executed, c.executed) || c.fails && !errs.Is(err, errs.Unavailable) || !c.fails && err != nil {
				t.Errorf("%s: the request ran on the nodes %v with the error %v; want %v, failure %t",
					c.name, executed, err, c.executed, c.fails)
			}
		})
	}
}
