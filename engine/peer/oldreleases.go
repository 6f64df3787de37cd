package peer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/node"
)

// This file is the part of the upgrade barrier (package barrier) that concerns other processes. While
// the store is below upgrade.Oldest, this process looks like a failed node to the releases that do not
// support that version. It neither votes with them nor stores their shards.

// probeTimeout limits the query of a process's protocol version.
const probeTimeout = 5 * time.Second

func isOldProtocol(newest uint32) bool { return newest < rpc.ForCluster(upgrade.Oldest) }

// isAtBarrier reports whether the local copy of the control plane is below upgrade.Oldest.
func (m *Mesh) isAtBarrier() bool {
	c := m.control.Load()
	return c != nil && c.State().BelowOldest()
}

// trustsGateways reports whether gateways have the privileges of nodes. Those of release 0.8.0 need
// them until the barrier has raised a store from cluster version 0.
func (m *Mesh) trustsGateways() bool {
	return m.isAtBarrier() && m.control.Load().State().AtVersionZero()
}

// newestProtocol returns the newest protocol version that another process supports.
func (m *Mesh) newestProtocol(ctx context.Context, id disk.ID) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := m.Dial(ctx, id, RPCProtocol)
	if err != nil {
		return 0, err
	}
	defer conn.Close()

	deadline, _ := ctx.Deadline()
	return rpc.NewestOf(conn, rpc.Identity{Cluster: m.cluster, Node: m.self}, deadline)
}

// checkRaftPeer returns an error if a Raft connection to a process is not allowed. Such a connection
// has no version handshake, so the votes of old nodes could otherwise raise the cluster version.
func (m *Mesh) checkRaftPeer(ctx context.Context, id disk.ID) error {
	if !m.isAtBarrier() {
		return nil
	}
	newest, err := m.newestProtocol(ctx, id)
	if err == nil && isOldProtocol(newest) {
		return errs.E("peer.checkRaftPeer", errs.Unavailable, "node "+id.String()+" runs a release before "+upgrade.OldestRelease)
	}
	return err
}

// afterBarrier wraps a lookup of the local drives, so that it finds none at the barrier. A drive
// writes only in the formats of upgrade.Oldest and later.
func (m *Mesh) afterBarrier(drives func(uint16) (node.Drive, bool)) func(uint16) (node.Drive, bool) {
	return func(num uint16) (node.Drive, bool) {
		if m.isAtBarrier() {
			return nil, false
		}
		return drives(num)
	}
}

// OldProcesses names the running nodes and gateways whose release does not support upgrade.Oldest, or
// might not. It queries every member, and relies on gossip for those that do not respond.
func (m *Member) OldProcesses(ctx context.Context) []string {
	group := m.mesh.group.Load()
	if group == nil { // The drives are about to become the first node of a cluster.
		return nil
	}
	view := group.View()
	members := knownMembers(m.control.State(), view)
	delete(members, m.mesh.self)

	var queries sync.WaitGroup
	descriptions := make([]string, len(members))
	for i, n := range slices.Collect(maps.Values(members)) {
		queries.Go(func() {
			newest, err := m.mesh.newestProtocol(ctx, n.ID)
			gossiped, _ := view.Member(n.ID)
			descriptions[i] = describeIfOld(n, gossiped, newest, err)
		})
	}
	queries.Wait()

	slices.Sort(descriptions)
	return slices.DeleteFunc(descriptions, func(text string) bool { return text == "" })
}

// knownMembers returns the members of the control plane, and the live ones that are still joining.
func knownMembers(st *cluster.State, view *gossip.View) map[disk.ID]cluster.Node {
	members := map[disk.ID]cluster.Node{}
	for _, is := range view.Members {
		if is.State != gossip.Alive {
			continue
		}
		n := cluster.Node{ID: is.Tags.Node, Name: is.Tags.Name, Address: is.Tags.Address}
		if is.Tags.Storage {
			n.Roles = cluster.RoleStorage
		}
		members[n.ID] = n
	}
	for _, n := range st.Nodes() {
		if _, isAlive := members[n.ID]; !isAlive {
			members[n.ID] = n
		}
	}
	return members
}

// describeIfOld describes a member for OldProcesses, or returns "" if it is stopped or new enough.
// newest and err are the results of its query. gossiped is zero if gossip has not seen the member.
func describeIfOld(n cluster.Node, gossiped gossip.Member, newest uint32, err error) string {
	role := "gateway"
	if n.Roles&cluster.RoleStorage != 0 {
		role = "node"
	}
	description := fmt.Sprintf("%s %s at %s", role, controlplane.NodeName(n), n.Address)

	switch {
	case err == nil && isOldProtocol(newest):
		return description
	case err == nil:
		return ""
	case gossiped.State == gossip.Alive && isOldProtocol(gossiped.Tags.Protocol.Newest):
		return description
	case gossiped.State != gossip.Alive && rejectedOurCertificate(err):
		return description + ", whose release is unknown because it rejects this node's certificate"
	}
	return ""
}

// waitAtBarrier keeps looking for the other nodes, because their addresses may have changed. It returns
// when the store has reached upgrade.Oldest, or ctx is done.
func (m *Member) waitAtBarrier(ctx context.Context) {
	rejoinAt := time.Now().Add(firstRejoinDelay)
	isolated := false
	for m.mesh.isAtBarrier() && retry.Sleep(ctx, retryInterval) {
		m.Nodes.Locate()
		m.logIsolation(&isolated)
		if time.Now().After(rejoinAt) {
			m.mesh.rejoin(ctx)
			rejoinAt = time.Now().Add(rejoinInterval)
		}
	}
}
