package peer

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/node"
)

const (
	retryInterval   = time.Second     // between retries of operations that need the leader
	tagsInterval    = time.Second     // between checks for changed gossip tags
	registerTimeout = 5 * time.Second // for storing this node's record
	// driveOpenTimeout is how long a new cluster waits for its drives to open after all its nodes
	// have joined.
	driveOpenTimeout = time.Minute
)

// Host is the interface through which a Member uses the rest of the server, for the steps of
// startup and for encrypting secrets.
type Host interface {
	// OpenControl opens the control plane on the local drives. c holds the cluster-specific settings.
	OpenControl(ctx context.Context, c cluster.Config) (*controlplane.Control, error)
	// RestoreStagedBackup restores a control plane backup that an operator has placed on a drive.
	RestoreStagedBackup(ctx context.Context) error
	// RecallCluster returns the state in the newest recovery file, and its decrypted trust state, if the
	// control plane is unreadable because of a damaged database or its rebuild. Otherwise it returns nil.
	RecallCluster() (recorded *cluster.State, trust []byte, err error)
	// PassBarrier returns once an existing store has reached upgrade.Oldest.
	PassBarrier(ctx context.Context) error
	// FormStore creates the first layout and the first account of a new store.
	FormStore(ctx context.Context) error
	// ServeDrives puts the local drives into service. The control plane has a layout by then.
	ServeDrives(ctx context.Context, starts *engine.Starts) error
	// OpenMasterKeys creates or loads the master keys.
	OpenMasterKeys(ctx context.Context) error
	// CheckMasterKeys returns an error if a master key is missing on this node.
	CheckMasterKeys() error
	// EncryptTrust and DecryptTrust convert the trust state to and from its stored form.
	EncryptTrust(plain []byte) []byte
	DecryptTrust(stored []byte) ([]byte, error)
	// OnClose registers a function to run at shutdown, in reverse order of registration.
	OnClose(func(context.Context) error)
}

// Config configures a Member. All fields are required.
type Config struct {
	Settings *config.Server
	Listener net.Listener // for other nodes; the Member closes it
	// JoinVia is Decision.JoinVia, or empty.
	JoinVia  string
	Drives   *engine.Drives
	Host     Host
	Version  string // version of this build
	Capacity Capacity
	// Requests returns the number of client requests that this process is serving.
	Requests func() int
	// ReportWaiting receives the reason why startup is blocked, for readiness probes.
	ReportWaiting func(reason string)
	// Stop shuts the server down if it must no longer serve, for example because another process
	// has started as the same node.
	Stop context.CancelCauseFunc
	// RecordJoin is called before this node admits a new storage node that has connected from the given
	// address. If it fails, that node must try again.
	RecordJoin func(ctx context.Context, control *cluster.Control, node disk.ID, address string) error
	Logger     *slog.Logger
}

// Capacity limits what this process does for the others. The zero value selects defaults.
type Capacity struct {
	Budget         *budget.Budget // for the shards that they read
	Buffers        *bufpool.Pool  // for the shards that they read and write
	Calls, Streams int            // concurrent ones, per process
}

// Member is this process's membership in a cluster. It joins the cluster, keeps the node's record
// and gossip tags current, and reports the state of the other members.
type Member struct {
	Nodes *engine.Nodes // the cluster as the engine uses it
	Proxy *Proxy

	cfg     *config.Server
	log     *slog.Logger
	host    Host
	version string
	drives  *engine.Drives
	mesh    *Mesh

	control *controlplane.Control // set by Open
	starts  *engine.Starts        // set by Open

	firstLayout firstLayout
}

// NewMember returns a Member that is not connected yet. Call Open next.
func NewMember(c Config) *Member {
	self := c.Drives.Node()
	if self.IsZero() {
		self = disk.NewID()
	}
	mesh := newMesh(c.Settings, c.Listener, self, c.ReportWaiting, c.Requests, c.Logger.With("node", self.String()[:8]))
	mesh.stop, mesh.capacity = c.Stop, c.Capacity
	mesh.recordJoin = c.RecordJoin
	mesh.joinVia = c.JoinVia
	c.Host.OnClose(mesh.close)
	m := &Member{Proxy: &Proxy{mesh: mesh}, cfg: c.Settings, log: c.Logger, host: c.Host, version: c.Version, drives: c.Drives, mesh: mesh}
	m.firstLayout.member = m
	mesh.Handle(methodAdmin, m.Proxy.serveForwarded)
	m.Nodes = &engine.Nodes{
		Self: self, Drives: c.Drives, View: mesh.View, Reach: mesh.reach,
		Fleet: node.NewFleet(node.FleetConfig{Self: self, Local: c.Drives, Client: mesh.Client}),
		Note: func(ctx context.Context, to disk.ID, message []byte) ([]byte, error) {
			return mesh.Call(ctx, to, uint16(methodCheck), message)
		},
		Usage: func(ctx context.Context, to disk.ID) ([]byte, error) {
			return mesh.Call(ctx, to, uint16(methodUsage), nil)
		},
	}
	return m
}

