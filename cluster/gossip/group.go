package gossip

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/ostraka/ostraka/internal/errs"
)

// Config configures a Group.
type Config struct {
	Tags Tags   // Cluster and Node are required. Start sets Began.
	Bind string // host:port for UDP and TCP; port 0 picks a free port
	// Advertise is the host:port that is announced to peers. It defaults to Bind, or to a local
	// address if Bind has no host.
	Advertise string
	Keys      [][]byte // 32 bytes each; the first key encrypts
	// Transport, if set, is used instead of sockets that are bound to Bind.
	Transport Transport

	Timing Timing           // Zero fields use the defaults.
	Now    func() time.Time // for displayed times; defaults to time.Now
	Logger *slog.Logger     // If nil, logs are discarded.

	// lookupOwn resolves the host of Advertise. If nil, the system's resolver is used.
	lookupOwn func(ctx context.Context, host string) ([]netip.Addr, error)
}

// Transport carries the packets and connections of gossip.
type Transport = memberlist.Transport

// Timing holds the gossip intervals. The defaults suit a local network, and detect a failed process
// within a few seconds.
type Timing struct {
	Probe  time.Duration // interval between probes
	Answer time.Duration // probe timeout
	Gossip time.Duration // interval between gossip messages
	Sync   time.Duration // interval between full state exchanges
	TCP    time.Duration // TCP timeout
	// Suspicion determines the grace period of a member that is suspected of having failed. The
	// member has Suspicion * log(members) probe intervals to show that it is alive.
	Suspicion int
	Leaving   time.Duration // how long Leave waits for its message to spread
	Reconnect time.Duration // interval between attempts to reach a failed member
	Remember  time.Duration // how long a member is listed after it failed or left
	JoinFirst time.Duration // initial delay before retrying a join address
	JoinLast  time.Duration // maximum delay before retrying a join address
	Resolve   time.Duration // interval between lookups of this process's advertised host name
}

// orDefaults replaces zero fields with their defaults.
func (t Timing) orDefaults() Timing {
	d := Timing{Probe: time.Second, Answer: 500 * time.Millisecond, Gossip: 200 * time.Millisecond, Sync: 30 * time.Second, TCP: 5 * time.Second, Suspicion: 4,
		Leaving: time.Second, Reconnect: 15 * time.Second, Remember: 24 * time.Hour, JoinFirst: time.Second, JoinLast: 30 * time.Second,
		Resolve: 5 * time.Second}
	for _, x := range []struct{ p, def *time.Duration }{{&t.Probe, &d.Probe}, {&t.Answer, &d.Answer}, {&t.Gossip, &d.Gossip}, {&t.Sync, &d.Sync},
		{&t.TCP, &d.TCP}, {&t.Leaving, &d.Leaving}, {&t.Reconnect, &d.Reconnect}, {&t.Remember, &d.Remember}, {&t.JoinFirst, &d.JoinFirst}, {&t.JoinLast, &d.JoinLast},
		{&t.Resolve, &d.Resolve}} {
		if *x.p == 0 {
			*x.p = *x.def
		}
	}
	t.Suspicion = cmp.Or(t.Suspicion, d.Suspicion)
	return t
}

const (
	keyBytes      = 32
	maxKeys       = 4
	eventBuffer   = 1024
	maxJoin       = 1024            // maximum number of join addresses
	broadcastTime = 5 * time.Second // timeout for sending a broadcast
)

// Group is this process's membership in the gossip pool. It is safe for concurrent use.
type Group struct {
	cfg     Config
	log     *slog.Logger
	keyring *memberlist.Keyring
	events  chan serf.Event
	view    atomic.Pointer[View]

	ctx     context.Context // for the background goroutines; canceled by Close
	cancel  context.CancelFunc
	ended   chan struct{} // closed by the stop function, once serf sends no more events
	stop    func()
	running sync.WaitGroup
	joiner  *joiner

	following sync.WaitGroup // the goroutine that runs followName
	leaving   sync.WaitGroup // the goroutine of Leave

	change sync.Mutex // serializes changes of tags, which can take seconds; guards tags
	tags   Tags

	keyChange sync.Mutex // serializes changes of keyring

	mu       sync.Mutex // guards the fields below
	serf     *serf.Serf // replaced if the advertised name resolves to a new address
	watchers map[chan struct{}]bool
}

