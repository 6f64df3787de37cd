package peer

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/gossip"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/internal/rpc"
)

// A storage node trusts another node to have authorized the subscriber of a live stream. A gateway
// has no such authority: it passes on the client's credentials, and the node authorizes them.

// Streams carries live streams between processes. It implements live.Cluster.
type Streams struct{ mesh *Mesh }

// NewStreams returns the transport for live streams.
func NewStreams(m *Mesh) Streams { return Streams{m} }

// Serve makes the hub available to the other processes.
func (s Streams) Serve(hub *live.Hub) {
	s.mesh.hub.Store(hub)
	s.mesh.Handle(methodCountStreams, func(context.Context, []byte) ([]byte, error) {
		return strconv.AppendInt(nil, int64(hub.Streams()), 10), nil
	})
}

// serveStream handles methodStream.
func (s Streams) serveStream(ctx context.Context, _ rpc.Peer, request []byte, stream rpc.Stream) error {
	hub := s.mesh.hub.Load()
	if hub == nil {
		return errs.E("peer.Serve", errs.Unavailable, "the process is starting")
	}
	trusted := trust.RoleOf(ctx) == trust.Node
	// A subscriber that has stopped reading must not delay the shutdown of this process.
	sending, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(hub.Closed(), func() { time.AfterFunc(lastSendTimeout, cancel) })()
	return hub.Serve(ctx, request, trusted, &streamIO{ctx: sending, stream: stream})
}

// lastSendTimeout is how long a stopping process tries to send its remaining entries.
const lastSendTimeout = live.HandoverTime + 250*time.Millisecond

// Name returns the name of this process.
func (s Streams) Name() string {
	return controlplane.NodeName(cluster.Node{ID: s.mesh.self, Name: s.mesh.cfg.Name})
}

// Processes implements live.Cluster. It omits gateways that have shut down.
func (s Streams) Processes() (list []live.Process) {
	view := s.mesh.View()
	for _, n := range s.mesh.control.Load().State().Nodes() {
		is, seen := view.Member(n.ID)
		p := live.Process{ID: n.ID, Name: controlplane.NodeName(n), Online: seen && is.State == gossip.Alive, Gateway: n.Roles&cluster.RoleStorage == 0}
		if n.ID != s.mesh.self && (!p.Gateway || seen && is.State != gossip.Left) {
			list = append(list, p)
		}
	}
	return list
}

// CountStreams implements live.Cluster.
func (s Streams) CountStreams(ctx context.Context, of live.ID) (int, error) {
	raw, err := s.mesh.Client(of).Call(ctx, methodCountStreams, nil)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(string(raw))
	return n, errs.As("peer.CountStreams", errs.Unavailable, err)
}

// Dial implements live.Cluster.
func (s Streams) Dial(ctx context.Context, to live.ID, request []byte) (io.ReadCloser, error) {
	stream, err := s.mesh.Client(to).Stream(ctx, methodStream, request)
	if err != nil {
		return nil, err
	}
	return &streamIO{ctx: ctx, stream: stream}, nil
}

// streamIO reads or writes an RPC stream as a sequence of bytes.
type streamIO struct {
	ctx    context.Context
	stream rpc.Stream
	unread []byte
}

func (s *streamIO) Write(p []byte) (int, error) {
	if err := s.stream.Send(s.ctx, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (s *streamIO) Read(p []byte) (n int, err error) {
	for len(s.unread) == 0 {
		s.unread, err = s.stream.Recv(s.ctx)
		if err != nil {
			return 0, err
		}
	}
	n = copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *streamIO) Close() error { return s.stream.Close() }