// Cluster returns the ID of the cluster. Call it after Open.
func (m *Member) Cluster() disk.ID { return m.mesh.cluster }

// Mesh returns the transport to the other members.
func (m *Member) Mesh() *Mesh { return m.mesh }

// Trust returns the cluster's trust state. Its methods can be called once the control plane is
// open.
func (m *Member) Trust() Trust { return Trust{m} }

// Attach connects the engine's background work to the cluster. Call it once, after Open.
func (m *Member) Attach(e *engine.Engine) {
	m.mesh.Handle(methodCheck, func(_ context.Context, message []byte) ([]byte, error) { return e.Healer.CheckAnswer(message) })
	m.mesh.Handle(methodUsage, func(ctx context.Context, _ []byte) ([]byte, error) { return e.AnswerUsage(ctx) })
	m.mesh.running.Go(func() { m.watch(m.mesh.ctx, e) })
}

// run puts the drives into service, and starts the background tasks that maintain the membership.
func (m *Member) run(ctx context.Context) error {
	if err := m.host.ServeDrives(ctx, m.starts); err != nil {
		return err
	}
	m.Nodes.Locate()
	mesh := m.mesh
	mesh.running.Go(func() { m.publishTags(mesh.ctx) })
	mesh.running.Go(func() {
		if err := m.starts.Hold(mesh.ctx); err != nil {
			m.log.Error("stopping because another process has started with this node's identity", "err", err)
			m.mesh.stop(err)
		}
	})
	m.host.OnClose(func(ctx context.Context) error {
		m.starts.End(ctx)
		return nil
	})
	mesh.running.Go(func() {
		m.waitAtBarrier(mesh.ctx)
		if !mesh.isAtBarrier() {
			m.maintain(mesh.ctx)
		}
	})
	return nil
}

// nodeRecord returns the control plane record that describes this node.
func (m *Member) nodeRecord() cluster.Node {
	n := cluster.Node{ID: m.mesh.self, Name: m.cfg.Name, Zone: m.cfg.Zone, Address: m.cfg.Advertise, Gossip: m.cfg.GossipAdvertised()}
	if n.Zone == "" && m.control != nil {
		is, _ := m.control.State().Node(n.ID) // --zone need not be repeated at every start.
		n.Zone = is.Zone
	}
	if m.cfg.Role != config.NodeRole {
		n.Roles |= cluster.RoleGateway
		n.S3 = s3Address(m.cfg)
	}
	if m.cfg.Role != config.GatewayRole {
		n.Roles |= cluster.RoleStorage
	}
	return n
}

// s3Address returns a best guess at the S3 address for clients on other machines.
func s3Address(cfg *config.Server) string {
	host, port, _ := net.SplitHostPort(cfg.Address)
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(cfg.Advertise)
	}
	return net.JoinHostPort(host, port)
}

// tags returns the gossip tags that describe this process.
func (m *Member) tags() gossip.Tags {
	mesh := m.mesh
	n := m.nodeRecord()
	t := gossip.Tags{Build: m.version, Cluster: m.drives.Cluster(), Node: n.ID, Name: n.Name, Zone: n.Zone, Gateway: n.Roles&cluster.RoleGateway != 0, Storage: n.Roles&cluster.RoleStorage != 0,
		Address: n.Address, S3: s3Address(m.cfg), Drives: []uint16{}, Protocol: gossip.Versions{Oldest: rpc.OldestVersion, Newest: rpc.NewestVersion},
		Format: gossip.Versions{Oldest: 1, Newest: dataFormat}}
	for _, d := range m.drives.Open() {
		if _, ok := m.drives.Local(d.Num()); ok {
			t.Drives = append(t.Drives, d.Num())
		}
	}
	if m.control != nil && m.control.State().Layout() != nil {
		t.Layout = m.control.State().Layout().Number()
		for _, d := range m.control.State().DrivesOf(n.ID) {
			if m.drives.IsFull(d.Num) {
				t.FullDrives = append(t.FullDrives, d.Num)
			}
		}
	}
	if manager := mesh.manager.Load(); manager != nil {
		t.Trust = manager.State().Number()
	}
	return t
}

// gossipAddresses returns the gossip addresses of all nodes in st.
func gossipAddresses(st *cluster.State) (list []string) {
	for _, n := range st.Nodes() {
		list = append(list, n.Gossip)
	}
	return list
}