// Start starts gossiping as a single member. Call Join to find other members. See the package
// comment for the limits on tags. The error is of kind Invalid for a bad configuration, and
// Unavailable if the address cannot be bound.
func Start(cfg Config) (*Group, error) {
	const op = "gossip.Start"
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.lookupOwn == nil {
		cfg.lookupOwn = lookupAll
	}
	cfg.Timing = cfg.Timing.orDefaults()
	cfg.Tags.Began = time.UnixMilli(time.Now().UnixMilli())
	cfg.Tags.Drives = slices.Clone(cfg.Tags.Drives)
	tags, err := cfg.Tags.encode()
	if err != nil {
		return nil, err
	}
	keyring, err := newKeyring(cfg.Keys)
	if err != nil {
		return nil, err
	}
	cfg.Keys = nil // The keyring has its own copies.
	var tail [4]byte
	rand.Read(tail[:]) // never fails
	name := hex.EncodeToString(cfg.Tags.Node[:]) + "-" + hex.EncodeToString(tail[:])
	g := &Group{cfg: cfg, log: cfg.Logger, keyring: keyring, events: make(chan serf.Event, eventBuffer), tags: cfg.Tags, watchers: map[chan struct{}]bool{}}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.ended = make(chan struct{})
	g.stop = sync.OnceFunc(func() { close(g.ended) })
	conf, err := g.serfConfig(name, tags)
	if err != nil {
		g.cancel()
		return nil, err
	}
	roster := newRoster(cfg.Tags.Cluster, name)
	g.view.Store(roster.view(0, cfg.Now()))
	// Start draining first, because serf.Create already emits this process's join event.
	g.running.Go(func() { g.drain(roster) })
	s, err := serf.Create(conf)
	if err != nil {
		g.cancel()
		g.stop()
		g.running.Wait()
		return nil, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot listen for gossip on " + cfg.Bind, Err: err}
	}
	g.serf = s
	g.joiner = newJoiner(g)
	g.running.Go(g.joiner.run)
	g.following.Go(func() { g.followName(name) })
	return g, nil
}

// serfConfig builds serf's configuration.
func (g *Group) serfConfig(name string, tags map[string]string) (*serf.Config, error) {
	t := g.cfg.Timing
	logger := log.New(&serfLog{log: g.log, now: g.cfg.Now}, "", 0)
	ml := memberlist.DefaultLANConfig()
	ml.Logger, ml.LogOutput = logger, nil
	ml.Keyring, ml.Transport = g.keyring, g.cfg.Transport
	ml.ProbeInterval, ml.ProbeTimeout, ml.GossipInterval, ml.PushPullInterval = t.Probe, t.Answer, t.Gossip, t.Sync
	ml.SuspicionMult, ml.TCPTimeout = t.Suspicion, t.TCP
	ml.GossipToTheDeadTime = t.Sync
	var err error
	if ml.BindAddr, ml.BindPort, err = g.resolve(g.cfg.Bind, lookupAll); err != nil {
		return nil, err
	}
	ml.AdvertisePort = ml.BindPort
	if g.cfg.Advertise != "" {
		if ml.AdvertiseAddr, ml.AdvertisePort, err = g.resolve(g.cfg.Advertise, g.cfg.lookupOwn); err != nil {
			return nil, err
		}
	}
	conf := serf.DefaultConfig()
	conf.NodeName, conf.Tags, conf.EventCh = name, tags, g.events
	conf.MemberlistConfig = ml
	conf.Logger, conf.LogOutput = logger, nil
	conf.BroadcastTimeout, conf.LeavePropagateDelay = broadcastTime, t.Leaving
	conf.ReconnectInterval, conf.ReconnectTimeout, conf.TombstoneTimeout = t.Reconnect, t.Remember, t.Remember
	conf.ReapInterval = min(15*time.Second, t.Remember)
	// serf member names are random, so there are no name conflicts to resolve. If two processes
	// have the same node ID, the View reports them, and neither is stopped.
	conf.EnableNameConflictResolution = false
	conf.DisableCoordinates = true
	conf.MsgpackUseNewTimeFormat = true
	return conf, nil
}

