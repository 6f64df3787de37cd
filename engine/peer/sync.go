package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/silence"
)

// syncTimeout is how long to wait for the gateways to apply a change.
const syncTimeout = 5 * time.Second

// syncGateways asks all other live gateways to apply the committed control plane changes, and waits
// for them. If a gateway times out, the changes remain committed, and the gateway applies them when
// it recovers. It implements controlplane.GatewaySync.
func (m *Member) syncGateways(ctx context.Context, maySkipSilent func() bool) {
	mesh := m.mesh
	if mesh.group.Load() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, n := range m.control.State().Nodes() {
		if n.ID == mesh.self || n.Roles&cluster.RoleGateway == 0 || !m.Nodes.Alive(n.ID) {
			continue
		}
		asking.Go(func() {
			err := syncGateway(ctx, mesh.Client(n.ID), maySkipSilent)
			if err != nil {
				mesh.log.Warn("failed to notify a gateway of a configuration change; the gateway might briefly use the previous configuration", "gateway", controlplane.NodeName(n), "err", err)
			}
		})
	}
	asking.Wait()
}

// syncGateway asks one gateway to apply the changes. It returns nil without a response if the
// gateway is silent and may be skipped.
func syncGateway(ctx context.Context, client *rpc.Client, maySkipSilent func() bool) error {
	call, watch := silence.StartWatch(ctx, func() bool { return maySkipSilent() && client.IsSilent() })
	_, err := client.Call(call, MethodSync, nil)
	if watch.Stop() {
		return nil
	}
	return err
}

// SyncNodes asks the other storage nodes to apply the committed control plane changes, and returns the
// names of those that have not. It omits the offline nodes that have no drives left.
func (m *Member) SyncNodes(ctx context.Context) (missed []string) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	state := m.control.State()
	lost := LostNodes(state, m.Nodes.Alive)
	nodes := state.Nodes()
	failures := make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if n.ID != m.mesh.self && n.Roles&cluster.RoleStorage != 0 && !slices.Contains(lost, n.ID) {
			asking.Go(func() { _, failures[i] = m.mesh.Client(n.ID).Call(ctx, MethodSync, nil) })
		}
	}
	asking.Wait()

	for i, n := range nodes {
		if failures[i] != nil {
			missed = append(missed, controlplane.NodeName(n))
		}
	}
	return missed
}
