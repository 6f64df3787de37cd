package peer

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/cluster/gossip"
)

func TestGossipIPFollowsAnAdvertisedName(t *testing.T) {
	for _, tc := range []struct {
		advertised, gossiped string
		state                gossip.State
		want                 []string
	}{
		{"n1.test:7000", "127.0.0.2:7001", gossip.Alive, []string{"n1.test:7000", "127.0.0.2:7000"}},
		{"n1.test:7000", "[::1]:7001", gossip.Alive, []string{"n1.test:7000", "[::1]:7000"}},
		{"n1.test:7000", "127.0.0.2:7001", gossip.Failed, []string{"n1.test:7000"}},
		{"127.0.0.3:7000", "127.0.0.2:7001", gossip.Alive, []string{"127.0.0.3:7000"}},
		{"", "127.0.0.2:7001", gossip.Alive, nil},
	} {
		member := gossip.Member{Tags: gossip.Tags{Address: tc.advertised}, Address: tc.gossiped, State: tc.state}
		if got := gossipedAddresses(member); !slices.Equal(got, tc.want) {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

// namedConn is a connection that only records its address, and that it was closed.
type namedConn struct {
	net.Conn
	address string
	closed  bool
}

func (c *namedConn) Close() error {
	c.closed = true
	return nil
}

func TestDialUsesTheFirstAddressThatWorks(t *testing.T) {
	for _, tc := range []struct {
		addresses []string
		want      string // the address, or the error
		after     time.Duration
	}{
		{[]string{"works", "fails"}, "works", 0},
		{[]string{"fails", "works"}, "works", 0},
		{[]string{"hangs", "works"}, "works", dialHeadStart},
		{[]string{"late", "works"}, "works", 2 * dialHeadStart},
		{[]string{"hangs", "fails"}, context.DeadlineExceeded.Error(), 5 * time.Second},
		{[]string{"fails", "hangs"}, "fails", 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			late := &namedConn{address: "late"}
			began := time.Now()
			conn, err := dialAny(ctx, tc.addresses, func(ctx context.Context, address string) (net.Conn, error) {
				switch address {
				case "works":
					return &namedConn{address: address}, nil
				case "late": // The handshake finishes despite the cancellation.
					time.Sleep(2 * dialHeadStart)
					return late, nil
				case "hangs":
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return nil, errors.New(address)
			})

			var got string
			if err != nil {
				got = err.Error()
			} else {
				got = conn.(*namedConn).address
			}
			if took := time.Since(began); got != tc.want || took != tc.after {
				t.Errorf("%v: got %q after %v, want %q after %v", tc.addresses, got, took, tc.want, tc.after)
			}
			if tc.addresses[0] == "late" && !late.closed {
				t.Error("the unused connection is still open")
			}
		})
	}
}
