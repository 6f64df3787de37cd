package engine

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

const (
	probeAttempts = 3
	// probeTimeout limits one attempt. It is long enough for a read to pass over a paused member.
	probeTimeout = 2 * time.Second
)

// probeAddress is a record that never exists, because no bucket has this ID. Any partition answers a
// read of it.
var probeAddress = metadata.Address{Kind: metadata.KindObject, Bucket: math.MaxUint64 - 1, Key: []byte("probe")}

// prober implements freshness.Source for a member of a cluster. To prove that the local state is
// current, it reads a record from a quorum, and catches up with the revisions in the replies. Unlike a
// plain query of the same nodes, a read fails if the partition has since moved to other drives.
type prober struct {
	*cluster.Follower
	nodes *Nodes
	meta  *metadata.Client
	queue coalesce.Queue[struct{}]

	// Only the queue's goroutine uses these fields.
	partition uint32 // the last partition that was probed
	layout    uint64 // number of the layout in which that probe succeeded, or 0

	mu      sync.Mutex // orders new probes before close
	closing context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
}

// nodes identifies a Cluster that is or embeds Nodes.
func (n *Nodes) nodes() *Nodes { return n }

func newProber(nodes *Nodes, meta *metadata.Client) *prober {
	p := &prober{Follower: nodes.Control.Follower, nodes: nodes, meta: meta}
	// The priority keeps probes from counting as client load.
	p.closing, p.stop = context.WithCancel(rpc.WithMeta(context.Background(), rpc.Meta{Priority: rpc.Background}))
	p.queue.Go, p.queue.Call = p.running.Go, func() (struct{}, error) { return struct{}{}, p.probe() }
	return p
}

var errUnproven = errs.E("engine.Prove", errs.Unavailable,
	"this server cannot verify that its settings are current, because it reaches too few drives; try again, or use another server")

// Prove implements freshness.Source. Concurrent callers share one probe, which starts after they
// have called.
func (p *prober) Prove(ctx context.Context) error {
	p.mu.Lock()
	if p.closing.Err() != nil {
		p.mu.Unlock()
		return errUnproven
	}
	result := p.queue.Request()
	p.mu.Unlock()
	_, err := result.Wait(ctx, "engine.Prove")
	return err
}

func (p *prober) probe() error {
	control := p.nodes.Control
	for range probeAttempts {
		l := Control{control}.Layout()
		if l == nil || !p.choosePartition(l) {
			break
		}
		if p.read(l.Group(p.partition)) {
			p.layout = l.Number()
			return nil
		}
		p.layout = 0
	}
	// Without a read quorum, the leader's confirmation of its commit index is the only proof.
	ctx, cancel := context.WithTimeout(p.closing, 2*probeTimeout)
	defer cancel()
	if control.HasLeader() && control.Refresh(ctx) == nil {
		return nil
	}
	return errUnproven
}

// choosePartition keeps the partition of the last probe if that succeeded. Otherwise it moves on to
// one that has a read quorum of online drives, and reports whether there is one.
func (p *prober) choosePartition(l *placement.Layout) bool {
	if p.layout == l.Number() {
		return true
	}
	online := map[uint16]bool{}
	for _, d := range l.Drives() {
		online[d.Num] = p.nodes.Here(d.Num)
	}
	// Neighboring partitions move together, so start far from the last one.
	first := p.partition + l.Partitions()/probeAttempts + 1
	for i := range l.Partitions() {
		g, n := l.Group((first+i)%l.Partitions()), 0
		for _, num := range g.Drives {
			if online[num] {
				n++
			}
		}
		if n >= g.Quorum.R {
			p.partition = g.Partition
			return true
		}
	}
	return false
}

// read reports whether a quorum of g has replied, and the local state has their revisions.
func (p *prober) read(g placement.Group) bool {
	ctx, cancel := context.WithTimeout(p.closing, probeTimeout)
	defer cancel()
	mark := p.Mark()
	_, err := p.meta.Read(ctx, g, probeAddress, metadata.ReadOptions{})
	return p.CatchUp(ctx, mark) == nil && err == nil // A failed read may have revealed a newer layout.
}

// close ends the running probe and rejects further ones.
func (p *prober) close() {
	p.mu.Lock()
	p.stop()
	p.mu.Unlock()
	p.running.Wait()
}