// resolve converts host:port to an IP address and a port. An empty host means all addresses.
func (g *Group) resolve(address string, lookup func(context.Context, string) ([]netip.Addr, error)) (ip string, port int, err error) {
	const op = "gossip.Start"
	host, p, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, &errs.Error{Op: op, Kind: errs.Invalid, Msg: fmt.Sprintf("the gossip address %q must have the form host:port", address), Err: err}
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, errs.E(op, errs.Invalid, fmt.Sprintf("the gossip address %q must have a port from 0 to 65535", address))
	}
	if host == "" {
		return "0.0.0.0", int(n), nil
	}
	ctx, cancel := context.WithTimeout(g.ctx, g.cfg.Timing.TCP)
	defer cancel()
	all, err := lookup(ctx, host)
	if err != nil {
		return "", 0, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: fmt.Sprintf("the gossip address %q does not resolve to an IP address", address), Err: err}
	}
	return all[0].String(), int(n), nil
}

// lookupAll returns the IP addresses of a host: at least one, and the IPv4 addresses first.
func lookupAll(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr.Unmap()}, nil
	}
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i := range all {
		all[i] = all[i].Unmap()
	}
	slices.SortStableFunc(all, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return all, err
}

// current returns the serf instance that is in use.
func (g *Group) current() *serf.Serf {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.serf
}

// View returns the current membership. It never blocks and never returns nil.
func (g *Group) View() *View { return g.view.Load() }

// Watch returns a channel of capacity 1 that receives a value initially and whenever the View
// changes. Call stop to unsubscribe. The channel is never closed.
func (g *Group) Watch() (changed <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	c <- struct{}{}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watchers[c] = true
	return c, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.watchers, c)
	}
}

// drain consumes serf's events until serf has stopped, and then discards the rest. It merges all
// queued events into one View.
func (g *Group) drain(r *roster) {
	number := uint64(0)
	reported := map[[16]byte]bool{}
	for {
		select {
		case e := <-g.events:
			changed := g.apply(r, e)
			for n := len(g.events); n > 0; n-- {
				changed = g.apply(r, <-g.events) || changed
			}
			if changed {
				number++
				g.publish(r.view(number, g.cfg.Now()), reported)
			}
		case <-g.ended:
			for {
				select {
				case <-g.events:
				default:
					return
				}
			}
		}
	}
}

// apply records one event, and reports whether it was a member event.
func (g *Group) apply(r *roster, e serf.Event) bool {
	me, ok := e.(serf.MemberEvent)
	if !ok {
		return false // queries and user events are not used
	}
	for _, m := range me.Members {
		state := Alive
		switch me.Type {
		case serf.EventMemberFailed:
			state = Failed
		case serf.EventMemberLeave:
			state = Left
		case serf.EventMemberReap:
			r.remove(m.Name)
			continue
		}
		address := net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port)))
		if bad := r.seen(m.Name, address, m.Tags, state, g.cfg.Now()); bad != nil {
			g.log.Warn("ignoring a node whose gossip announcement is invalid or belongs to another cluster", "address", address, "err", bad)
		}
	}
	return true
}

