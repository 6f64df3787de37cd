package peer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// The contents of the drives determine how a process enters its cluster:
//
//   - If their copy of the control plane has the cluster's trust state, the node restarts. The
//     certificates and addresses come from that copy, so no other node needs to be running.
//   - If that copy is damaged, or the only drive is being rebuilt in place, the certificates and addresses
//     come from a recovery file. The node then gets the control plane from the other nodes.
//   - If they are empty, or the process is a gateway, and --join is set, the process joins. It
//     exchanges the secret for a certificate, finds the other nodes through gossip, and gets the
//     control plane from them. Its directories then receive drive numbers and identities
//     (node.Recruit).
//   - If they hold a standalone store, or are empty and --join is not set, the process is the first
//     node. It creates the store as usual, and converts it into a cluster of one node.
//
// If all nodes share one --join list, Agree first chooses between the last two cases.
//
// Each step is idempotent, and is repeated at the next start after a crash.

// Open connects the process to its cluster: it restarts, joins or bootstraps, depending on the
// contents of the drives. When Open returns without error, the control plane has a layout and the
// drives are in service.
func (m *Member) Open(ctx context.Context) error {
	if m.drives.Fresh() {
		return m.joinCluster(ctx)
	}
	if err := m.openControl(ctx); err != nil {
		return err
	}
	if err := m.host.RestoreStagedBackup(ctx); err != nil {
		return err
	}
	st := m.control.State()
	var err error
	switch stored, _ := st.Trust(); {
	case stored != nil:
		err = m.restart(ctx, st, stored)
	case !st.Initialized() && !m.drives.Forming():
		err = m.rejoinCluster(ctx)
	case len(m.cfg.Join) > 0 && !m.hasAllPromises(st):
		return errs.E("server", errs.Invalid,
			"these drives belong to a standalone server and cannot join a cluster; remove --join to serve their data, or join with other directories")
	default:
		err = m.bootstrap(ctx)
	}
	if err != nil {
		return err
	}
	return m.run(ctx)
}

// hasAllPromises reports whether this node may create the cluster of a shared --join list. Drives without
// a node ID have just passed Agree, and the others did so before an interrupted bootstrap.
func (m *Member) hasAllPromises(st *cluster.State) bool {
	isOtherNode := func(n cluster.Node) bool { return n.ID != m.mesh.self }
	return m.cfg.SharesJoinList() && !slices.ContainsFunc(st.Nodes(), isOtherNode)
}

// restart resumes the membership of a node whose drives contain the cluster's trust state.
func (m *Member) restart(ctx context.Context, st *cluster.State, storedTrust []byte) error {
	missingKeys := m.host.CheckMasterKeys()
	t, err := m.Trust().decode(storedTrust)
	if err != nil {
		return cmp.Or(missingKeys, err)
	}
	mesh := m.mesh
	m.log.Info("restarting as a member of the cluster", "node", mesh.self, "cluster", disk.ID(t.Cluster()))
	mesh.claim = func() error {
		return m.starts.Claim(ctx, func(f func(context.Context)) { mesh.running.Go(func() { f(mesh.ctx) }) })
	}
	if err := mesh.start(t, nil, gossipAddresses(st), m.tags(), m.drives.Shards); err != nil {
		return err
	}
	if err := m.drives.SetNode(mesh.self); err != nil {
		return err
	}
	machine.MarkExistingCluster(m.cfg, disk.ID(t.Cluster()), m.log)
	return nil
}

// openControl opens this process's copies of the control plane, and connects them to the mesh.
func (m *Member) openControl(ctx context.Context) error {
	mesh := m.mesh
	control, err := m.host.OpenControl(ctx, cluster.Config{
		Network: mesh, Peers: mesh.reachable, Gateway: m.cfg.Role == config.GatewayRole, PublicTrust: m.Trust().public,
		Claims: true, Ceiling: m.drives.Ceiling, BeforeFirstBucket: m.firstLayout.layOutForFirstBucket,
		Forgets: func(ctx context.Context, id disk.ID) error {
			if mesh.control.Load() == nil {
				return errs.E("peer.revokeGateway", errs.Unavailable, "this process is starting")
			}
			return m.Trust().revokeGateway(ctx, id)
		},
	})
	if err != nil {
		return err
	}
	m.control = control
	control.SetGatewaySync(m.syncGateways)
	mesh.Handle(MethodSync, func(ctx context.Context, _ []byte) ([]byte, error) { return nil, control.Refresh(ctx) })
	m.Nodes.Control = control.Cluster()
	m.starts = &engine.Starts{Control: control.Cluster(), Drives: m.drives, Self: mesh.self, Logger: m.log, Nodes: m.Nodes}
	mesh.control.Store(control.Cluster())
	return nil
}

// joinCluster joins the cluster of --join, with empty directories or as a gateway.
func (m *Member) joinCluster(ctx context.Context) error {
	grant, err := m.mesh.join(ctx)
	if err != nil {
		return err
	}
	if err := m.acceptGrant(grant); err != nil {
		return err
	}
	if err := m.openControl(ctx); err != nil {
		return err
	}
	if err := m.register(ctx); err != nil {
		return err
	}
	return m.run(ctx)
}

