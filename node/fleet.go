package node

import (
	"sync/atomic"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/metadata"
)

// NodeOfDrive is the location of a drive.
type NodeOfDrive struct {
	Node disk.ID
	// Gone is true if the drive is permanently lost, or if its own node reports it as offline. Gone
	// stays false if the node is merely suspected to have failed. Requests are then still sent to
	// the node's drives, and fail if the node is down.
	Gone bool
	// Full is true if the drive's node reports that it is out of service because its disk is full.
	Full bool
	// OtherZone is true if this process has a zone, and the drive is in a different one.
	OtherZone bool
}

// FleetConfig configures a Fleet.
type FleetConfig struct {
	Self disk.ID // the ID of this node
	// Local provides the drives of this process, usually as a *Set. It is nil if there are none.
	Local interface {
		Shards(num uint16) (Drive, bool)
	}
	// Client returns the client for another node, like rpc.Peers.Client. It must return the same
	// client each time. It is nil if there are no other nodes.
	Client func(node [16]byte) *rpc.Client
}

// Fleet looks up any drive of the cluster by number. Local drives are called directly, and others
// through their nodes. A Fleet keeps no drive open and has no goroutines. It is safe for concurrent
// use.
type Fleet struct {
	c FleetConfig
	// drives holds the drives of other nodes. A stored map is never modified.
	drives atomic.Pointer[map[uint16]placed]
}

// placed holds the location of a drive on another node and the client for that drive.
type placed struct {
	NodeOfDrive
	remote *Remote
}

// NewFleet returns a Fleet. It finds only local drives until SetNodes is called.
func NewFleet(c FleetConfig) *Fleet {
	f := &Fleet{c: c}
	f.drives.Store(&map[uint16]placed{})
	return f
}

// SetNodes sets the location of all drives in the cluster, and must be called whenever that
// changes. The map may include this node's drives. Operations in flight are not affected.
func (f *Fleet) SetNodes(nodes map[uint16]NodeOfDrive) {
	before := *f.drives.Load()
	after := make(map[uint16]placed, len(nodes))
	for num, n := range nodes {
		if n.Node == f.c.Self || f.c.Client == nil {
			continue
		}
		p := placed{NodeOfDrive: n}
		if old, ok := before[num]; ok && old.Node == n.Node {
			p.remote = old.remote
		} else {
			p.remote = NewRemote(f.c.Client(n.Node), num)
		}
		after[num] = p
	}
	f.drives.Store(&after)
}

// Nodes returns the locations of the drives on other nodes.
func (f *Fleet) Nodes() map[uint16]NodeOfDrive {
	out := make(map[uint16]NodeOfDrive)
	for num, p := range *f.drives.Load() {
		out[num] = p.NodeOfDrive
	}
	return out
}

// Shards returns the drive with the given number. It returns false if the drive is unknown,
// permanently lost, or reported as offline by its node. A drive on an unreachable node is still
// returned.
func (f *Fleet) Shards(num uint16) (Drive, bool) {
	if f.c.Local != nil {
		if d, ok := f.c.Local.Shards(num); ok {
			return d, true
		}
	}
	if p, ok := (*f.drives.Load())[num]; ok && !p.Gone {
		return p.remote, true
	}
	return nil, false // Return an untyped nil, not an interface that holds a nil pointer.
}

// Far reports whether a drive is on another node, so that using it requires network requests.
func (f *Fleet) Far(num uint16) bool {
	_, far := (*f.drives.Load())[num]
	return far
}

// IsFull reports whether a drive of another node is out of service because its disk is full.
func (f *Fleet) IsFull(num uint16) bool { return (*f.drives.Load())[num].Full }

// InOtherZone reports whether a drive is outside the zone of this process.
func (f *Fleet) InOtherZone(num uint16) bool { return (*f.drives.Load())[num].OtherZone }

// Replica is like Shards, but returns the drive as a metadata.Replica.
func (f *Fleet) Replica(num uint16) (metadata.Replica, bool) {
	if d, ok := f.Shards(num); ok {
		return d, true
	}
	return nil, false
}