// publish installs a View and notifies the watchers. It logs each duplicate node ID when it first
// appears.
func (g *Group) publish(v *View, reported map[[16]byte]bool) {
	g.view.Store(v)
	now := map[[16]byte]bool{}
	for _, d := range v.Duplicates {
		now[d.Node] = true
		if !reported[d.Node] {
			g.log.Error("two processes have the same node ID; if this persists, one process is using copies of the other's drives, and you must stop it", "node", hex.EncodeToString(d.Node[:]), "addresses", d.Addresses)
		}
	}
	clear(reported)
	for node := range now {
		reported[node] = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.watchers {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// Address returns this process's advertised gossip address as host:port.
func (g *Group) Address() string {
	n := g.current().Memberlist().LocalNode()
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// UpdateTags announces new tags for this process. Cluster, Node and Began do not change. The call
// may take seconds. An error of kind Timeout means that the tags are in effect and will spread
// later.
func (g *Group) UpdateTags(t Tags) error {
	const op = "gossip.UpdateTags"
	g.change.Lock()
	defer g.change.Unlock()
	t.Cluster, t.Node, t.Began = g.tags.Cluster, g.tags.Node, g.tags.Began
	t.Drives = slices.Clone(t.Drives)
	t.FullDrives = slices.Clone(t.FullDrives)
	m, err := t.encode()
	if err != nil {
		return err
	}
	if g.ctx.Err() != nil {
		return errs.E(op, errs.Unavailable, "gossip has stopped")
	}
	g.tags = t
	if err := g.current().SetTags(m); err != nil {
		return errs.As(op, errs.Timeout, err)
	}
	return nil
}

// newKeyring creates the memberlist keyring.
func newKeyring(keys [][]byte) (*memberlist.Keyring, error) {
	if err := checkKeys(keys); err != nil {
		return nil, err
	}
	ring, err := memberlist.NewKeyring(clones(keys), slices.Clone(keys[0]))
	return ring, errs.As("gossip.Start", errs.Invalid, err)
}

func checkKeys(keys [][]byte) error {
	if len(keys) == 0 || len(keys) > maxKeys {
		return errs.E("gossip.UpdateKeys", errs.Invalid, fmt.Sprintf("gossip needs 1 to %d keys", maxKeys))
	}
	for _, k := range keys {
		if len(k) != keyBytes {
			return errs.E("gossip.UpdateKeys", errs.Invalid, fmt.Sprintf("a gossip key must have %d bytes", keyBytes))
		}
	}
	return nil
}

func clones(keys [][]byte) (c [][]byte) {
	for _, k := range keys {
		c = append(c, slices.Clone(k))
	}
	return c
}

// UpdateKeys replaces the gossip keys. The first key encrypts, and all keys decrypt. Membership is
// preserved, but two members that share no key see each other as failed. See package trust for the
// steps of a rotation.
func (g *Group) UpdateKeys(keys [][]byte) error {
	const op = "gossip.UpdateKeys"
	if err := checkKeys(keys); err != nil {
		return err
	}
	keys = clones(keys)
	g.keyChange.Lock()
	defer g.keyChange.Unlock()
	for _, k := range keys {
		if err := g.keyring.AddKey(k); err != nil {
			return errs.As(op, errs.Invalid, err)
		}
	}
	// Only the last key of the keyring can be removed safely. memberlist removes a key by shifting
	// the elements of a slice that it reads elsewhere without a lock, and removing the last element
	// shifts nothing. So first move all keys that stay to the front of the keyring. The primary key
	// is moved last, so it ends up first.
	for _, k := range slices.Backward(keys) {
		if err := g.keyring.UseKey(k); err != nil {
			return errs.As(op, errs.Internal, err)
		}
	}
	for _, k := range slices.Backward(g.keyring.GetKeys()) {
		if slices.ContainsFunc(keys, func(x []byte) bool { return bytes.Equal(x, k) }) {
			continue
		}
		if err := g.keyring.RemoveKey(k); err != nil {
			return errs.As(op, errs.Internal, err)
		}
	}
	return nil
}

// Join adds gossip addresses (host:port) to connect to. The Group tries each address in the
// background until it has responded once, and tries all of them again if all other members later
// disappear. Join may be called at any time, also with addresses that are already known. At most
// 1,024 addresses are retained.
func (g *Group) Join(addresses []string) { g.joiner.add(addresses) }

// Leave announces a graceful departure, so that peers do not mark this process as failed. It waits
// a few seconds for the message to spread. Call Close afterward.
func (g *Group) Leave(ctx context.Context) error {
	const op = "gossip.Leave"
	done := make(chan error, 1)
	g.leaving.Go(func() { done <- g.current().Leave() })
	select {
	case err := <-done:
		return errs.As(op, errs.Unavailable, err)
	case <-ctx.Done():
		return errs.Wrap(op, ctx.Err())
	}
}

// Close stops gossip and waits for its goroutines, which can take seconds if a join attempt or
// Leave is in progress. Without a prior Leave, peers mark this process as failed.
func (g *Group) Close() error {
	g.cancel()
	g.following.Wait()
	g.leaving.Wait() // memberlist panics if it is shut down while serf is leaving.
	err := g.current().Shutdown()
	g.stop()
	g.running.Wait()
	return errs.As("gossip.Close", errs.Internal, err)
}
