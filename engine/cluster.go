package engine

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
)

// Found is an interface that looks up drives by number, for access to their shards and metadata
// records.
type Found interface {
	object.Drives
	metadata.Replicas
	// Far reports whether a drive belongs to another process.
	Far(num uint16) bool
}

// Cluster is the engine's view of the other processes. Alone and Nodes implement it.
type Cluster interface {
	// All returns all drives, local and remote, for use by requests.
	All() Found
	// The Here method reports whether a drive is believed to be online and reachable. The drive may
	// be local or remote.
	Here(num uint16) bool
	// The Told method reports whether a drive's node has announced the drive as online. Unlike the
	// Here method, it returns true even if that node is unreachable from this process.
	Told(num uint16) bool
	// Share configures background work for this cluster. It fills in the fields of c that determine
	// how the work accesses the drives, and which parts of it are left to other processes.
	Share(c *upkeep.Config)
	// Held returns the usage of all buckets. One process collects the usage from the drives on
	// behalf of all processes. In that process, Held runs the given callback to collect it.
	Held(ctx context.Context, own func(context.Context) (*object.UsageReport, error)) (*object.UsageReport, error)
}

// Alone implements Cluster for a standalone server, whose drives are all local.
type Alone struct {
	Found
	Drives *Drives
}

// All implements Cluster.
func (a Alone) All() Found { return a.Found }

// Here implements Cluster.
func (a Alone) Here(num uint16) bool {
	_, ok := a.Drives.Local(num)
	return ok
}

// Told implements Cluster.
func (a Alone) Told(num uint16) bool { return a.Here(num) }

// Share implements Cluster.
func (a Alone) Share(c *upkeep.Config) { c.Drives = a.Found }

// All implements Cluster.
func (n *Nodes) All() Found { return n.Fleet }

// Share implements Cluster. Repairs skip offline drives; when such a drive returns, its contents
// are compared with those of the other drives. The control plane leader coordinates the integrity
// check.
func (n *Nodes) Share(c *upkeep.Config) {
	c.Drives = onlineDrives{n}
	c.Checks = checks{n}
}

// onlineDrives provides only the drives that are online.
type onlineDrives struct{ n *Nodes }

// Shards implements work.Drives.
func (a onlineDrives) Shards(num uint16) (node.Drive, bool) {
	if !a.n.Here(num) {
		return nil, false
	}
	return a.n.Fleet.Shards(num)
}

// Replica implements metadata.Replicas. It omits offline drives. A membership change blocks
// partitions while it runs, so it must not wait for those drives.
func (a onlineDrives) Replica(num uint16) (metadata.Replica, bool) {
	if d, ok := a.Shards(num); ok {
		return d, true
	}
	return nil, false // Return a nil interface, not one that wraps a nil pointer.
}

// exchangeTimeout is the timeout of one exchange with the coordinator of the integrity check.
const exchangeTimeout = 5 * time.Second

// checks implements verify.Checks. The control plane leader coordinates the integrity check.
type checks struct{ n *Nodes }

// Mine implements verify.Checks.
func (c checks) Mine() bool { return c.n.Control.Leads() }

// Broadcast implements verify.Waker.
func (c checks) Broadcast(ctx context.Context, message []byte) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, n := range c.n.Control.State().Nodes() {
		if n.ID != c.n.Self && n.Roles&cluster.RoleStorage != 0 && c.n.Alive(n.ID) {
			calls.Go(func() { _, _ = c.n.Note(ctx, n.ID, message) }) // The next exchange makes up for a failure.
		}
	}
	calls.Wait()
}

// Exchange implements verify.Checks.
func (c checks) Exchange(ctx context.Context, note []byte) ([]byte, error) {
	leader := c.n.Control.Leader()
	if leader == (disk.ID{}) || leader == c.n.Self {
		return nil, errs.E("server.Check", errs.Unavailable, "cannot coordinate the integrity check: the leader is unknown")
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	return c.n.Note(ctx, leader, note)
}
