package cluster

import (
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// raftTimeout limits a Raft message between nodes. A value above writeTimeout would mask a hung
// drive.
const raftTimeout = 3 * time.Second

// transport carries Raft messages: in memory to servers in this process, and over the network to
// other servers. A server's address is always its ID.
type transport struct {
	*raft.InmemTransport
	remote         *raft.NetworkTransport // nil in a standalone process
	wire           *wire
	localTransport func(raft.ServerAddress) *transport // returns a local server's transport, or nil
	rpcs           chan raft.RPC                       // merged local and remote requests
	onHeartbeat    func(raft.RPC)                      // heartbeat handler; set before the first heartbeat
	server         atomic.Pointer[raft.Raft]           // the owning server; nil until it runs
	ended          chan struct{}                       // closed by cut
	once           sync.Once
}

// newTransport creates the transport of a Raft server. The dialer is nil in a standalone process.
// The owner must call the cut method when it no longer needs the transport.
func newTransport(id raft.ServerID, dial dialer, localTransport func(raft.ServerAddress) *transport, log *slog.Logger) *transport {
	_, mem := raft.NewInmemTransportWithTimeout(raft.ServerAddress(id), heartbeat)
	t := &transport{InmemTransport: mem, localTransport: localTransport, ended: make(chan struct{})}
	if dial == nil {
		return t
	}
	t.wire = newWire(string(id), dial)
	t.remote = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: t.wire, MaxPool: 2, Timeout: raftTimeout, Logger: raftLog(log)})
	t.rpcs = make(chan raft.RPC)
	for _, from := range []<-chan raft.RPC{mem.Consumer(), t.remote.Consumer()} {
		go t.pass(from) // This goroutine exits when transport.cut is called.
	}
	return t
}

// pass forwards requests to the server until the transport is cut.
func (t *transport) pass(from <-chan raft.RPC) {
	for {
		select {
		case rpc := <-from:
			rpc.Command = t.admitCandidate(rpc.Command)
			select {
			case t.rpcs <- rpc:
			case <-t.ended: // The sender times out, as for a lost message.
				return
			}
		case <-t.ended:
			return
		}
	}
}

// cut shuts down the transport, so that it sends no more messages. It does not block.
func (t *transport) cut() {
	t.DisconnectAll()
	t.once.Do(func() {
		close(t.ended)
		if t.remote == nil {
			return
		}
		t.remote.Close() //nolint:errcheck // never fails
		t.wire.closeAll()
	})
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	t.cut()
	return nil
}

func (t *transport) to(target raft.ServerAddress) interface {
	raft.Transport
	raft.WithPreVote
} {
	if t.remote == nil || t.localTransport(target) != nil {
		return t.InmemTransport
	}
	return t.remote
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC {
	if t.remote == nil {
		return t.InmemTransport.Consumer()
	}
	return t.rpcs
}

// AppendEntriesPipeline disables pipelining, which can deadlock. raft's response reader exits at
// the first rejection, for example from a server that now follows another leader. If the sender
// notices too late, it blocks forever and the local server can never shut down.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries sends entries, or a heartbeat.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0 {
		// The condition above is how raft's network transport recognizes a heartbeat.
		if to := t.localTransport(target); to != nil && to.follows(args.Term) {
			return t.heartbeat(to, args, resp)
		}
	}
	return t.to(target).AppendEntries(id, target, args, resp)
}

// heartbeat delivers a heartbeat directly to a local server, bypassing its queue. Otherwise a
// follower with a slow drive would stop responding, and the leader would step down.
func (t *transport) heartbeat(to *transport, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	for _, end := range []*transport{t, to} {
		select {
		case <-end.ended:
			return errWireEnded
		default:
		}
	}
	response := make(chan raft.RPCResponse, 1)
	to.onHeartbeat(raft.RPC{Command: args, RespChan: response})
	select {
	case r := <-response:
		*resp = *r.Response.(*raft.AppendEntriesResponse)
		return r.Error
	default:
		return errWireEnded
	}
}

// RequestVote requests a vote. The receiving voter first syncs its term and vote, which on a slow
// drive takes longer than the in-memory transport's timeout. A request to a local server is
// therefore retried, and the server repeats its response.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	args = admitAtLocalServer(t, target, args)
	to := t.to(target)
	end := time.Now().Add(raftTimeout)
	for {
		begun := time.Now()
		err := to.RequestVote(id, target, args, resp)
		timedOut := err != nil && to == t.InmemTransport && time.Since(begun) >= heartbeat
		if !timedOut || time.Now().After(end) {
			return err
		}
	}
}

// RequestPreVote sends a pre-vote request.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	args = admitAtLocalServer(t, target, args)
	return t.to(target).RequestPreVote(id, target, args, resp)
}

// InstallSnapshot sends a snapshot.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.to(target).InstallSnapshot(id, target, args, resp, data)
}

