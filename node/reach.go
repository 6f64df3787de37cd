package node

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/stall"
)

const (
	probeInterval      = 3 * time.Second // probe interval for a reachable node
	probeRetryInterval = time.Second     // probe interval after a failed probe
	probeTimeout       = 3 * time.Second // excludes the time that a full link takes
	// probeGracePeriod is how long a node still counts as reachable while its probes fail. It is
	// measured from the node's last response.
	probeGracePeriod = 10 * time.Second
)

// Reach tracks which other nodes are reachable by probing each of them periodically. Gossip alone
// cannot establish this: a node's RPC port may be blocked by a firewall, or its certificate may
// have expired.
type Reach struct {
	ask     func(ctx context.Context, id disk.ID) error
	changed chan struct{} // capacity 1
	probes  sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	nodes map[disk.ID]*probeState
}

// probeState is the probe state of one node.
type probeState struct {
	asked   bool // at least one probe has finished
	answers bool
	busy    bool // a probe is in flight
	next    time.Time
	last    time.Time // time of the last response
	err     error     // result of the last probe
}

// NewReach returns a Reach that probes a node by calling the given function. The function must make
// a request that every node responds to immediately. It must return when ctx is done, and must be
// safe for concurrent use.
func NewReach(ask func(ctx context.Context, id disk.ID) error) *Reach {
	return &Reach{ask: ask, changed: make(chan struct{}, 1), nodes: map[disk.ID]*probeState{}}
}

// Probe starts the probes that are due and does not wait for them. Pass the list of nodes that
// gossip reports as alive. A node that drops out of that list must respond again before it counts
// as reachable. Call Probe every second and whenever the list changes. Canceling ctx cancels the
// probes.
func (r *Reach) Probe(ctx context.Context, seen []disk.ID) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	isVisible := make(map[disk.ID]bool, len(seen))
	for _, id := range seen {
		isVisible[id] = true
		n := r.nodes[id]
		if n == nil {
			n = &probeState{}
			r.nodes[id] = n
		}
		if n.busy || now.Before(n.next) {
			continue
		}
		n.busy = true
		r.probes.Go(func() {
			ctx, cancel := stall.WithTimeout(ctx, probeTimeout)
			defer cancel()
			r.recordProbe(n, r.ask(ctx, id))
		})
	}
	for id, n := range r.nodes {
		if !isVisible[id] {
			n.answers, n.next = false, time.Time{}
			if !n.asked && !n.busy {
				delete(r.nodes, id)
			}
		}
	}
}

// recordProbe records the result of a probe.
func (r *Reach) recordProbe(n *probeState, err error) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	was := n.answers || !n.asked
	n.asked, n.busy, n.err = true, false, err
	if err == nil {
		n.answers, n.last, n.next = true, now, now.Add(probeInterval)
	} else {
		n.answers, n.next = n.answers && now.Sub(n.last) <= probeGracePeriod, now.Add(probeRetryInterval)
	}
	if n.answers != was {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

// Changed returns a channel that receives a value after a node has become reachable or unreachable.
func (r *Reach) Changed() <-chan struct{} { return r.changed }

// IsReachable reports whether a node has responded recently. A node counts as reachable until its first
// probe has finished. For an unreachable node, it also returns the error of the last probe.
// That error can be nil if the node has just reappeared in gossip and has not been probed since.
func (r *Reach) IsReachable(id disk.ID) (ok bool, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.nodes[id]
	if n == nil || !n.asked || n.answers {
		return true, nil
	}
	return false, n.err
}

// Isolated reports whether all probed nodes are unreachable and no first probe is pending. In that
// case, the problem is probably with this node.
func (r *Reach) Isolated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.nodes {
		if n.answers || !n.asked {
			return false
		}
	}
	return true
}

// Wait blocks until all running probes have finished. Do not call Probe after Wait.
func (r *Reach) Wait() { r.probes.Wait() }
