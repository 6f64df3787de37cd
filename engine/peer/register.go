package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// addressProbeTimeout is how long a new node waits for the previous owner of its address to respond.
const addressProbeTimeout = 5 * time.Second

// register adds this node to the control plane, waits for the current state, and registers the
// empty directories as drives.
func (m *Member) register(ctx context.Context) error {
	err := m.retryUntilAvailable(ctx, "cannot register this node with the control plane yet; will retry", func() error {
		if err := m.control.PutNode(ctx, m.nodeRecord()); err != nil {
			return err
		}
		return m.control.Refresh(ctx)
	})
	if err != nil {
		return err
	}
	if m.cfg.Role != config.GatewayRole && m.drives.Fresh() {
		if err := checkAddress(ctx, m.mesh, m.control.State()); err != nil {
			if err := m.control.RemoveNode(ctx, m.mesh.self); err != nil {
				m.log.Debug("failed to undo this node's registration after an address conflict", "err", err)
			}
			return err
		}
	}
	return m.addNewDrives(ctx)
}

// checkAddress returns an error if a running node has the address of this new one. The address of an
// offline node is free: certificates identify a node, so no call for that node is served by this one.
// The offline node keeps its drives, and can return until the operator retires it.
func checkAddress(ctx context.Context, m *Mesh, st *cluster.State) error {
	for _, n := range st.Nodes() {
		if n.ID == m.self || n.Address != m.cfg.Advertise || len(st.DrivesOf(n.ID)) == 0 {
			continue
		}
		if responds(ctx, m, n.ID) {
			return errs.E("server", errs.Precondition, fmt.Sprintf("the address %s belongs to node %s, which is running: "+
				"give this node its own --node-address and --advertise", n.Address, controlplane.NodeName(n)))
		}
		m.log.Warn("joining as a new node at the address of an offline one; if its disks are only unmounted, stop this server and mount them. "+
			"Otherwise `ostraka doctor` names the command that retires the old node", "old", controlplane.NodeName(n))
	}
	return nil
}

// responds reports whether a node responds to a call within addressProbeTimeout.
func responds(ctx context.Context, m *Mesh, id disk.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, addressProbeTimeout)
	defer cancel()
	return m.ping(ctx, id) == nil
}
