package cluster

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math"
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
	methodState    = 1005 // get the whole state; see defaultStatePageBytes
	methodEvacuate = 1006 // have the leader move the voter off a drive
	methodFollow   = 1007 // get the changes since an index; see peer_gateways.go
	methodPublic   = 1008 // get the redacted state for a gateway
	// methodRunStatus checks whether another process with this node's ID reports to the leader; see
	// clone_starts.go.
	methodRunStatus = 1009
	methodChanges   = 1010 // like methodFollow, but for nodes, so the changes include secrets
	methodConfirm   = 1011 // have the leader confirm a log index; see change_confirm.go
	methodStop      = 1012 // stop the Raft servers for a recovery; see raft_recovernodes.go
	methodAbsorb    = 1013 // discard the sender's diverged history; see history_rejoin.go
)

// callTimeout limits a request to another node, so that a request to a hung leader is retried.
const callTimeout = 2 * time.Second

// hasNetwork reports whether there may be other processes.
func (c *Control) hasNetwork() bool { return c.config.Network != nil && c.self() != disk.ID{} }

// self returns this node's ID, or zero for a standalone process.
func (c *Control) self() disk.ID {
	if c.config.Network == nil {
		return disk.ID{}
	}
	return c.config.Network.Self()
}

// isOtherNode reports whether node is set and is not this node.
func (c *Control) isOtherNode(node disk.ID) bool { return node != disk.ID{} && node != c.self() }

// isClustered reports whether the voters are managed as a multi-node cluster.
func (c *Control) isClustered() bool { return c.hasNetwork() && len(c.State().nodes) > 0 }

// dialRaft returns the dialer for Raft servers on other nodes, or nil for a standalone process.
func (c *Control) dialRaft() dialer {
	if !c.hasNetwork() {
		return nil
	}
	return func(ctx context.Context, id raft.ServerID) (net.Conn, error) {
		node := c.State().nodeOf(id)
		if !c.isOtherNode(node) {
			return nil, errs.E("cluster.DialRaft", errs.Unavailable, "the Raft server is not running")
		}
		return c.config.Network.DialRaft(ctx, node, string(id))
	}
}

// localServer returns the local Raft server with the given ID, or nil if it is not running.
func (c *Control) localServer(id raft.ServerID) *voter {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.voters {
		if v.id == id {
			return v
		}
	}
	return nil
}

// ServeRaft takes ownership of a connection that another node opened with DialRaft. It returns as
// soon as the server has accepted the connection, and closes the connection if that server does not
// run here.
func (c *Control) ServeRaft(voter string, conn net.Conn) {
	v := c.localServer(raft.ServerID(voter))
	if v == nil || v.transport.stream == nil {
		conn.Close() // The connection is unused.
		return
	}
	v.transport.stream.serve(conn)
}

// reply is the response to every request type.
type reply struct {
	isLeader bool         // The responder is the leader and handled the request.
	leader   disk.ID      // the leader, if known
	gen      generationID // generation of the responder's state
	index    uint64       // index of the change, or of the responder's state
	result   []byte       // encoded result of a change
	err      error        // why the request failed
	state    []byte       // the encoded state, or one page of it
	// drives depends on the request. It lists the drives that have stored the requested log index,
	// or the drives that should start a Raft server.
	drives []uint16
	// servers depends on the request. It lists the Raft servers that are running, or the ones that
	// should be dropped.
	servers []string
	// known is true if the requesting node is in the state. For methodRunStatus, it is true if the
	// process may still be alive, and index is the sequence number of its last report.
	known         bool
	nextPageAfter []byte   // if set, the next page starts after this document
	changes       [][]byte // changes after the requested index
	clock         int64    // the responder's time in Unix milliseconds
	hasLeader     bool     // The responder has heard from a leader within the last seconds.
}

// These field numbers of a reply are optional, so older builds skip them.
const (
	replyClock     = fields.Optional
	replyHasLeader = fields.Optional + 1
)

