package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
)

// These are the sizes and intervals of a simulated cluster. They match production, except where the
// production value would only make a run more expensive.
const (
	clusterOrphanEvery = 4 * time.Minute
	clusterOrphanAge   = 3 * time.Minute
	// time after which an unresponsive node is considered failed
	suspectAfter   = 5 * time.Second
	controlMethods = 64
	// RPC for messages about the full integrity check
	checkMethod = rpc.Method(1000 + controlMethods)
	usageMethod = checkMethod + 1 // RPC for bucket usage
)

// machine is one host of a cluster, with its drives, its clock and its process, if one is running.
type machine struct {
	w      *world
	num    int
	name   string
	zone   string
	fs     *simFS
	drives []*simDrive // empty for a gateway
	links  *links
	skew   atomic.Int64 // clock offset in nanoseconds
	old    atomic.Bool  // true while its drives are rolled back to an earlier state
	// earliest, if set, is the earliest valid time. Only then do the nodes compare the machines'
	// clocks.
	earliest time.Time

	cur  *server // guarded by world.mu; nil while no process runs
	dead bool    // guarded by world.mu; the machine has failed permanently
	// booting is true while the process is being started. It is guarded by world.mu.
	booting bool
	// guarded by world.mu; the node was force-removed, but starts with all of its drives anyway
	back bool
	// guarded by wires.mu; the machine is powered off, so dials hang instead of being refused
	dark bool
	// guarded by wires.mu; node ID of the latest process (a gateway gets a new ID at each start)
	id disk.ID
}

func (m *machine) now() time.Time { return time.Now().Add(time.Duration(m.skew.Load())) }

// member holds the cluster-specific state of a process.
type member struct {
	s       *server
	m       *machine
	n       *wires
	id      disk.ID
	peers   *rpc.Peers
	rpc     *rpc.Server
	nodes   *engine.Nodes
	starts  *engine.Starts
	control atomic.Pointer[cluster.Control]
	// serving tracks the connection handlers. They are added under wires.mu while the process is on
	// the network.
	serving sync.WaitGroup

	// mu guards the fields below, which simulate this process's gossip view of the other nodes.
	mu   sync.Mutex
	seen map[disk.ID]sighting
	told *gossip.View // cached view, built from seen
	at   time.Time    // when told was built
}

// sighting is the latest gossip information about another node.
type sighting struct {
	last   time.Time
	drives []uint16 // the drives that the node reports as open
	full   []uint16 // the drives that it reports as out of service because their disks are full
}

// start starts the machine's process with the existing contents of its drives.
func (m *machine) start(ctx context.Context, founder bool) (_ *server, err error) {
	w := m.w
	s := &server{w: w, links: m.links, clock: m.now}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, s.stop())
		}
	}()
	if paths := m.paths(); len(paths) == 0 {
		s.set = engine.NoDrives()
	} else {
		s.set, err = engine.OpenDrives(ctx, paths, node.Options{
			FS: m.fs, WatchEvery: 10 * time.Second, Now: m.now, Logger: w.log, Join: !founder,
			Disk: disk.Options{MemTableSize: 512 << 10, SweepEvery: 20 * time.Second, PageCache: pageCache},
		})
		if err != nil {
			s.set = nil
			return nil, err
		}
	}
	s.enlist(m)
	if err := s.openNode(ctx, founder); err != nil {
		return nil, err
	}
	if !m.earliest.IsZero() {
		s.raft.ReadClocks(ctx)
	}
	now := func() engine.Members { return s.raft.State() }
	s.set.Serve(now, s.raft.DriveLost, s.member.starts, w.log)
	s.member.nodes.Locate()
	s.assemble(s.member.nodes, now, s.raft.DriveLost, upkeep.Config{OrphanEvery: clusterOrphanEvery, OrphanAge: clusterOrphanAge})
	s.healing.Go(func() { s.member.nodes.Follow(s.ctx, nil, s.engine.Healer, s.notSetBack) })
	if len(s.set.Status()) > 0 {
		s.healing.Go(s.watchStarts)
	}
	s.healing.Go(s.member.introduce)
	return s, nil
}