// rejoinCluster joins the cluster again on a node that has no copy of the control plane, because a join
// was interrupted, or the copies are damaged or lost.
func (m *Member) rejoinCluster(ctx context.Context) error {
	recorded, rawTrust, err := m.host.RecallCluster()
	if err != nil {
		m.log.Warn("cannot find the other nodes through the recovery file", "err", err)
	}
	isOtherStorageNode := func(n cluster.Node) bool { return n.ID != m.mesh.self && n.Roles&cluster.RoleStorage != 0 }
	if recorded != nil && slices.ContainsFunc(recorded.Nodes(), isOtherStorageNode) {
		return m.restartWithoutCopy(ctx, recorded, rawTrust)
	}

	if len(m.cfg.Join) == 0 {
		return errs.E("server", errs.Corrupt, "no online drive has a readable copy of the control plane; "+
			"rejoin the cluster with --join and the address of another node, or bring more of this node's drives online. "+
			"If no node has a copy, run `ostraka admin restore --drive`. "+
			"If a metadata database is damaged, run `ostraka doctor` with the drives of all nodes first")
	}
	m.log.Warn("no online drive has a readable copy of the control plane; fetching it from the nodes in --join. " +
		"If no node has a copy, run `ostraka admin restore --drive`")
	grant, err := m.mesh.join(ctx)
	if err != nil {
		return err
	}
	if err := m.acceptGrant(grant); err != nil {
		return err
	}
	return m.register(ctx)
}

// restartWithoutCopy finds the other nodes with the state in a recovery file, and waits for their control
// plane. That state itself is never used as the control plane, because it omits users and policies.
func (m *Member) restartWithoutCopy(ctx context.Context, recorded *cluster.State, rawTrust []byte) error {
	t, err := trust.Decode(rawTrust)
	if err != nil {
		return err
	}
	m.log.Warn("this node has no readable copy of the control plane; fetching it from the other nodes", "node", m.mesh.self)
	if err := m.mesh.start(t, nil, gossipAddresses(recorded), m.tags(), m.drives.Shards); err != nil {
		return err
	}

	const waiting = "this node has a damaged metadata database, and waits for the control plane of the other nodes " +
		"(if theirs are damaged too, stop all nodes, and run `ostraka doctor` with their drives)"
	rejoinAt := time.Now().Add(firstRejoinDelay)
	err = m.retryUntilAvailable(ctx, waiting, func() error {
		if time.Now().After(rejoinAt) { // The addresses or keys in the file may be outdated.
			m.mesh.rejoin(ctx)
			rejoinAt = time.Now().Add(rejoinInterval)
		}
		if !m.control.State().Initialized() {
			return errs.E("server", errs.Unavailable, "no node has sent the control plane yet")
		}
		return nil
	})
	if err != nil {
		return err
	}
	return m.host.CheckMasterKeys()
}

// acceptGrant starts the mesh with the credentials from a successful join request.
func (m *Member) acceptGrant(grant *trust.Grant) error {
	if err := m.drives.Enter(grant.State.Cluster(), m.mesh.self); err != nil {
		return err
	}
	return m.mesh.start(grant.State, grant.Certificate, grant.Addresses, m.tags(), m.drives.Shards)
}

// addNewDrives registers and formats the directories that are waiting to become drives of this
// node.
func (m *Member) addNewDrives(ctx context.Context) error {
	paths, err := m.drives.Unfinished()
	if err != nil || len(paths) == 0 {
		return err
	}
	m.drives.Tell(m.control.Cluster()) // The control plane must learn of each drive that is opened.
	return m.retryUntilAvailable(ctx, "cannot register the new drives with the control plane yet; will retry", func() error {
		return m.drives.Add(ctx, m.control.Cluster(), paths)
	})
}

// bootstrap makes this process the first node of a cluster.
func (m *Member) bootstrap(ctx context.Context) error {
	mesh := m.mesh
	if m.cfg.Role == config.GatewayRole {
		return errs.E("server", errs.Invalid, "a gateway cannot create a cluster")
	}
	if err := m.starts.Try(ctx); err != nil && !errs.Is(err, errs.Unavailable) {
		// Only a bootstrap that resumes after an interruption needs a start number, so an
		// unavailable control plane is not an error here.
		return err
	}
	if m.cfg.SecretFile == "" {
		return errs.E("server", errs.Invalid, "to create a cluster, set --cluster-secret-file (a missing file is created with a new secret); to join a cluster, also set --join")
	}
	secret, err := readSecret(m.cfg)
	if err == nil && secret.IsZero() {
		secret, err = makeSecret(m.cfg, m.drives.Cluster(), m.log)
	}
	if err != nil {
		return err
	}
	if err := m.host.PassBarrier(ctx); err != nil { // The steps below write in the current formats.
		return err
	}
	if err := machine.MarkCluster(m.cfg, m.drives.Cluster(), secret.Cluster(), m.log); err != nil {
		return err
	}
	if !m.control.State().Initialized() {
		if err := m.host.FormStore(ctx); err != nil {
			return err
		}
	}
	if m.drives.Forming() {
		if err := m.drives.MarkFormed(ctx); err != nil {
			return err
		}
	}
	if err := m.drives.SetNode(mesh.self); err != nil {
		return err
	}
	t, err := trust.New(m.drives.Cluster(), secret, time.Now())
	if err != nil {
		return err
	}
	if err := controlplane.Persist(ctx, func() error { return m.control.BecomeCluster(ctx, m.nodeRecord()) }); err != nil {
		return err
	}
	if err := controlplane.Persist(ctx, func() error { return m.firstLayout.postpone(ctx) }); err != nil {
		return err
	}
	if err := m.host.OpenMasterKeys(ctx); err != nil {
		// The master keys are needed to encrypt the trust state below.
		return err
	}
	// The commit point: from here on the cluster can be joined.
	sealed := m.host.EncryptTrust(t.AppendTo(nil))
	if err := controlplane.Persist(ctx, func() error { return m.control.PutTrust(ctx, sealed, 0) }); err != nil {
		return err
	}
	m.log.Info("created the cluster; start other nodes with --join", "join", m.cfg.Advertise, "cluster", m.drives.Cluster())
	return mesh.start(t, nil, nil, m.tags(), m.drives.Shards)
}
