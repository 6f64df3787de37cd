package engine

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Drives holds the local drives of a process. The drives are opened first, before the control plane
// and the healer exist, because the control plane stores its state on them. Once the control plane
// or the healer has been attached, Drives notifies it when drives are lost or return.
type Drives struct {
	*node.Set

	control atomic.Pointer[cluster.Control]
	repairs atomic.Pointer[func(returned uint16)]
	// announced maps a drive's number to the *disk.Drive that the control plane was last given for it.
	announced sync.Map
}

// OpenDrives opens the drives at paths. If set, o.OnLost and o.OnReturn are called after the
// control plane has been notified. They are not called until a control plane is attached.
func OpenDrives(ctx context.Context, paths []string, o node.Options) (*Drives, error) {
	d := &Drives{}
	lost, returned := o.OnLost, o.OnReturn
	o.OnLost = func(num uint16, err error) {
		if c := d.control.Load(); c != nil {
			c.DriveLost(num)
			if lost != nil {
				lost(num, err)
			}
		}
	}
	o.OnReturn = func(num uint16) {
		if c := d.control.Load(); c != nil {
			if is, ok := d.Local(num); ok && d.markAnnounced(is) {
				c.DriveReturned(cluster.DriveStore{Num: num, KV: is.Control()})
			}
			if returned != nil {
				returned(num)
			}
		}
		if repair := d.repairs.Load(); repair != nil {
			(*repair)(num)
		}
	}
	o.BeforeService = func(opened *disk.Drive) {
		if c := d.control.Load(); c != nil {
			c.AdoptCopy(opened.Control())
		}
	}
	o.ConfirmMembers = d.confirmMembers
	o.Disk.HoldSweep = true // Rollbacks cannot be detected yet.
	set, err := node.OpenSet(ctx, paths, o)
	if err != nil {
		return nil, err
	}
	d.Set = set
	return d, nil
}

// NoDrives returns the empty set of drives of a gateway.
func NoDrives() *Drives { return &Drives{Set: node.NoDrives()} }

// Copies returns one key-value store for each open drive. The control plane keeps a copy of its
// state in each of them.
func (d *Drives) Copies() (stores []cluster.DriveStore) {
	for _, is := range d.Open() {
		d.markAnnounced(is)
		stores = append(stores, cluster.DriveStore{Num: is.Num(), KV: is.Control()})
	}
	return stores
}

// markAnnounced records that the control plane has the drive, and reports whether it did not have it before.
func (d *Drives) markAnnounced(is *disk.Drive) bool {
	previous, _ := d.announced.Swap(is.Num(), is)
	return previous != is
}

// Tell attaches the control plane, which is then notified of lost and returning drives. It is also
// notified of the drives that were opened since Copies, such as those that were late at the start.
func (d *Drives) Tell(c *cluster.Control) {
	d.control.Store(c)
	for _, is := range d.Open() {
		if d.markAnnounced(is) {
			c.AdoptCopy(is.Control())
			c.DriveReturned(cluster.DriveStore{Num: is.Num(), KV: is.Control()})
		}
	}
}

// Add turns empty directories into drives that have no partitions yet. The control plane c assigns
// their numbers.
func (d *Drives) Add(ctx context.Context, c *cluster.Control, paths []string) error {
	return d.Recruit(ctx, paths, func(ctx context.Context, list []node.PendingDrive) ([]uint16, error) {
		var drives []cluster.NewDrive
		for _, pending := range list {
			drives = append(drives, cluster.NewDrive{ID: pending.Drive, Capacity: pending.Capacity})
		}
		return c.AddDrives(ctx, d.Node(), drives)
	})
}

// FinishAdding continues the calls of Add that a crash has interrupted.
func (d *Drives) FinishAdding(ctx context.Context, c *cluster.Control) error {
	paths, err := d.Unfinished()
	if err != nil || len(paths) == 0 {
		return err
	}
	return d.Add(ctx, c, paths)
}

// Ceiling returns the promise ceiling of a drive, or 0 if the drive is not open. The ceiling is a
// stored number that only increases, so it reveals a rollback (see disk.Drive.Ceiling).
func (d *Drives) Ceiling(num uint16) uint64 {
	if is, ok := d.Local(num); ok {
		return is.Ceiling()
	}
	return 0
}

// Members is a snapshot of the drives' partition membership. *cluster.State implements it.
type Members interface {
	Layout() *placement.Layout // nil if no layout is known yet
	Retired(num uint16) bool
	Replacements() []cluster.Replacement // replacements in progress
}

// startSweeps starts the sweeps of a process that has no drives of other nodes to consult.
func (d *Drives) startSweeps(members Members) {
	// A simulated control plane has no losses.
	if losses, ok := members.(work.Losses); ok && members.Layout() != nil && losses.HoldsAnyShards() {
		d.StartSweeps(node.RetainedForLoss)
	} else {
		d.StartSweeps(node.NoRetention)
	}
}

// Serve puts the drives into service. From then on, each request to a drive is checked against the
// current partition membership, which the first callback returns.
//
// Serve first permanently closes the drives that were replaced, drained or force-removed. It calls
// the second callback for each of them. Closing such a drive may hang. Even then, the drive is a
// member of no partition, and it is closed again before its partitions move.
//
// The *Starts argument is used to exclude drives that were rolled back. It is nil in a standalone
// server, which uses DetectRollbacks instead.
func (d *Drives) Serve(now func() Members, lost func(num uint16), starts *Starts, log *slog.Logger) {
	for _, is := range d.Open() {
		if num := is.Num(); now().Retired(num) {
			log.Warn("closing a drive that is online again but no longer belongs to the cluster: it was replaced, drained or force-removed", "drive", num)
			lost(num)
		}
	}
	d.SetRetired(func(num uint16) bool { return now().Retired(num) })
	if starts != nil {
		starts.closeRolledBack()
	} else {
		d.startSweeps(now())
	}
	d.SetLayout(func() *placement.Layout { return now().Layout() })
	d.SetEpoch(func(drive uint16, partition uint32) (uint64, bool) {
		is := now()
		l := is.Layout()
		if l == nil || partition >= l.Partitions() || is.Retired(drive) {
			return 0, false
		}
		g := l.Group(partition)
		return g.Epoch, g.Position(drive) >= 0
	})
}