func (r *reply) encode() []byte {
	b := fields.AppendBool(nil, 1, r.isLeader)
	if r.leader != (disk.ID{}) {
		b = fields.AppendBytes(b, 2, r.leader[:])
	}
	b = fields.AppendBytes(b, 3, appendGenerationID(nil, r.gen))
	b = fields.AppendUint(b, 4, r.index)
	b = fields.AppendBytes(b, 5, r.result)
	if r.err != nil {
		b = fields.AppendBytes(b, 6, appendRejection(nil, r.err))
	}

	b = fields.AppendBytes(b, 7, r.state)
	b = fields.AppendBytes(b, 8, appendNumbers(nil, r.drives))
	for _, id := range r.servers {
		b = fields.AppendString(b, 9, id)
	}

	b = fields.AppendBool(b, 10, r.known)
	b = fields.AppendBytes(b, 11, r.nextPageAfter)
	for _, change := range r.changes {
		b = fields.AppendBytes(b, 12, change)
	}
	b = fields.AppendUint(b, replyClock, uint64(r.clock))
	return fields.AppendBool(b, replyHasLeader, r.hasLeader)
}

func decodeReply(b []byte) (*reply, error) {
	response := new(reply)
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			response.isLeader = f.integer != 0
		case 2:
			err = decodeFixed(response.leader[:], f.bytes)
		case 3:
			response.gen, err = decodeGenerationID(f.bytes)
		case 4:
			response.index = f.integer
		case 5:
			response.result = bytes.Clone(f.bytes)
		case 6:
			response.err, err = decodeRejection(f.bytes)
		case 7:
			response.state = bytes.Clone(f.bytes)
		case 8:
			response.drives, err = decodeNumbers[uint16](f.bytes, 1<<16, math.MaxUint16)
		case 9:
			response.servers = append(response.servers, string(f.bytes))
		case 10:
			response.known = f.integer != 0
		case 11:
			response.nextPageAfter = bytes.Clone(f.bytes)
		case 12:
			response.changes = append(response.changes, bytes.Clone(f.bytes))
		case replyClock:
			response.clock = int64(f.integer)
		case replyHasLeader:
			response.hasLeader = f.integer != 0
		default:
			return false, nil
		}
		return true, err
	})
	return response, err
}

// call sends a request to a node.
func (c *Control) call(ctx context.Context, node disk.ID, method uint16, payload []byte,
	timeout time.Duration) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b, err := c.config.Network.Call(ctx, node, method, payload)
	if err != nil {
		return nil, err
	}
	response, err := decodeReply(b)
	if err != nil {
		return nil, err
	}
	c.updateLeaderHint(node, response)
	return response, nil
}

// callLeader is like call, for a request that only the leader can serve.
//
// A node that has not applied this node's registration denies the request as if this node had been
// removed. That can be a former leader, or a new one that is still applying its log. Because
// callers treat a denial as final, callLeader then checks the other node's state. If that is recent
// enough, it repeats the request once. Otherwise it reports that the node is not the leader, so
// that the caller retries.
func (c *Control) callLeader(ctx context.Context, node disk.ID, method uint16, payload []byte,
	timeout time.Duration) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.call(ctx, node, method, payload, timeout)
	if !errs.Is(err, errs.Denied) {
		return response, err
	}
	s := c.State()
	hello, helloErr := c.call(ctx, node, methodHello, appendGenerationID(nil, s.gen.generationID), callTimeout)
	if helloErr != nil {
		return new(reply), nil
	}
	isUpToDate := cmp.Or(hello.gen.compare(s.gen.generationID), cmp.Compare(hello.index, s.Applied)) >= 0
	if hello.known || isUpToDate {
		return c.call(ctx, node, method, payload, timeout) // The node may have caught up since the denial.
	}
	return new(reply), nil
}

