package peer

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/placement"
)

// OlderMembers describes the members that run, or may run, a build that is too old for
// finalization.
func (m *Member) OlderMembers() []string { return m.OlderMembersExcept(nil) }

// OlderMembersExcept is like OlderMembers, but treats the given drives as retired.
func (m *Member) OlderMembersExcept(dead []uint16) []string {
	st := m.control.State()
	return olderMembers(st.Nodes(), m.mesh.View(), LostNodes(st, m.Nodes.Alive, dead))
}

// GatewaysReadEndings reports whether all live gateways can read objects that use
// object.TransformEnding.
func (m *Member) GatewaysReadEndings() bool { return gatewaysSupport(m.mesh.View(), formatWithEndings) }

// SupportsOrderedIDs reports whether all live members support time-ordered data IDs.
func (m *Member) SupportsOrderedIDs() bool {
	return membersSupport(m.mesh.View(), formatWithOrderedIDs)
}

// olderMembers describes the members that run, or may run, a version that is too old for a
// finalized cluster. It ignores the nodes listed in the parameter never. It also ignores gateways
// that have left, because they return as new members.
func olderMembers(nodes []cluster.Node, view *gossip.View, never []disk.ID) (list []string) {
	gone := map[disk.ID]bool{}
	for _, id := range never {
		gone[id] = true
	}
	listed := map[disk.ID]bool{}
	for _, n := range nodes {
		listed[n.ID] = true
		is, seen := view.Member(n.ID)
		switch {
		case gone[n.ID] || seen && is.State == gossip.Left && n.Roles&cluster.RoleStorage == 0:
		case !seen:
			list = append(list, fmt.Sprintf("node %s is offline, so its version is unknown: start the node, or remove it permanently", controlplane.NodeName(n)))
		case is.Tags.Protocol.Newest < rpc.ForCluster(cluster.Version):
			list = append(list, fmt.Sprintf("node %s runs an older version: upgrade it", controlplane.NodeName(n)))
		}
	}
	for _, is := range view.Members { // members that are still joining
		if !listed[is.Tags.Node] && is.State == gossip.Alive && is.Tags.Protocol.Newest < rpc.ForCluster(cluster.Version) {
			list = append(list, fmt.Sprintf("node %s runs an older version: upgrade it", controlplane.NodeName(cluster.Node{ID: is.Tags.Node, Name: is.Tags.Name})))
		}
	}
	return list
}

// These are versions of the data format. Each member announces the newest one that it supports
// through gossip. The first version is 1.
const (
	// formatWithEndings is the format version that adds object data whose record describes how the
	// data ends (object.TransformEnding). An older gateway would fail to read such objects.
	formatWithEndings = 2
	// formatWithOrderedIDs is the format version that adds time-ordered data IDs
	// (erasure.NewInlineID). An older node would use a single lock for all data with such IDs, and
	// would misestimate how many objects it stores.
	formatWithOrderedIDs = 3
)

// membersSupport reports whether all live members support a data format version.
func membersSupport(view *gossip.View, format uint32) bool {
	for i := range view.Members {
		if is := &view.Members[i]; is.State == gossip.Alive && is.Tags.Format.Newest < format {
			return false
		}
	}
	return true
}

// gatewaysSupport reports whether all live gateways support a data format version.
func gatewaysSupport(view *gossip.View, format uint32) bool {
	for _, is := range view.Members {
		if is.State == gossip.Alive && is.Tags.Gateway && is.Tags.Format.Newest < format {
			return false
		}
	}
	return true
}

// LostNodes returns the nodes that are permanently lost: they are not alive, and each of their
// drives is either retired or listed in the parameter dead.
func LostNodes(st *cluster.State, alive func(disk.ID) bool, dead []uint16) (never []disk.ID) {
	for _, n := range st.Nodes() {
		if !alive(n.ID) && !slices.ContainsFunc(st.DrivesOf(n.ID), func(d placement.Drive) bool { return !st.Retired(d.Num) && !slices.Contains(dead, d.Num) }) {
			never = append(never, n.ID)
		}
	}
	return never
}
