package backup

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server/backup"
	"github.com/ostraka/ostraka/server/internal/controlplane"
)

// dialTimeout bounds the search for other running nodes.
const dialTimeout = 3 * time.Second

// Drives describes the local drives of a node.
type Drives struct {
	Dirs    []string
	Open    []*disk.Drive
	Cluster disk.ID
	Node    disk.ID // Zero in a standalone server.
}

// RestoreStaged restores the control plane of drives that have lost it, from a backup that an
// operator has staged in one of the drive directories. It does nothing if no backup is staged.
func RestoreStaged(ctx context.Context, control *controlplane.Control, drives Drives, log *slog.Logger) error {
	const op = "backup.RestoreStaged"
	b, path, err := backup.Laid(drives.Dirs)
	if b == nil || err != nil {
		return err
	}
	if of := disk.ID(b.State.ClusterID); of != drives.Cluster {
		return errs.E(op, errs.Invalid, fmt.Sprintf("%s is a backup of cluster %s, but these drives belong to cluster %s: "+
			"remove that file, or replace it with a backup of this cluster", path, of, drives.Cluster))
	}
	if !control.State().Initialized() {
		if n := runningNode(ctx, b.State.Nodes(), drives.Node); n != nil {
			return errs.E(op, errs.Precondition, fmt.Sprintf("node %s is running at %s: restoring would roll the running cluster back to the backup, "+
				"and all buckets created since the backup would be lost. If the cluster works, remove %s and rejoin this node with --join %s. To restore anyway, stop all other nodes first",
				controlplane.NodeName(*n), n.Address, path, n.Address))
		}
		// A restore cannot be repeated with a better backup, so reject one that would serve nothing. A
		// replacement or plan that the backup contains may still be able to finish.
		_, planned := b.State.Plan()
		switch n, all := movedPartitions(ctx, b.State.Layout(), drives.Open); {
		case all && !planned && len(b.State.Replacements()) == 0:
			return errs.E(op, errs.Precondition, path+" is older than the last drive replacement or layout change, so no object could be read after a restore. "+
				"Nothing was restored: remove that file, and run `ostraka admin restore --drive` with a newer backup")
		case n > 0:
			log.Error("some partitions have moved to other drives since the backup; requests for their objects, and listings, may fail", "partitions", n)
		}
	}
	switch err := control.Restore(ctx, b.State); {
	case errs.Is(err, errs.Precondition):
		log.Warn("removing a staged backup that is not needed, because the control plane exists", "file", path)
	case err != nil:
		return err
	default:
		log.Warn("the control plane was restored; buckets, settings and named keys that are newer than the backup are lost. "+
			"If you rotated the master key after the backup, rotate it again", "made", b.Made)
	}
	return backup.Taken(drives.Dirs)
}

// movedPartitions counts the partitions for which a drive has a later epoch than l, and reports whether
// these are all partitions.
func movedPartitions(ctx context.Context, l *placement.Layout, drives []*disk.Drive) (n int, all bool) {
	if l == nil {
		return 0, false
	}
	var partitions []uint32
	for p := range l.Partitions() {
		partitions = append(partitions, p)
	}
	moved := map[uint32]bool{}
	for _, d := range drives {
		epochs, _ := d.Installed(ctx, partitions) // A failed drive must not prevent the restore.
		for i, epoch := range epochs {
			if p := partitions[i]; epoch > l.Group(p).Epoch {
				moved[p] = true
			}
		}
	}
	return len(moved), len(moved) == len(partitions)
}

// runningNode returns another storage node whose address accepts connections, or nil if there is
// none.
func runningNode(ctx context.Context, nodes []cluster.Node, self disk.ID) *cluster.Node {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	found := make(chan *cluster.Node, len(nodes))
	for _, n := range nodes {
		go func() {
			if n.ID != self && n.Roles&cluster.RoleStorage != 0 {
				if conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.Address); err == nil {
					conn.Close()
					found <- &n
					return
				}
			}
			found <- nil
		}()
	}
	for range nodes {
		if n := <-found; n != nil {
			return n
		}
	}
	return nil
}