// watch tracks changes in gossip and the control plane until ctx is done.
func (m *Member) watch(ctx context.Context, e *engine.Engine) {
	seen, stop := m.mesh.group.Load().Watch()
	defer stop()
	var missing []string
	m.Nodes.Follow(ctx, seen, e.Healer, func() {
		m.Trust().adopt(m.control.State())
		if list := m.missing(); !slices.Equal(list, missing) {
			if missing = list; len(list) > 0 {
				m.log.Warn("some nodes or drives of the cluster are offline", "missing", strings.Join(list, "; "))
			} else {
				m.log.Info("all nodes and drives of the cluster are online")
			}
		}
	})
}

// publishTags keeps this node's gossip tags current until ctx is done. An update can take seconds.
func (m *Member) publishTags(ctx context.Context) {
	tick := time.NewTicker(tagsInterval)
	defer tick.Stop()
	var told gossip.Tags
	failing := false
	for {
		if t := m.tags(); !sameTags(t, told) {
			if err := m.mesh.group.Load().UpdateTags(t); err == nil || errs.Is(err, errs.Timeout) {
				// After a timeout, the update still spreads.
				if failing {
					m.log.Info("announced this node's addresses and roles")
				}
				told, failing = t, false
			} else if ctx.Err() == nil {
				failing = true
				m.log.Warn("failed to announce this node's addresses and roles; will retry", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func sameTags(a, b gossip.Tags) bool {
	return slices.Equal(a.Drives, b.Drives) && slices.Equal(a.FullDrives, b.FullDrives) && a.Layout == b.Layout && a.Trust == b.Trust
}

// maintain runs the periodic membership tasks until ctx is done: it updates this node's record,
// adds new drives, creates the first layout, advances key rotations, and rejoins if the node is
// isolated.
func (m *Member) maintain(ctx context.Context) {
	mesh := m.mesh
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	rotateAt := time.Now()
	rejoinAt := time.Now().Add(firstRejoinDelay)
	known, told, lost := false, false, false
	for {
		if !known {
			want := m.nodeRecord()
			if is, ok := m.control.State().Node(mesh.self); ok {
				want.Since = is.Since
				if is.ZoneSet {
					if want.Zone != is.Zone && !told {
						told = true
						m.log.Warn("--zone is ignored: an operator has set the zone of this node", "zone", is.Zone, "given", want.Zone)
					}
					want.Zone, want.ZoneSet = is.Zone, true
				}
				known = is == want
			}
			if !known {
				try, cancel := context.WithTimeout(ctx, registerTimeout)
				if err := m.control.PutNode(try, m.nodeRecord()); err != nil {
					m.log.Debug("failed to register this node with the control plane; will retry", "err", err)
				}
				cancel()
			}
		}
		if paths, err := m.drives.Unfinished(); err == nil && len(paths) > 0 && known {
			if err := m.addNewDrives(ctx); err != nil && ctx.Err() == nil {
				m.log.Error("failed to add new drives; will retry", "paths", paths, "err", err)
			} else if err == nil {
				m.log.Info("added new drives", "paths", paths)
			}
		}
		if err := m.firstLayout.layOutForExpectedNodes(ctx); err != nil && !errs.Is(err, errs.Stale) && ctx.Err() == nil {
			m.log.Warn("failed to create the first layout of the new cluster; will retry", "err", err)
		}
		if time.Now().After(rotateAt) {
			rotateAt = time.Now().Add(rotationInterval)
			if m.control.Leads() {
				m.Trust().rotate(ctx, m.control.State())
				m.removeDepartedGateways(ctx)
			}
		}
		m.logIsolation(&lost)
		if time.Now().After(rejoinAt) {
			mesh.rejoin(ctx)
			rejoinAt = time.Now().Add(rejoinInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// removeDepartedGateways removes the gateways that have announced their departure. A gateway gets a
// new ID at every start.
func (m *Member) removeDepartedGateways(ctx context.Context) {
	st, view := m.control.State(), m.mesh.group.Load().View()
	for _, n := range st.Nodes() {
		is, ok := view.Member(n.ID)
		if !ok || is.State != gossip.Left || n.Roles&cluster.RoleStorage != 0 || len(st.DrivesOf(n.ID)) > 0 {
			continue
		}
		err := m.Trust().revokeGateway(ctx, n.ID)
		if err == nil {
			err = m.control.RemoveNode(ctx, n.ID)
		}
		if err != nil {
			m.log.Debug("failed to remove a gateway that has left; will retry", "node", n.ID, "err", err)
			return
		}
		m.log.Info("removed a gateway that has left the cluster", "node", controlplane.NodeName(n))
	}
}