// paths returns the directories of the machine's drives. It omits retired drives, which an operator
// would have removed, unless m.back is set.
func (m *machine) paths() (list []string) {
	g := m.w.grid
	drained := func(num uint16) bool {
		return num > 0 && slices.ContainsFunc(g.running(), func(s *server) bool {
			c := s.member.control.Load()
			return c != nil && c.State().Retired(num)
		})
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, d := range m.drives {
		if m.back || !drained(d.num) {
			list = append(list, d.dir)
		}
	}
	return list
}

// countCall allows every call between processes, and counts the calls of ScanNode.
func (g *grid) countCall(_ context.Context, _ rpc.Peer, method rpc.Method) error {
	const scanNode = 25
	if method == scanNode {
		g.merged.Add(1)
	}
	return nil
}

// enlist puts the process on the network.
func (s *server) enlist(m *machine) {
	n := m.w.grid.wires
	id := s.set.Node()
	n.mu.Lock()
	if id.IsZero() {
		id = m.id
	}
	if id.IsZero() || len(s.set.Status()) == 0 {
		id = disk.NewID()
	}
	m.id, m.dark = id, false
	n.mu.Unlock()
	x := &member{s: s, m: m, n: n, id: id, seen: map[disk.ID]sighting{}}
	s.member = x
	if m.w.grid.cluster.IsZero() {
		m.w.grid.cluster = s.set.Cluster() // The first process to start determines the cluster ID.
	}
	self := rpc.Identity{Cluster: m.w.grid.cluster, Node: id}
	mux := rpc.NewMux()
	for method := rpc.Method(1000); method < 1000+controlMethods; method++ {
		mux.Handle(method, func(ctx context.Context, from rpc.Peer, payload []byte) ([]byte, error) {
			c := x.control.Load()
			if c == nil {
				return nil, errs.E("sim", errs.Unavailable, "the node is starting")
			}
			return c.Handle(ctx, from.Node, uint16(method), payload)
		})
	}
	mux.Handle(checkMethod, func(_ context.Context, _ rpc.Peer, note []byte) ([]byte, error) {
		h := s.healer.Load()
		if h == nil {
			return nil, errs.E("sim", errs.Unavailable, "the node is starting")
		}
		return h.CheckAnswer(note)
	})
	mux.Handle(usageMethod, func(ctx context.Context, _ rpc.Peer, _ []byte) ([]byte, error) {
		if s.healer.Load() == nil {
			return nil, errs.E("sim", errs.Unavailable, "the node is starting")
		}
		return s.engine.AnswerUsage(ctx)
	})
	served := gateway{m.links, s.set.Set}
	node.Serve(mux, served.Shards, node.ServeOptions{})
	x.peers = rpc.NewPeers(x.dialRPC, rpc.ClientConfig{Self: self, Logger: m.w.log, Observe: x.observe})
	x.rpc = rpc.NewServer(rpc.ServerConfig{Mux: mux, Self: self, Logger: m.w.log, Allow: m.w.grid.countCall, Revision: x.revision, Peers: x.peers})
	x.nodes = &engine.Nodes{Self: id, Drives: s.set, Fleet: node.NewFleet(node.FleetConfig{Self: id, Local: served, Client: x.peers.Client}), View: x.view,
		Reach: node.NewReach(func(ctx context.Context, to disk.ID) error {
			_, err := x.peers.Client(to).Call(ctx, 1000, nil)
			return err
		}),
		Note: func(ctx context.Context, to disk.ID, note []byte) ([]byte, error) {
			return x.Call(ctx, to, uint16(checkMethod), note)
		},
		Usage: func(ctx context.Context, to disk.ID) ([]byte, error) {
			return x.Call(ctx, to, uint16(usageMethod), nil)
		}}
	n.begin(s)
}

// revision returns the control plane revision that the process sends with its replies.
func (x *member) revision() (r freshness.Revision) {
	if c := x.control.Load(); c != nil {
		r = c.State().Revision()
	}
	return r
}

// observe passes the revision in a reply to the control plane.
func (x *member) observe(from [16]byte, r freshness.Revision) {
	if c := x.control.Load(); c != nil {
		c.Follower.Observe(from, r)
	}
}

// openNode opens the control plane. The node either creates the cluster, joins it, or restarts as
// an existing member.
func (s *server) openNode(ctx context.Context, founder bool) error {
	w, m, x := s.w, s.member.m, s.member
	fresh := s.set.Fresh()
	if fresh && !founder {
		if err := s.set.Enter(w.grid.cluster, x.id); err != nil {
			return err
		}
	}
	cfg := cluster.Config{Drives: s.set.Copies(), Logger: w.log, Network: x, Peers: x.reachable, Claims: true, Ceiling: s.set.Ceiling}
	if !m.earliest.IsZero() {
		cfg.Now = m.now
		cfg.EarliestTime = m.earliest
	}
	if w.seed%2 == 0 {
		// With a short log, a node that was offline for a few minutes needs a snapshot.
		cfg.SnapshotAfter = 16
		w.count("short logs")
	}
	c, err := cluster.Open(ctx, cfg)
	if err != nil {
		return err
	}
	s.raft, s.control = c, engine.Control{Control: c}
	s.set.Tell(c)
	x.control.Store(c)
	x.nodes.Control = c
	x.starts = &engine.Starts{Control: c, Drives: s.set, Self: x.id, Logger: w.log}
	switch {
	case c.State().Initialized():
		if err := x.starts.Claim(ctx, func(f func(context.Context)) { s.healing.Go(func() { f(s.ctx) }) }); err != nil {
			return err
		}
		return s.set.SetNode(x.id)
	case founder && s.set.Forming():
		return s.foundCluster(ctx)
	}
	if err := insist(ctx, func() error { return errors.Join(c.PutNode(ctx, m.node(x.id)), c.Refresh(ctx)) }); err != nil {
		return err
	}
	return insist(ctx, func() error { return s.set.FinishAdding(ctx, c) })
}

// foundCluster bootstraps a cluster with this process as its first node.
func (s *server) foundCluster(ctx context.Context) error {
	g := s.w.grid
	var list []placement.Drive
	for _, f := range s.set.Founders() {
		list = append(list, placement.Drive{Num: f.Num, ID: f.Drive, Capacity: 1 << 40})
	}
	p, err := placement.DefaultProfile(len(list))
	if err != nil {
		return err
	}
	l, err := placement.NewLayout(list, p, layoutBits)
	if err != nil {
		return err
	}
	steps := []func() error{
		func() error {
			return s.raft.Init(ctx, s.set.Cluster(), l, cluster.Account{ID: rootAccount, Name: "root"}, cluster.AccessKey{})
		},
		func() error { return s.set.MarkFormed(ctx) },
		func() error { return s.set.SetNode(s.member.id) },
		func() error { return s.raft.BecomeCluster(ctx, s.member.m.node(s.member.id)) },
	}
	if !g.alone {
		steps = append(steps, func() error {
			return s.raft.Expect(ctx, cluster.Expectation{Nodes: uint32(len(g.storage())), Profile: s.w.profile})
		})
	}
	for _, f := range steps {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// insist retries f while it fails with a temporary error, for example because there is no leader.
func insist(ctx context.Context, f func() error) error {
	for {
		err := f()
		switch errs.KindOf(err) {
		case errs.Unavailable, errs.Timeout, errs.Unknown:
		default:
			return err
		}
		if !sleepCtx(ctx, time.Second) {
			return err
		}
	}
}

// node returns the control plane's record for the machine.
func (m *machine) node(id disk.ID) cluster.Node {
	n := cluster.Node{ID: id, Name: m.name, Zone: m.zone, Roles: cluster.RoleGateway, Address: m.name + ":7000", Gossip: m.name + ":7001", S3: m.name + ":9000"}
	if len(m.drives) > 0 {
		n.Roles |= cluster.RoleStorage
	}
	return n
}

// stop shuts down the cluster-specific components of a process.
func (x *member) stop(ctx context.Context) error {
	x.n.end(x.s, false)
	err := x.rpc.Close(ctx)
	x.peers.Close()
	x.nodes.Reach.Wait()
	x.serving.Wait()
	return err
}

// dialRPC connects to the drives and the control plane of a node.
func (x *member) dialRPC(ctx context.Context, to [16]byte) (net.Conn, error) {
	return x.n.dial(ctx, x.s, to, false, func(s *server, c net.Conn) {
		s.member.serving.Go(func() {
			if err := s.member.rpc.ServeConn(s.ctx, c, x.id); err != nil {
				s.w.tracef("%s does not serve %s: %v", s.member.m.name, x.m.name, err)
			}
		})
	})
}

// Self implements cluster.Network.
func (x *member) Self() disk.ID { return x.id }

// DialRaft implements cluster.Network.
func (x *member) DialRaft(ctx context.Context, to disk.ID, voter string) (net.Conn, error) {
	return x.n.dial(ctx, x.s, to, true, func(s *server, c net.Conn) {
		s.member.serving.Go(func() {
			if k := s.member.control.Load(); k != nil {
				k.ServeRaft(voter, c)
			} else {
				c.Close() // The connection is unused.
			}
		})
	})
}

// Call implements cluster.Network. Control plane calls can be dropped independently of other
// traffic, and can be delivered twice.
func (x *member) Call(ctx context.Context, to disk.ID, method uint16, payload []byte) ([]byte, error) {
	cut, twice := x.unheard(to)
	if cut {
		<-ctx.Done()
		return nil, errs.As("sim", errs.Timeout, ctx.Err())
	}
	c := x.peers.Client(to)
	if twice {
		// Only the response to the second delivery is returned.
		_, _ = c.Call(ctx, rpc.Method(method), payload)
	}
	b, err := c.Call(ctx, rpc.Method(method), payload)
	if cut, _ := x.unheard(to); cut {
		<-ctx.Done()
		return nil, errs.As("sim", errs.Timeout, ctx.Err())
	}
	return b, err
}

// unheard reports whether control plane calls to a node are currently dropped, and randomly decides
// whether the current call is delivered twice.
func (x *member) unheard(to disk.ID) (cut, twice bool) {
	x.n.mu.Lock()
	defer x.n.mu.Unlock()
	m := x.n.at[to]
	return m != nil && (x.n.deaf[x.m.num] || x.n.deaf[m.num]), x.n.twice && x.n.rng.IntN(3) == 0
}

// reachable returns the other nodes that gossip can currently reach.
func (x *member) reachable() (list []disk.ID) {
	for _, o := range x.m.w.grid.running() {
		if o.member.id != x.id && x.n.reaches(x.m.num, o.member.m.num) {
			list = append(list, o.member.id)
		}
	}
	return list
}

// look records the nodes that gossip can currently reach, and their open drives.
func (x *member) look() {
	for _, o := range x.m.w.grid.running() {
		if o.set != nil && x.n.reaches(x.m.num, o.member.m.num) {
			nums := []uint16{}
			for _, d := range o.set.Open() {
				nums = append(nums, d.Num())
			}
			var full []uint16
			for _, path := range o.set.Status() {
				if path.Known && o.set.IsFull(path.Num) {
					full = append(full, path.Num)
				}
			}
			x.mu.Lock()
			x.seen[o.member.id] = sighting{time.Now(), nums, full}
			x.mu.Unlock()
		}
	}
}

// view returns the simulated gossip view, which is cached for up to a second. If a fault makes this
// machine suspect a healthy node, the view reports that node as failed.
func (x *member) view() *gossip.View {
	x.mu.Lock()
	fresh := x.told != nil && time.Since(x.at) < time.Second
	told := x.told
	x.mu.Unlock()
	if fresh {
		return told
	}
	x.look()
	v := &gossip.View{}
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, is := range x.seen {
		state := gossip.Alive
		if time.Since(is.last) >= suspectAfter || x.m.w.grid.suspected(x.m, id) {
			state = gossip.Failed
		}
		tags := gossip.Tags{Node: id, Address: id.String(), Drives: is.drives, FullDrives: is.full}
		v.Members = append(v.Members, gossip.Member{Tags: tags, State: state, Self: id == x.id})
	}
	slices.SortFunc(v.Members, func(a, b gossip.Member) int { return bytes.Compare(a.Tags.Node[:], b.Tags.Node[:]) })
	x.told, x.at = v, time.Now()
	return v
}

// introduce registers this node with the control plane, and retries until it succeeds.
func (x *member) introduce() {
	for x.s.raft.PutNode(x.s.ctx, x.m.node(x.id)) != nil {
		if !sleepCtx(x.s.ctx, time.Second) {
			return
		}
	}
}

// newMachine creates a machine with empty drives.
func (w *world) newMachine(num int, zone string, drives int) *machine {
	m := &machine{w: w, num: num, zone: zone, name: fmt.Sprintf("m%d", num)}
	m.fs, m.drives = newFS(drives, w.rng)
	for _, d := range m.drives {
		d.num, d.retired = 0, true // The slot counts as retired until its drive gets a number.
	}
	m.links = &links{rng: rand.New(rand.NewPCG(w.rng.Uint64(), 4)), until: map[uint16]time.Time{}, extra: map[uint16]time.Duration{},
		twice: w.rng.IntN(3) == 0}
	return m
}
