package cluster

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// Network connects to the other nodes of the cluster. Its methods may be called concurrently and at
// any time. They must not call back into Control before returning.
type Network interface {
	// Self returns this node's ID, or zero for a standalone process. The ID never changes.
	Self() disk.ID
	// DialRaft connects to a Raft server on a node. That node's ServeRaft receives the other end.
	DialRaft(ctx context.Context, node disk.ID, voter string) (net.Conn, error)
	// Call sends a request to a node's Handle method. A failed call may still have been handled,
	// and a successful call may have been handled twice.
	Call(ctx context.Context, node disk.ID, method uint16, payload []byte) ([]byte, error)
}

// Request types between nodes. The numbers are part of the protocol: append new ones and never
// renumber.
const (
	// methodHello asks for the leader and for the peer's generation (see generationID).
	methodHello  = 1000
	methodChange = 1001 // submit a change to the leader
	methodIndex  = 1002 // get the current index from the leader
	methodReport = 1003 // report drives and servers to the leader
	// methodCopied waits until a node's drives have stored the state up to a log index, and lists
	// those drives.
	methodCopied   = 1004
	methodState    = 1005 // get the whole state; see statePage
	methodEvacuate = 1006 // have the leader move the voter off a drive
	methodFollow   = 1007 // get the changes since an index; see peer_gateways.go
	methodPublic   = 1008 // get the redacted state for a gateway
	// methodRunStatus checks whether another process with this node's ID reports to the leader; see
	// clone_starts.go.
	methodRunStatus = 1009
	methodChanges   = 1010 // like methodFollow, but for nodes, so the changes include secrets
	methodConfirm   = 1011 // have the leader confirm a log index; see change_confirm.go
)

// callTimeout limits a request to another node, so that a request to a hung leader is retried.
const callTimeout = 2 * time.Second

// networked reports whether there may be other processes.
func (k *Control) networked() bool { return k.c.Network != nil && k.self() != disk.ID{} }

func (k *Control) self() disk.ID {
	if k.c.Network == nil {
		return disk.ID{}
	}
	return k.c.Network.Self()
}

// clustered reports whether the voters are managed as a multi-node cluster.
func (k *Control) clustered() bool { return k.networked() && len(k.State().nodes) > 0 }

// dialRaft returns the dialer for Raft servers on other nodes, or nil for a standalone process.
func (k *Control) dialRaft() dialer {
	if !k.networked() {
		return nil
	}
	return func(ctx context.Context, id raft.ServerID) (net.Conn, error) {
		node := k.State().nodeOf(id)
		if node == (disk.ID{}) || node == k.self() {
			return nil, errs.E("cluster.DialRaft", errs.Unavailable, "the Raft server is not running")
		}
		return k.c.Network.DialRaft(ctx, node, string(id))
	}
}

// localServer returns the local Raft server with the given ID, or nil if it is not running.
func (k *Control) localServer(id raft.ServerID) *voter {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, v := range k.voters {
		if v.id == id {
			return v
		}
	}
	return nil
}

// ServeRaft takes ownership of a connection that another node opened with DialRaft. It returns as
// soon as the server has accepted the connection, and closes the connection if that server does not
// run here.
func (k *Control) ServeRaft(voter string, conn net.Conn) {
	v := k.localServer(raft.ServerID(voter))
	if v == nil || v.trans.wire == nil {
		conn.Close() //nolint:errcheck // The connection is unused.
		return
	}
	v.trans.wire.serve(conn)
}

// reply is the response to every request type.
type reply struct {
	leads  bool         // The responder is the leader and handled the request.
	leader disk.ID      // the leader, if known
	gen    generationID // generation of the responder's state
	index  uint64       // index of the change, or of the responder's state
	result []byte       // encoded result of a change
	failed error        // why the request failed
	state  []byte
	// drives depends on the request. It lists the drives that have stored the requested log index,
	// or the drives that should start a Raft server.
	drives []uint16
	// servers depends on the request. It lists the Raft servers that are running, or the ones that
	// should be dropped.
	servers []string
	known   bool     // The requesting node is in the state.
	more    []byte   // if set, the next page starts after this document
	changes [][]byte // changes after the requested index
	clock   int64    // the responder's time in Unix milliseconds
}