// TimeoutNow tells a server to start an election.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.to(target).TimeoutNow(id, target, args, resp)
}

// SetHeartbeatHandler implements raft.Transport. Heartbeats bypass the queue of requests that are
// waiting for the drive, except for heartbeats that would change the term.
func (t *transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.onHeartbeat = f
	if t.remote == nil {
		return
	}
	t.remote.SetHeartbeatHandler(func(rpc raft.RPC) {
		if a, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && t.follows(a.Term) {
			f(rpc)
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-t.ended:
		}
	})
}

// follows reports whether the server is a follower in the given term. A heartbeat for that term
// then changes no durable state, so it can bypass the request queue. Any other heartbeat must go
// through the queue. Otherwise raft would store the heartbeat's term concurrently with its main
// loop. That write could overwrite a later term in which the main loop is granting a vote.
func (t *transport) follows(term uint64) bool {
	r := t.server.Load()
	return r != nil && r.State() == raft.Follower && r.CurrentTerm() == term
}

// dialer connects to a raft server of another process.
type dialer func(ctx context.Context, id raft.ServerID) (net.Conn, error)

// wire is the raft.StreamLayer for one server's connections to other nodes.
type wire struct {
	id       string
	dial     dialer
	incoming chan net.Conn
	ctx      context.Context
	cancel   context.CancelFunc

	mu    sync.Mutex // guards the fields below
	open  map[*tracked]bool
	ended bool
}

func newWire(id string, dial dialer) *wire {
	w := &wire{id: id, dial: dial, incoming: make(chan net.Conn), open: map[*tracked]bool{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// tracked is a connection that is closed together with its wire.
type tracked struct {
	net.Conn
	w *wire
}

func (c *tracked) Close() error {
	c.w.mu.Lock()
	delete(c.w.open, c)
	c.w.mu.Unlock()
	return c.Conn.Close()
}

var errWireEnded = errs.E("cluster.raft", errs.Unavailable, "the Raft server has stopped")

func (w *wire) track(c net.Conn) (net.Conn, error) {
	t := &tracked{c, w}
	w.mu.Lock()
	ended := w.ended
	if !ended {
		w.open[t] = true
	}
	w.mu.Unlock()
	if ended {
		c.Close() //nolint:errcheck // The connection is unused.
		return nil, errWireEnded
	}
	return t, nil
}

// Dial implements raft.StreamLayer.
func (w *wire) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	c, err := w.dial(ctx, raft.ServerID(to))
	if err != nil {
		return nil, err
	}
	return w.track(c)
}

// Accept returns the next incoming connection.
func (w *wire) Accept() (net.Conn, error) {
	select {
	case c := <-w.incoming:
		return w.track(c)
	case <-w.ctx.Done():
		return nil, errWireEnded
	}
}

// Close interrupts Accept and Dial.
func (w *wire) Close() error {
	w.cancel()
	return nil
}

// Addr returns the server's address.
func (w *wire) Addr() net.Addr { return wireAddr(w.id) }

// serve passes an incoming connection to Accept.
func (w *wire) serve(c net.Conn) {
	select {
	case w.incoming <- c:
	case <-w.ctx.Done():
		c.Close() //nolint:errcheck // The connection is unused.
	}
}

func (w *wire) closeAll() {
	w.mu.Lock()
	w.ended = true
	list := slices.Collect(maps.Keys(w.open))
	w.mu.Unlock()
	for _, c := range list {
		c.Close() //nolint:errcheck // In-flight requests are meant to fail.
	}
}

type wireAddr string

func (a wireAddr) Network() string { return "raft" }
func (a wireAddr) String() string  { return string(a) }

// memoryID is the ID prefix of an in-memory Raft server on a node without drives. In a cluster, a
// server ID also ends with '@' and the node ID. That suffix lets a peer locate the server before it
// knows which node owns the server's drive.

const memoryID = "memory-"

func withNode(id raft.ServerID, node disk.ID) raft.ServerID {
	if node == (disk.ID{}) {
		return id
	}
	return id + "@" + raft.ServerID(hex.EncodeToString(node[:]))
}

// nodeIn returns the node ID embedded in a server ID, or zero if there is none.
func nodeIn(id raft.ServerID) (node disk.ID) {
	_, text, _ := strings.Cut(string(id), "@")
	if b, err := hex.DecodeString(text); err == nil && len(b) == len(node) {
		copy(node[:], b)
	}
	return node
}

// nodeOf returns the node that a Raft server runs on. The drive's owner in the state takes
// precedence over the node embedded in the server ID, because a drive may have moved. The result is
// zero in a store that has always been standalone.
func (s *State) nodeOf(id raft.ServerID) disk.ID {
	if node, ok := s.NodeOfDrive(driveOf(id)); ok && node != (disk.ID{}) {
		return node
	}
	return nodeIn(id)
}