// updateLeaderHint updates the leader hint from a node's reply.
func (c *Control) updateLeaderHint(node disk.ID, response *reply) {
	leader := response.leader
	if response.isLeader {
		leader = node
	}
	isOfOlderGeneration := response.gen.compare(generationOf(c.State().Revision())) < 0
	if isOfOlderGeneration || c.CheckHistory(node) != nil {
		leader = disk.ID{} // That leader has another history.
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isOtherNode(leader) {
		c.leaderHint = leader
	} else if c.leaderHint == node {
		c.leaderHint = disk.ID{}
	}
}

// leaderNode returns the node of the last known leader, which may be this node, or zero if it is
// unknown.
func (c *Control) leaderNode() disk.ID {
	c.mu.Lock()
	hint := c.leaderHint
	list := slices.Collect(maps.Values(c.voters))
	c.mu.Unlock()
	s := c.State()
	for _, v := range list {
		if _, id := v.raft.LeaderWithID(); id != "" {
			if node := s.nodeOf(id); node != (disk.ID{}) {
				return node
			}
		}
	}
	return hint
}

// Handle serves a request that another node sent with Call. from is the sender's
// authenticated node ID. A removed node is rejected with an error of kind Denied.
func (c *Control) Handle(ctx context.Context, from disk.ID, method uint16, payload []byte) ([]byte, error) {
	s := c.State()
	response := &reply{gen: s.gen.generationID, index: s.Applied, leader: c.leaderNode()}
	_, response.known = s.Node(from)
	if err := c.authorize(response.known, from, method, payload); err != nil {
		return nil, err
	}

	var err error
	switch method {
	case methodHello:
		err = c.handleHello(payload, response)
	case methodChange:
		c.handleChange(ctx, payload, response)
	case methodIndex:
		c.handleIndex(ctx, response)
	case methodReport:
		err = c.handleReport(ctx, from, payload, response)
	case methodCopied:
		err = c.handleCopied(ctx, from, payload, response)
	case methodState:
		err = c.handleState(s, payload, response)
	case methodEvacuate:
		err = c.handleEvacuate(ctx, payload, response)
	case methodFollow, methodChanges:
		err = c.handleFollow(ctx, payload, response, method == methodChanges)
	case methodConfirm:
		err = c.handleConfirm(ctx, payload, response)
	case methodRunStatus:
		err = c.handleRunStatus(ctx, from, payload, response)
	case methodPublic:
		err = c.handlePublicState(s, payload, response)
	case methodStop:
		err = c.handleStop(payload, response)
	case methodAbsorb:
		err = c.handleAbsorb(ctx, from, payload, response)
	default:
		err = errs.E("cluster.Handle", errs.Unsupported, "no such method")
	}

	if err != nil {
		return nil, err
	}
	return response.encode(), nil
}

// authorize checks that the sender may make a request. An unregistered node may only register
// itself, send hellos and send reports. A node with a diverged history may only compare and rejoin.
func (c *Control) authorize(known bool, from disk.ID, method uint16, payload []byte) error {
	if err := c.CheckHistory(from); err != nil && method != methodHello && method != methodState && method != methodAbsorb {
		return err
	}
	if known || !c.State().Initialized() || method == methodHello || method == methodReport {
		return nil
	}
	if method == methodChange {
		if cmd, err := decodeCommand(payload); err == nil && cmd.op == opPutNode && cmd.node.ID == from {
			return nil
		}
	}
	return errs.E("cluster.Handle", errs.Denied, "the node is not a member of the cluster")
}

// handleHello replies with the Raft servers that run in this process.
func (c *Control) handleHello(payload []byte, response *reply) error {
	other, err := decodeGenerationID(payload)
	if err != nil {
		return err
	}
	if other.compare(response.gen) > 0 {
		c.wakeAgent()
	}
	c.mu.Lock()
	for _, v := range c.voters {
		response.servers = append(response.servers, string(v.id))
	}
	c.mu.Unlock()
	slices.Sort(response.servers)
	response.isLeader = c.localLeader() != nil
	response.hasLeader = c.HasLeader()
	response.clock = c.clocks.now().UnixMilli()
	return nil
}

// handleChange applies a change if this process is the leader.
func (c *Control) handleChange(ctx context.Context, payload []byte, response *reply) {
	v := c.localLeader()
	if v == nil {
		return
	}
	cmd, err := decodeCommand(payload)
	if errs.Is(err, errs.Unsupported) {
		response.isLeader = true
		response.err = errs.E("cluster.Handle", errs.Unsupported,
			"the control plane leader runs a version that does not support this change; upgrade all nodes first")
		return
	}

	if err != nil || cmd.changeID == (changeID{}) {
		response.isLeader = true
		response.err = errs.E("cluster.Handle", errs.Invalid, "the control plane request is malformed or has no ID")
		return
	}

	result, index, err := c.submitToLocalLeader(ctx, v, bytes.Clone(payload), c.config.ChangeTimeout)
	c.setReplyResult(response, err)
	if response.isLeader && err == nil {
		response.index = index
		response.gen = c.State().gen.generationID
		response.result = encodeResult(result)
	}
}

// setReplyResult records the result of a leader-only operation in response. If the operation had no
// effect, the reply lets the caller retry on another leader.
func (c *Control) setReplyResult(response *reply, err error) {
	if hadNoEffect(err) {
		response.leader = disk.ID{}
		return
	}
	response.isLeader = true
	if err != nil {
		response.err = toCallerError(err)
	}
}

// handleIndex replies with the current index if this process is the leader.
func (c *Control) handleIndex(ctx context.Context, response *reply) {
	v := c.localLeader()
	if v == nil || ctx.Err() != nil {
		return
	}
	err := c.syncWithLog(v, callTimeout)
	c.setReplyResult(response, err)
	if err == nil {
		s := c.State()
		response.index = s.Applied
		response.gen = s.gen.generationID
	}
}

// encodeLogPosition encodes a log index together with the generation (Raft cluster) that the index
// belongs to.
func encodeLogPosition(gen generationID, index uint64) []byte {
	b := fields.AppendBytes(nil, 1, appendGenerationID(nil, gen))
	return fields.AppendUint(b, 2, index)
}

func decodeLogPosition(payload []byte) (gen generationID, index uint64, err error) {
	err = eachField(payload, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			gen, err = decodeGenerationID(f.bytes)
		case 2:
			index = f.integer
		default:
			return false, nil
		}
		return true, err
	})
	return gen, index, err
}

