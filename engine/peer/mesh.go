package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/node"
)

// These ALPN protocols identify the purpose of a connection between nodes. Package trust defines a
// third one, for joining.
const (
	RPCProtocol  = "ostraka-rpc/1"
	RaftProtocol = "ostraka-raft/1"
)

const (
	// time allowed for an incoming Raft connection to name its voter
	raftHandshakeTimeout = 5 * time.Second
	// firstRejoinDelay is how long an isolated node waits before it first retries the --join
	// addresses.
	firstRejoinDelay = 5 * time.Second
	rejoinInterval   = 15 * time.Second // between further retries
	rotationInterval = 30 * time.Second // between checks for due rotations
	leaveTimeout     = 3 * time.Second  // for each step of leaving at shutdown
)

// Mesh is this process's transport to the rest of the cluster: the node listener, the certificates,
// gossip and the RPC clients. It implements cluster.Network. Its parts are initialized in stages.
// Until the trust state is available, every call to another node fails with errs.Unavailable.
type Mesh struct {
	cfg     *config.Server
	log     *slog.Logger
	ln      net.Listener
	self    disk.ID
	cluster disk.ID
	mux     *rpc.Mux

	manager  atomic.Pointer[trust.Manager]
	group    atomic.Pointer[gossip.Group]
	control  atomic.Pointer[cluster.Control]
	peers    atomic.Pointer[rpc.Peers]
	hub      atomic.Pointer[live.Hub]
	server   *rpc.Server
	capacity Capacity
	// claim, if set, is called during start, once this process can reach other nodes but before it
	// is announced through gossip.
	claim func() error
	// joinVia is Config.JoinVia.
	joinVia string
	// recordJoin is Config.RecordJoin.
	recordJoin func(ctx context.Context, control *cluster.Control, node disk.ID, address string) error

	handlers map[rpc.Method]*atomic.Pointer[Handler] // the map is read-only after newMesh

	requests      func() int          // returns this process's client requests in flight
	reportWaiting func(reason string) // reports why startup is blocked
	load          node.Load           // load caused by other processes' requests

	reach     *node.Reach             // tracks which nodes respond to RPCs
	lastReply atomic.Int64            // time of the last response from another node, in Unix seconds
	stop      context.CancelCauseFunc // see Config.Stop
	logged    sync.Map                // peers whose rejected calls have already been logged
	rejected  atomic.Bool             // true if other nodes rejected this node's certificate; see rejection.go
	// text of the last rejection from the --join addresses; only the maintain goroutine uses it
	lastDenial string
	started    time.Time
	logGuard   logGuard

	ctx     context.Context // context of the background goroutines; canceled by close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

var _ cluster.Network = (*Mesh)(nil)

// newMesh returns a mesh that is not connected to any node yet. It takes ownership of the listener.
// requests returns the number of client requests that this process is serving.
func newMesh(cfg *config.Server, ln net.Listener, self disk.ID, waits func(reason string), requests func() int, log *slog.Logger) *Mesh {
	m := &Mesh{cfg: cfg, log: log, ln: ln, self: self, reportWaiting: waits, requests: requests, mux: rpc.NewMux(), started: time.Now()}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.reach = node.NewReach(m.ping)
	m.registerMethods()
	return m
}

// close shuts the mesh down. It announces the departure, so that other nodes do not consider this
// process failed.
func (m *Mesh) close(ctx context.Context) error {
	var err error
	if g := m.group.Load(); g != nil {
		leave, cancel := context.WithTimeout(ctx, leaveTimeout)
		if failed := g.Leave(leave); failed != nil {
			m.log.Debug("failed to announce that this process is leaving", "err", failed)
		}
		cancel()
		err = g.Close()
	}
	if m.server != nil {
		stop, cancel := context.WithTimeout(ctx, leaveTimeout)
		err = errors.Join(err, m.server.Close(stop))
		cancel()
	}
	if p := m.peers.Load(); p != nil {
		p.Close()
	}
	m.cancel()
	m.ln.Close() // Serve may have closed it
	m.running.Wait()
	m.reach.Wait()
	return err
}

// localLoad returns the number of requests that this node is working on, for its own clients and
// for other processes.
func (m *Mesh) localLoad() int { return m.requests() + m.load.Now(time.Now()) }

// Load returns the highest load among this node and the nodes whose drives it uses.
func (m *Mesh) Load() int {
	n := m.localLoad()
	if p := m.peers.Load(); p != nil {
		n = max(n, p.Load())
	}
	return n
}

// minProtocol returns the lowest protocol version that peers may use. A finalized cluster rejects
// older versions.
func (m *Mesh) minProtocol() uint32 {
	if c := m.control.Load(); c != nil {
		return rpc.ForCluster(c.State().Version)
	}
	return 0
}

// Self implements cluster.Network.
func (m *Mesh) Self() disk.ID { return m.self }

// DialRaft implements cluster.Network. The connection starts with the voter's name, preceded by its
// length.
func (m *Mesh) DialRaft(ctx context.Context, id disk.ID, voter string) (net.Conn, error) {
	if len(voter) > 255 {
		return nil, errs.E("server.DialRaft", errs.Invalid, "the name of a voter is too long")
	}
	if err := m.checkRaftPeer(ctx, id); err != nil {
		return nil, err
	}
	conn, err := m.Dial(ctx, id, RaftProtocol)
	if err == nil {
		conn, err = m.logGuard.wrap(conn)
	}
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(append([]byte{byte(len(voter))}, voter...)); err != nil {
		conn.Close() // The write error is the one to report.
		return nil, errs.As("server.DialRaft", errs.Unavailable, err)
	}
	return conn, nil
}

// Call implements cluster.Network.
func (m *Mesh) Call(ctx context.Context, id disk.ID, method uint16, payload []byte) ([]byte, error) {
	p := m.peers.Load()
	if p == nil {
		return nil, errs.E("server.Call", errs.Unavailable, "this node has not joined yet")
	}
	b, err := p.Client(id).Call(ctx, rpc.Method(method), payload)
	if err == nil {
		m.lastReply.Store(time.Now().Unix())
	}
	m.checkRejection(err)
	return b, err
}

// reachable returns the other nodes that gossip considers alive. It works before the process has a
// control plane state.
func (m *Mesh) reachable() []disk.ID {
	g := m.group.Load()
	if g == nil {
		return nil
	}
	return engine.Others(g.View())
}

// View returns gossip's view of the nodes. Call it only after gossip has started.
func (m *Mesh) View() *gossip.View { return m.group.Load().View() }

// Client returns the RPC client for another node.
func (m *Mesh) Client(id [16]byte) *rpc.Client { return m.peers.Load().Client(id) }

// join requests admission to the cluster of --join. It retries until the cluster accepts or rejects
// the request, or ctx is done.
func (m *Mesh) join(ctx context.Context) (*trust.Grant, error) {
	secret, err := readSecret(m.cfg)
	if err != nil {
		return nil, err
	}
	if secret.IsZero() {
		return nil, errs.E("server", errs.Invalid, "the --cluster-secret-file does not exist: copy it from the node that created the cluster")
	}
	for last := ""; ; {
		g, err := m.requestJoin(ctx, secret)
		if err == nil {
			if last != "" {
				m.log.Info("the cluster has accepted the join request")
			}
			return g, nil
		}
		if k := errs.KindOf(err); k == errs.Denied || k == errs.Invalid || ctx.Err() != nil {
			return nil, errs.Wrap("server", err)
		}
		if text := errs.Public(err); text != last {
			m.log.Warn("cannot join the cluster yet; will retry", "addresses", m.cfg.Join, "err", err)
			m.reportWaiting(fmt.Sprintf("cannot join the cluster through %s yet: %s", strings.Join(m.cfg.Join, ", "), text))
			last = text
		}
		if !retry.Sleep(ctx, time.Second) {
			return nil, errs.Wrap("server", ctx.Err())
		}
	}
}

// requestJoin requests admission from the --join addresses, trying each once. It skips this
// process's own address: a process cannot admit itself.
func (m *Mesh) requestJoin(ctx context.Context, secret trust.Secret) (*trust.Grant, error) {
	addresses := slices.DeleteFunc(slices.Clone(m.cfg.Join), m.cfg.IsOwnAddress)
	if i := slices.Index(addresses, m.joinVia); i > 0 {
		addresses[0], addresses[i] = addresses[i], addresses[0]
	}
	return trust.Join(ctx, trust.Request{Addresses: addresses, Secret: secret, Node: m.self, Full: m.cfg.Role != config.GatewayRole,
		Dial: m.cfg.Network().DialContext, Now: m.now})
}

// reenter obtains a new certificate with the cluster secret, for a gateway whose certificate has
// expired.
func (m *Mesh) reenter(ctx context.Context) (*tls.Certificate, error) {
	secret, err := readSecret(m.cfg)
	if err != nil {
		return nil, err
	}
	g, err := m.requestJoin(ctx, secret)
	if err != nil {
		return nil, err
	}
	if err := m.manager.Load().Adopt(g.State); err != nil && !errs.Is(err, errs.Stale) {
		return nil, err
	}
	return g.Certificate, nil
}

// now returns the time that is used to validate certificates.
func (m *Mesh) now() time.Time {
	if m.cfg.TestClock == "" {
		return time.Now()
	}
	raw, err := os.ReadFile(m.cfg.TestClock)
	ahead, failed := time.ParseDuration(strings.TrimSpace(string(raw)))
	if err = errors.Join(err, failed); err != nil {
		m.log.Error("failed to read the test clock", "err", err)
	}
	return time.Now().Add(ahead)
}

// start begins serving other nodes and starts gossip, which makes this process a member of the
// cluster. cert is the certificate from a join grant, or nil. seeds are the gossip addresses of
// other nodes.
func (m *Mesh) start(state *trust.State, cert *tls.Certificate, seeds []string, own gossip.Tags, drives func(uint16) (node.Drive, bool)) error {
	m.cluster = state.Cluster()
	m.logGuard.trustsGateways = m.trustsGateways
	if c := m.control.Load(); c != nil && !c.State().AtVersionZero() {
		// The store was raised before this start, so mark gatewayLogGrace as having ended long ago.
		m.logGuard.closed.Store(1)
	}
	manager, err := trust.NewManager(trust.Config{Node: m.self, State: state, Certificate: cert, Renew: m.renew, Enter: m.reenter, Admit: m.admit,
		AcceptExpiredAuthority: m.cfg.AcceptExpiredAuthority, Dial: m.cfg.Network().DialContext, Now: m.now, Logger: m.log})
	if err != nil {
		return err
	}
	id := rpc.Identity{Cluster: m.cluster, Node: m.self, Floor: m.minProtocol, Start: m.startToken}
	node.Serve(m.mux, m.afterBarrier(drives), node.ServeOptions{Load: &m.load, Budget: m.capacity.Budget, Pool: m.capacity.Buffers})
	revs := revisions{&m.control, m.cfg.Role == config.GatewayRole}
	m.peers.Store(rpc.NewPeers(func(ctx context.Context, to [16]byte) (net.Conn, error) { return m.Dial(ctx, to, RPCProtocol) },
		rpc.ClientConfig{Self: id, Allow: m.rejectSuperseded, Observe: revs.observe, Logger: m.log}))
	m.server = rpc.NewServer(rpc.ServerConfig{Mux: m.mux, Self: id, Load: m.localLoad, Revision: revs.own, Allow: m.authorize, Logger: m.log,
		MaxCalls: m.capacity.Calls, MaxStreams: m.capacity.Streams, Pool: m.capacity.Buffers, Peers: m.peers.Load()})
	m.manager.Store(manager)
	m.running.Go(func() { manager.Run(m.ctx) })
	m.running.Go(func() {
		err := manager.Serve(m.ctx, m.ln, map[string]trust.Handler{
			RPCProtocol: func(ctx context.Context, conn *tls.Conn, peer [16]byte) {
				if err := m.server.ServeConn(ctx, conn, peer); err != nil {
					m.log.Debug("failed to serve a connection from another node", "node", disk.ID(peer), "err", err)
				}
			},
			RaftProtocol:       m.serveRaft,
			trust.JoinProtocol: manager.ServeJoin,
		})
		if err != nil {
			m.log.Error("the listener that accepts connections from other nodes has failed", "err", err)
		}
	})
	if m.claim != nil {
		if err := m.claim(); err != nil {
			return err
		}
	}
	transport, _ := m.cfg.Network().(gossip.Transport)
	g, err := gossip.Start(gossip.Config{Tags: own, Bind: m.cfg.GossipAddress, Advertise: m.cfg.GossipAdvertised(),
		Transport: transport, Keys: state.GossipKeys(), Logger: m.log})
	if err != nil {
		return err
	}
	m.group.Store(g)
	g.Join(slices.DeleteFunc(seeds, func(a string) bool { return a == "" || a == m.cfg.GossipAdvertised() }))
	return nil
}

// serveRaft passes a connection to the voter named in its header, and waits until the connection is
// closed.
func (m *Mesh) serveRaft(ctx context.Context, conn *tls.Conn, peer [16]byte) {
	defer conn.Close()
	if trust.RoleOf(ctx) != trust.Node {
		return // The Raft log contains all secrets.
	}
	var head [256]byte
	if conn.SetReadDeadline(time.Now().Add(raftHandshakeTimeout)) != nil {
		return
	}
	if _, err := io.ReadFull(conn, head[:1]); err != nil {
		return
	}
	n := int(head[0])
	if _, err := io.ReadFull(conn, head[:n]); err != nil || conn.SetReadDeadline(time.Time{}) != nil {
		return
	}
	c := m.control.Load()
	if c == nil || m.checkRaftPeer(ctx, peer) != nil {
		return
	}
	held := &closeNotifyConn{Conn: conn, closed: make(chan struct{})}
	c.ServeRaft(string(head[:n]), held)
	select {
	case <-held.closed:
	case <-ctx.Done():
	}
}

// closeNotifyConn is a net.Conn that signals when it is closed.
type closeNotifyConn struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

func (c *closeNotifyConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// hasDrives reports whether the control plane lists a node as having drives or the storage role.
func (m *Mesh) hasDrives(id disk.ID) bool {
	st := m.control.Load().State()
	n, _ := st.Node(id)
	return n.Roles&cluster.RoleStorage != 0 || len(st.DrivesOf(id)) > 0
}

// admit decides whether an applicant may join, and returns the gossip addresses of the members.
func (m *Mesh) admit(ctx context.Context, a trust.Applicant) ([]string, error) {
	g := m.group.Load()
	if g == nil {
		return nil, errs.E("server.Admit", errs.Unavailable, "the node is starting")
	}
	if c := m.control.Load(); !a.Full && (c == nil || !c.State().Initialized()) {
		return nil, errs.E("server.Admit", errs.Unavailable, "the node is starting")
	}
	if !a.Full && (a.Node == m.self || m.hasDrives(a.Node)) {
		// Otherwise the gateway would receive the traffic that is meant for that storage node.
		return nil, errs.E("server.Admit", errs.Denied, "a gateway cannot join with the ID of a storage node")
	}
	if a.Version < trust.JoinFor(upgrade.Oldest) {
		return nil, errs.E("server.Admit", errs.Denied, "a release before "+upgrade.OldestRelease+" cannot join this cluster: upgrade the joining process")
	}
	if c := m.control.Load(); c != nil && a.Version < trust.JoinFor(c.State().Version) {
		return nil, errs.E("server.Admit", errs.Denied, "the cluster is finalized at a newer version of Ostraka: upgrade the joining process")
	}
	if c := m.control.Load(); c != nil && a.Full && c.State().Initialized() && !m.hasDrives(a.Node) {
		ctx, cancel := context.WithTimeout(ctx, syncTimeout)
		defer cancel()
		if err := m.recordJoin(ctx, c, a.Node, a.Remote.String()); err != nil {
			return nil, errs.As("server.Admit", errs.Unavailable, err)
		}
	}
	list := []string{m.cfg.GossipAdvertised()}
	for _, is := range g.View().Members {
		if is.State == gossip.Alive && !is.Self && is.Tags.Node != a.Node {
			list = append(list, is.Address)
		}
	}
	return list, nil
}

// renew asks a storage node to sign a certificate request.
func (m *Mesh) renew(ctx context.Context, csr []byte) ([]byte, error) {
	failed := errs.E("server.Renew", errs.Unavailable, "no node that can issue certificates is online")
	for _, is := range m.group.Load().View().Members {
		if is.Self || is.State != gossip.Alive || !is.Tags.Storage {
			continue
		}
		der, err := m.Client(is.Tags.Node).Call(ctx, methodRenew, csr)
		if err == nil {
			return der, nil
		}
		failed = err
	}
	return nil, failed
}

// rejoin retries the --join addresses if this node cannot find any other. The others may have
// changed their addresses or rotated their keys while it was offline.
func (m *Mesh) rejoin(ctx context.Context) {
	if len(m.cfg.Join) == 0 || len(m.reachable()) > 0 {
		return
	}
	secret, err := readSecret(m.cfg)
	if err != nil || secret.IsZero() {
		return
	}
	g, err := m.requestJoin(ctx, secret)
	switch text := errs.Public(err); {
	case errs.Is(err, errs.Denied) && text != m.lastDenial:
		m.lastDenial = text
		m.log.Warn("the cluster rejected this node: either the node was removed, or its cluster secret is wrong. "+
			"A removed node must join as a new node, with new directories; keep the old files until the cluster is healthy", "err", err)
		return
	case err != nil:
		m.log.Debug("none of the --join addresses responded", "err", err)
		return
	}
	if err := m.manager.Load().Adopt(g.State); err != nil && !errs.Is(err, errs.Stale) {
		m.log.Error("the --join addresses belong to a different cluster", "err", err)
		return
	}
	if m.lastDenial != "" {
		m.lastDenial = ""
		m.log.Info("the cluster accepts this node again")
	}
	if err := m.group.Load().UpdateKeys(m.manager.Load().State().GossipKeys()); err != nil {
		m.log.Warn("failed to update the gossip keys", "err", err)
	}
	m.group.Load().Join(g.Addresses)
}
