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
func (m *Member) OlderMembers() []string {
	st := m.control.State()
	return olderMembers(st.Nodes(), m.mesh.View(), LostNodes(st, m.Nodes.Alive))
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

// dataFormat is the version of the data format that this process announces through gossip. Release
// 0.8.0 falls back to older formats if a member announces less.
const dataFormat = 3

// LostNodes returns the nodes that are permanently lost: they are not alive, and each of their
// drives is retired.
func LostNodes(st *cluster.State, alive func(disk.ID) bool) (never []disk.ID) {
	for _, n := range st.Nodes() {
		if !alive(n.ID) && !slices.ContainsFunc(st.DrivesOf(n.ID), func(d placement.Drive) bool { return !st.Retired(d.Num) }) {
			never = append(never, n.ID)
		}
	}
	return never
}
