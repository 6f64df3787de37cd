package peer

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// metadataDisksTimeout limits how long MetadataDisks waits for other nodes.
const metadataDisksTimeout = 5 * time.Second

// MetadataDisks describes the disks that hold the metadata directories of a cluster.
type MetadataDisks struct {
	Shared placement.SharedDisks
	// accepted contains the disks of the nodes that run with --accept-metadata-risk.
	accepted map[string]bool
	// possible contains, by node, the largest groups of drives that may share a disk, given that the
	// metadata disks of the node's offline drives are unknown.
	possible []possibleDisks
}

type possibleDisks struct {
	node   string
	groups placement.SharedDisks
}

// MetadataDisks queries the metadata disks of all nodes.
func (m *Member) MetadataDisks(ctx context.Context) MetadataDisks {
	ctx, cancel := context.WithTimeout(ctx, metadataDisksTimeout)
	defer cancel()
	all := MetadataDisks{Shared: placement.SharedDisks{}, accepted: map[string]bool{}}
	for _, n := range m.NodeStatuses(ctx) {
		disks, accepted := reportedDisks(n.Drives)
		if n.Self {
			disks, accepted = m.drives.Sites(m.control.State().Layout().Drives()).SharedDisks(), m.cfg.AcceptMetadataRisk
		}
		if !n.Self || len(m.cfg.MetadataDirs) > 0 {
			all.add(n, disks, accepted)
		}
	}
	return all
}

// LocalMetadataDisks is like Member.MetadataDisks for a standalone server.
func LocalMetadataDisks(cfg *config.Server, drives *node.Set, st *cluster.State) MetadataDisks {
	all := MetadataDisks{Shared: placement.SharedDisks{}, accepted: map[string]bool{}}
	if len(cfg.MetadataDirs) == 0 {
		return all
	}
	self := adminapi.NodeStatus{Self: true}
	for _, d := range st.Layout().Drives() {
		if _, online := drives.Local(d.Num); !online && !st.Retired(d.Num) {
			self.Away = append(self.Away, d.Num)
		}
	}
	all.add(self, drives.Sites(st.Layout().Drives()).SharedDisks(), cfg.AcceptMetadataRisk)
	return all
}

// add records the known metadata disks of node n, and the drives whose metadata disk is unknown.
func (d *MetadataDisks) add(n adminapi.NodeStatus, disks placement.SharedDisks, accepted bool) {
	unknown := slices.Clone(n.Away)
	if !n.Self { // The list of offline drives can be outdated, so rely on the node's own report.
		unknown = slices.DeleteFunc(slices.Clone(n.Members), func(num uint16) bool {
			return slices.ContainsFunc(n.Drives, func(s adminapi.DriveStatus) bool { return s.Number != nil && uint16(*s.Number) == num && s.Total > 0 })
		})
	}
	for name, nums := range disks {
		if n.Name != "" { // A standalone server has no name.
			name += " of node " + n.Name + " (" + n.ID + ")"
		}
		d.Shared[name], d.accepted[name] = nums, accepted
		unknown = slices.DeleteFunc(unknown, func(num uint16) bool { return slices.Contains(nums, num) })
	}
	if len(unknown) == 0 || accepted {
		return
	}
	groups := placement.SharedDisks{"": unknown}
	for name, nums := range disks {
		groups[name] = slices.Concat(nums, unknown)
	}
	d.possible = append(d.possible, possibleDisks{n.Name, groups})
}

// reportedDisks is node.Sites.SharedDisks for the drives of another node. It also returns whether
// that node accepts the risk of losing a metadata disk.
func reportedDisks(drives []adminapi.DriveStatus) (disks placement.SharedDisks, accepted bool) {
	disks = placement.SharedDisks{}
	for _, d := range drives {
		if d.Number != nil && d.Metadata != nil {
			name := cmp.Or(d.Metadata.Disk, filepath.Dir(d.Metadata.Path))
			disks[name], accepted = append(disks[name], uint16(*d.Number)), d.Metadata.RiskAccepted
		}
	}
	for _, d := range drives {
		if d.Number != nil && disks[d.Disk] != nil && !slices.Contains(disks[d.Disk], uint16(*d.Number)) {
			disks[d.Disk] = append(disks[d.Disk], uint16(*d.Number))
		}
	}
	return disks, accepted
}

// Check returns an error if the loss of a metadata disk would lose data in the layout, unless the
// disk's node accepts that. If plan is not nil, it checks the layout that results from the plan.
//
// If the result depends on offline drives, Check returns an error if any node is known to use
// metadata directories. Otherwise it returns a warning, because most clusters use none.
func (d MetadataDisks) Check(l *placement.Layout, plan *placement.Plan) (warning string, err error) {
	err = RefuseOverloads(slices.DeleteFunc(d.Shared.Overloads(l, plan), func(o placement.Overload) bool { return d.accepted[o.Disk] }))
	if err != nil {
		return "", err
	}
	for _, p := range d.possible {
		if !slices.ContainsFunc(p.groups.Overloads(l, plan), func(o placement.Overload) bool {
			return plan == nil || slices.ContainsFunc(plan.Moves, func(m placement.Move) bool { return slices.Contains(p.groups[o.Disk], m.To) })
		}) {
			continue
		}
		text := fmt.Sprintf("node %s or some of its drives are offline, so its metadata disks cannot be checked; if the node uses --metadata-dir, "+
			"the loss of one metadata disk may lose data in the new layout", p.node)
		if p.node == "" {
			text = "the metadata disks of some offline drives are unknown, so the loss of one metadata disk may lose data in the new layout"
		}
		if len(d.Shared) > 0 {
			return "", errs.E("server", errs.Precondition, text+". Bring the drives online, or drain them")
		}
		warning = text
	}
	return warning, nil
}

// RefuseOverloads returns an error of kind Precondition that describes the first overload, or nil
// if there is none.
func RefuseOverloads(list []placement.Overload) error {
	if len(list) == 0 {
		return nil
	}
	return errs.E("server", errs.Precondition, list[0].String()+
		". Spread the metadata over more disks with --metadata-dir. To accept the risk, for example if the disk is mirrored, set --accept-metadata-risk")
}