// replyClock is the field number of reply.clock. It is optional, so older builds skip it.
const replyClock = fields.Optional

func (r *reply) encode() []byte {
	b := fields.AppendBool(nil, 1, r.leads)
	if r.leader != (disk.ID{}) {
		b = fields.AppendBytes(b, 2, r.leader[:])
	}
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, r.gen))
	b = fields.AppendUint(b, 4, r.index)
	b = fields.AppendBytes(b, 5, r.result)
	if r.failed != nil {
		b = fields.AppendBytes(b, 6, appendRejection(nil, r.failed))
	}
	b = fields.AppendBytes(b, 7, r.state)
	b = fields.AppendBytes(b, 8, appendNumbers(nil, r.drives))
	for _, id := range r.servers {
		b = fields.AppendString(b, 9, id)
	}
	b = fields.AppendBool(b, 10, r.known)
	b = fields.AppendBytes(b, 11, r.more)
	for _, x := range r.changes {
		b = fields.AppendBytes(b, 12, x)
	}
	return fields.AppendUint(b, replyClock, uint64(r.clock))
}

func decodeReply(b []byte) (*reply, error) {
	r := new(reply)
	return r, eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			r.leads = f.u != 0
		case 2:
			err = fixed(r.leader[:], f.bytes)
		case 3:
			r.gen, err = decodeGenerationID(f.bytes)
		case 4:
			r.index = f.u
		case 5:
			r.result = bytes.Clone(f.bytes)
		case 6:
			r.failed, err = decodeRejection(f.bytes)
		case 7:
			r.state = bytes.Clone(f.bytes)
		case 8:
			r.drives, err = decodeNumbers[uint16](f.bytes, 1<<16, 1<<16-1)
		case 9:
			r.servers = append(r.servers, string(f.bytes))
		case 10:
			r.known = f.u != 0
		case 11:
			r.more = bytes.Clone(f.bytes)
		case 12:
			r.changes = append(r.changes, bytes.Clone(f.bytes))
		case replyClock:
			r.clock = int64(f.u)
		default:
			return false, nil
		}
		return true, err
	})
}

// call sends a request to a node.
func (k *Control) call(ctx context.Context, node disk.ID, method uint16, payload []byte, timeout time.Duration) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b, err := k.c.Network.Call(ctx, node, method, payload)
	if err != nil {
		return nil, err
	}
	r, err := decodeReply(b)
	if err != nil {
		return nil, err
	}
	k.updateLeaderHint(node, r)
	return r, nil
}

// callLeader is like call, for a request that only the leader can serve.
//
// A node that has not applied this node's registration denies the request as if this node had been
// removed. That can be a former leader, or a new one that is still applying its log. Because callers
// treat a denial as final, callLeader then checks the other node's state. If that is recent enough,
// it repeats the request once. Otherwise it reports that the node is not the leader, so that the
// caller retries.
func (k *Control) callLeader(ctx context.Context, node disk.ID, method uint16, payload []byte, timeout time.Duration) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := k.call(ctx, node, method, payload, timeout)
	if !errs.Is(err, errs.Denied) {
		return r, err
	}
	s := k.State()
	hello, helloErr := k.call(ctx, node, methodHello, appendGenerationID(nil, s.gen.generationID), callTimeout)
	if helloErr == nil && (hello.known || cmp.Or(hello.gen.compare(s.gen.generationID), cmp.Compare(hello.index, s.Applied)) >= 0) {
		return k.call(ctx, node, method, payload, timeout) // The node may have caught up since the denial.
	}
	return new(reply), nil
}

