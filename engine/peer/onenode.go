package peer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
)

// nextPingAfter is how long callOneNode waits for a node before it also pings the next one.
const nextPingAfter = 500 * time.Millisecond

// pingFunc makes a call that has no effect, and returns nil if the node responds.
type pingFunc func(context.Context, disk.ID) error

// callOneNode delivers a request that must not be executed twice to one of the nodes, which are in
// order of preference.
//
// A connection whose packets are dropped looks open for several seconds, and a request that was sent
// on it cannot be repeated elsewhere. The request therefore goes to a node that has just responded
// to a ping.
func callOneNode(ctx context.Context, nodes []disk.ID, ping pingFunc, call func(disk.ID) ([]byte, error)) ([]byte, error) {
	for {
		id, err := firstResponding(ctx, nodes, ping)
		if err != nil {
			return nil, err
		}
		response, err := call(id)
		if !rpc.NotSent(err) || !errs.Is(err, errs.Unavailable) {
			return response, err
		}
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(other disk.ID) bool { return other == id })
	}
}

// firstResponding returns the first node that responds to a ping. It pings the nodes in order, and
// moves on when a ping fails or takes longer than nextPingAfter. A slow node can still be the first.
func firstResponding(ctx context.Context, nodes []disk.ID, ping pingFunc) (disk.ID, error) {
	const op = "peer.firstResponding"
	var pings sync.WaitGroup
	defer pings.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type result struct {
		node disk.ID
		err  error
	}
	results := make(chan result, len(nodes))
	var cause error
	for started, failed := 0, 0; failed < len(nodes); {
		var slow <-chan time.Time
		if started < len(nodes) {
			id := nodes[started]
			pings.Go(func() { results <- result{id, ping(ctx, id)} })
			started++
			slow = time.After(nextPingAfter)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.node, nil
			}
			cause = cmp.Or(cause, r.err)
			failed++
		case <-slow:
		case <-ctx.Done():
			return disk.ID{}, errs.Wrap(op, ctx.Err())
		}
	}
	return disk.ID{}, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "no storage node is reachable", Err: cause}
}
