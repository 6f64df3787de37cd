package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/placement"
)

// StorageNodes returns the names of the online nodes that have drives in the layout.
func (m *Member) StorageNodes() (names []string) {
	st := m.control.State()
	for _, n := range st.Nodes() {
		if ok, _ := m.Reachable(n.ID); ok && len(st.DrivesOf(n.ID)) > 0 && m.Nodes.Alive(n.ID) {
			names = append(names, controlplane.NodeName(n))
		}
	}
	return names
}

// missing describes the offline nodes and drives of the cluster.
func (m *Member) missing() (list []string) {
	st := m.control.State()
	away := map[disk.ID][]uint16{}
	for _, d := range st.Layout().Drives() {
		if !m.Nodes.Here(d.Num) && !st.Retired(d.Num) {
			away[d.Node] = append(away[d.Node], d.Num)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(away), func(a, b disk.ID) int { return slices.Compare(a[:], b[:]) }) {
		n, ok := st.Node(id)
		if !ok {
			n.ID = id
		}
		what := "node " + controlplane.NodeName(n)
		if id == m.mesh.self || m.Nodes.Alive(id) {
			what = "on node " + controlplane.NodeName(n)
			if ok, why := m.Reachable(id); !ok {
				what = fmt.Sprintf("node %s, which is running but unreachable from this node (%s)", controlplane.NodeName(n), why)
			}
		}
		list = append(list, fmt.Sprintf("%s, %s", what, adminapi.Numbered(away[id])))
	}
	return list
}

// NodeStatuses returns the status of all nodes. It queries the other nodes for their drives, unless
// ctx is already done.
func (m *Member) NodeStatuses(ctx context.Context) []adminapi.NodeStatus {
	st, view, leader := m.control.State(), m.mesh.group.Load().View(), m.control.Leader()
	list := make([]adminapi.NodeStatus, len(st.Nodes()))
	var asking sync.WaitGroup
	for i, n := range st.Nodes() {
		x := &list[i]
		*x = adminapi.NodeStatus{ID: n.ID.String(), Name: n.Name, Zone: n.Zone, Roles: []string{}, Address: n.Address, S3: n.S3, State: "unknown",
			Self: n.ID == m.mesh.self, Leader: n.ID == leader, Start: st.StartNumber(n.ID), Members: []uint16{}, Away: []uint16{}}
		if n.Name == "" {
			x.Name = controlplane.NodeName(n)
		}
		if n.Roles&cluster.RoleGateway != 0 {
			x.Roles = append(x.Roles, "gateway")
		}
		if n.Roles&cluster.RoleStorage != 0 {
			x.Roles = append(x.Roles, "storage")
		}
		if is, ok := view.Member(n.ID); ok {
			since := is.Since.UTC()
			x.State, x.Since, x.Flapping, x.Version = is.State.String(), &since, is.Flapping, is.Tags.Build
			if is.State == gossip.Alive {
				_, x.Unreachable = m.Reachable(n.ID)
			}
		}
		for _, d := range st.DrivesOf(n.ID) {
			x.Members = append(x.Members, d.Num)
			if !m.Nodes.Here(d.Num) && !st.Retired(d.Num) {
				x.Away = append(x.Away, d.Num)
			}
		}
		if x.Self || n.Roles&cluster.RoleStorage == 0 || x.State != gossip.Alive.String() || x.Unreachable != "" || ctx.Err() != nil {
			continue
		}
		asking.Go(func() {
			raw, err := m.mesh.Client(n.ID).Call(ctx, MethodDrives, nil)
			if err == nil {
				err = json.Unmarshal(raw, &x.Drives)
			}
			if err != nil {
				x.Drives = nil // An empty list indicates that the node did not respond.
			}
		})
	}
	asking.Wait()
	return list
}

// DescribeUnreadable returns a message that explains that no partition has a read quorum. The
// parameter online is the highest number of online drives in any partition.
func (m *Member) DescribeUnreadable(l *placement.Layout, online int) string {
	text := fmt.Sprintf("no partition has more than %d of %d drives online, but reads need %d; missing: %s",
		online, l.N(), l.Group(0).Quorum.R, strings.Join(m.missing(), "; "))
	if reason := isolationOf(m).reason(); reason != "" {
		text += ". " + strings.ToUpper(reason[:1]) + reason[1:]
	}
	return text
}