// updateLeaderHint updates the leader hint from a node's reply.
func (k *Control) updateLeaderHint(node disk.ID, r *reply) {
	leader := r.leader
	if r.leads {
		leader = node
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if leader != (disk.ID{}) && leader != k.self() {
		k.leaderHint = leader
	} else if k.leaderHint == node {
		k.leaderHint = disk.ID{}
	}
}

// leaderNode returns the node of the last known leader, which may be this node, or zero if it is
// unknown.
func (k *Control) leaderNode() disk.ID {
	k.mu.Lock()
	hint := k.leaderHint
	list := slices.Collect(maps.Values(k.voters))
	k.mu.Unlock()
	s := k.State()
	for _, v := range list {
		if _, id := v.raft.LeaderWithID(); id != "" {
			if node := s.nodeOf(id); node != (disk.ID{}) {
				return node
			}
		}
	}
	return hint
}

// Handle serves a request that another node sent with Call. The disk.ID argument is the sender's
// authenticated node ID. A removed node is rejected with an error of kind Denied.
func (k *Control) Handle(ctx context.Context, from disk.ID, method uint16, payload []byte) ([]byte, error) {
	s := k.State()
	r := &reply{gen: s.gen.generationID, index: s.Applied, leader: k.leaderNode()}
	_, r.known = s.Node(from)
	if err := k.authorize(r.known, from, method, payload); err != nil {
		return nil, err
	}
	var err error
	switch method {
	case methodHello:
		err = k.handleHello(payload, r)
	case methodChange:
		k.handleChange(ctx, payload, r)
	case methodIndex:
		k.handleIndex(ctx, r)
	case methodReport:
		err = k.handleReport(ctx, from, payload, r)
	case methodCopied:
		err = k.handleCopied(ctx, from, payload, r)
	case methodState:
		err = k.handleState(s, payload, r)
	case methodEvacuate:
		err = k.handleEvacuate(ctx, payload, r)
	case methodFollow, methodChanges:
		err = k.handleFollow(ctx, payload, r, method == methodChanges)
	case methodConfirm:
		err = k.handleConfirm(ctx, payload, r)
	case methodRunStatus:
		err = k.handleRunStatus(ctx, from, payload, r)
	case methodPublic:
		err = k.handlePublicState(s, payload, r)
	default:
		err = errs.E("cluster.Handle", errs.Unsupported, "no such method")
	}
	if err != nil {
		return nil, err
	}
	return r.encode(), nil
}

// authorize authorizes a request. An unregistered node may only register itself, send hellos and
// send reports.
func (k *Control) authorize(known bool, from disk.ID, method uint16, payload []byte) error {
	if known || !k.State().Initialized() || method == methodHello || method == methodReport {
		return nil
	}
	if method == methodChange {
		if c, err := decodeCommand(payload); err == nil && c.op == opPutNode && c.node.ID == from {
			return nil
		}
	}
	return errs.E("cluster.Handle", errs.Denied, "the node is not a member of the cluster")
}

// handleHello replies with the Raft servers that run in this process.
func (k *Control) handleHello(payload []byte, r *reply) error {
	other, err := decodeGenerationID(payload)
	if err != nil {
		return err
	}
	if other.compare(r.gen) > 0 {
		k.wakeAgent()
	}
	k.mu.Lock()
	for _, v := range k.voters {
		r.servers = append(r.servers, string(v.id))
	}
	k.mu.Unlock()
	slices.Sort(r.servers)
	r.leads, r.clock = k.leader() != nil, k.clocks.now().UnixMilli()
	return nil
}

// handleChange applies a change if this process is the leader.
func (k *Control) handleChange(ctx context.Context, payload []byte, r *reply) {
	v := k.leader()
	if v == nil {
		return
	}
	c, err := decodeCommand(payload)
	if errs.Is(err, errs.Unsupported) {
		r.leads, r.failed = true, errs.E("cluster.Handle", errs.Unsupported, "the control plane leader runs a version that does not support this change; upgrade all nodes first")
		return
	}
	if err != nil || c.change == (changeID{}) {
		r.leads, r.failed = true, errs.E("cluster.Handle", errs.Invalid, "the control plane request is malformed or has no ID")
		return
	}
	result, index, err := k.applyAt(ctx, v, bytes.Clone(payload), k.c.ChangeTimeout)
	k.setReplyResult(r, err)
	if r.leads && err == nil {
		r.index, r.gen, r.result = index, k.State().gen.generationID, encodeResult(result)
	}
}

// setReplyResult records the result of a leader-only operation in r. If the operation had no
// effect, the reply lets the caller retry on another leader.
func (k *Control) setReplyResult(r *reply, err error) {
	if hadNoEffect(err) {
		r.leader = disk.ID{}
		return
	}
	r.leads = true
	if err != nil {
		r.failed = outcome(err)
	}
}

// handleIndex replies with the current index if this process is the leader.
func (k *Control) handleIndex(ctx context.Context, r *reply) {
	v := k.leader()
	if v == nil || ctx.Err() != nil {
		return
	}
	err := k.syncWithLog(v, callTimeout)
	k.setReplyResult(r, err)
	if err == nil {
		s := k.State()
		r.index, r.gen = s.Applied, s.gen.generationID
	}
}

// copiedRequest encodes a log index together with the generation (Raft cluster) that the index
// belongs to.
func copiedRequest(gen generationID, index uint64) []byte {
	return fields.AppendUint(fields.AppendBytes(nil, 1, appendGenerationID(nil, gen)), 2, index)
}

func decodeCopiedRequest(payload []byte) (gen generationID, index uint64, err error) {
	return gen, index, eachField(payload, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			gen, err = decodeGenerationID(f.bytes)
		case 2:
			index = f.u
		default:
			return false, nil
		}
		return true, err
	})
}