// handleCopied waits until the local drives have written the state up to the requested log index,
// and replies with the drives that have.
func (c *Control) handleCopied(ctx context.Context, from disk.ID, payload []byte, response *reply) error {
	gen, index, err := decodeLogPosition(payload)
	if err != nil {
		return err
	}
	c.Follower.observeIndex(from, gen, index)
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	if c.waitForIndex(ctx, gen, index) != nil || c.State().gen.generationID != gen {
		return nil
	}
	response.drives = c.driveNumbers(c.awaitCopies(index))
	return nil
}

// waitForIndex waits until this process has applied the given log index of the given generation
// (Raft cluster). It also returns if this process has moved on to a later generation.
func (c *Control) waitForIndex(ctx context.Context, gen generationID, index uint64) error {
	for {
		changed := c.Changed()
		s := c.State()
		order := s.gen.compare(gen)
		reached := order > 0 || (order == 0 && s.Applied >= index)
		if s.Initialized() && reached {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errs.E("cluster", errs.Unavailable, "this node has not received the latest control plane state yet")
		case <-c.closing:
			return errs.E("cluster", errs.Unavailable, "the control plane is closed")
		}
	}
}

// queryRemoteCopies asks the other nodes that have any of the given drives which of their drives
// have stored the state up to a log index. It adds those drives to stored, until enough returns
// true.
func (c *Control) queryRemoteCopies(ctx context.Context, index uint64, queried, stored []uint16,
	enough func(stored []uint16) bool) ([]uint16, bool) {
	s := c.State()
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	var queries sync.WaitGroup
	defer queries.Wait()
	defer cancel()
	replies := make(chan []uint16, len(s.nodes))
	waiting := 0
	isQueried := func(d drive) bool { return slices.Contains(queried, d.Num) }
	for _, n := range s.nodes {
		if n.ID == c.self() || !slices.ContainsFunc(s.DrivesOf(n.ID), isQueried) {
			continue
		}
		waiting++
		queries.Go(func() {
			response, err := c.call(ctx, n.ID, methodCopied, encodeLogPosition(s.gen.generationID, index), copyTimeout)
			if err != nil {
				replies <- nil
				return
			}
			replies <- response.drives
		})
	}

	for ; waiting > 0; waiting-- {
		stored = append(stored, <-replies...)
		if enough(stored) {
			return stored, true
		}
	}
	return stored, false
}

func evacuateRequest(num uint16) []byte { return protowire.AppendVarint(nil, uint64(num)) }

// handleEvacuate moves a voter off a drive if this process is the leader.
func (c *Control) handleEvacuate(ctx context.Context, payload []byte, response *reply) error {
	num, size := protowire.ConsumeVarint(payload)
	if size < 0 || num > math.MaxUint16 {
		return errMalformed()
	}
	if c.localLeader() == nil {
		return nil
	}
	c.setReplyResult(response, c.evacuateLocally(ctx, uint16(num)))
	return nil
}