// handleCopied waits until the local drives have written the state up to the requested log index,
// and replies with the drives that have.
func (k *Control) handleCopied(ctx context.Context, from disk.ID, payload []byte, r *reply) error {
	gen, index, err := decodeCopiedRequest(payload)
	if err != nil {
		return err
	}
	k.Follower.observeIndex(from, gen, index)
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	if k.waitFor(ctx, gen, index) != nil || k.State().gen.generationID != gen {
		return nil
	}
	r.drives = k.driveNumbers(k.awaitCopies(index))
	return nil
}

// waitFor waits until this process has applied the given log index of the given generation (Raft
// cluster). It also returns if this process has moved on to a later generation.
func (k *Control) waitFor(ctx context.Context, gen generationID, index uint64) error {
	for {
		changed := k.Changed()
		s := k.State()
		if c := s.gen.compare(gen); s.Initialized() && (c > 0 || c == 0 && s.Applied >= index) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errs.E("cluster", errs.Unavailable, "this node has not received the latest control plane state yet")
		case <-k.closing:
			return errs.E("cluster", errs.Unavailable, "the control plane is closed")
		}
	}
}

// copiesElsewhere asks the other nodes that have any of the given drives which of their drives have
// stored the state up to a log index. It adds those drives to have, until they are enough.
func (k *Control) copiesElsewhere(ctx context.Context, index uint64, online, have []uint16, enough func(have []uint16) bool) ([]uint16, bool) {
	s := k.State()
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	var queries sync.WaitGroup
	defer queries.Wait()
	defer cancel()
	replies := make(chan []uint16, len(s.nodes))
	waiting := 0
	for _, n := range s.nodes {
		if n.ID == k.self() || !slices.ContainsFunc(s.DrivesOf(n.ID), func(d drive) bool { return slices.Contains(online, d.Num) }) {
			continue
		}
		waiting++
		queries.Go(func() {
			r, err := k.call(ctx, n.ID, methodCopied, copiedRequest(s.gen.generationID, index), copyTimeout)
			if err != nil {
				replies <- nil
				return
			}
			replies <- r.drives
		})
	}
	for ; waiting > 0; waiting-- {
		have = append(have, <-replies...)
		if enough(have) {
			return have, true
		}
	}
	return have, false
}

func evacuateRequest(num uint16) []byte { return protowire.AppendVarint(nil, uint64(num)) }

// handleEvacuate moves a voter off a drive if this process is the leader.
func (k *Control) handleEvacuate(ctx context.Context, payload []byte, r *reply) error {
	v, n := protowire.ConsumeVarint(payload)
	if n < 0 || v > uint64(^uint16(0)) {
		return errMalformed()
	}
	if k.leader() == nil {
		return nil
	}
	k.setReplyResult(r, k.evacuateLocally(ctx, uint16(v)))
	return nil
}
