package cluster

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file implements the gateway's view of the control plane. A gateway holds the state without
// secrets, and keeps it current by polling a node for new changes. It runs no Raft server, because
// the log contains the secrets. gatewayChanges lists the changes that it may request.

// SecretCollection is the name prefix of collections whose document values are withheld from
// gateways.
const SecretCollection = "secret-"

// gatewayChanges lists the changes that a gateway may request: its clients' bucket operations and
// its own registration. Only storage nodes may request other changes. For admin requests, a gateway
// forwards the request with the operator's signature, and the receiving node authorizes it.
var gatewayChanges = map[opCode]bool{
	opCreateBucket:  true,
	opBeginDelete:   true,
	opFinishDelete:  true,
	opReopen:        true,
	opSetVersioning: true,
	opSetConfig:     true,
	opPutNode:       true, // see GatewayMay
}

// GatewayMay checks whether a gateway may request an encoded change. If not, the error is of kind
// Denied.
func GatewayMay(from disk.ID, change []byte) error {
	const op = "cluster.GatewayMay"
	cmd, err := decodeCommand(change)
	switch {
	case err != nil:
		return errs.Wrap(op, err)
	case cmd.op == opPutDocument && cmd.collection == bucketCollection:
		return nil
	case cmd.op == opTransaction && !cmd.transaction.writesAny(func(c string) bool { return c != bucketCollection }):
		return nil
	case !gatewayChanges[cmd.op]:
		return errs.E(op, errs.Denied, fmt.Sprintf("a gateway is not allowed to request this change (command %d)", cmd.op))
	case cmd.op == opPutNode && (cmd.node.ID != from || cmd.node.Roles&RoleStorage != 0):
		return errs.E(op, errs.Denied, "a gateway can register only itself, and only as a gateway")
	}
	return nil
}

const (
	followWait       = time.Second // how long a follow request waits for a change
	maxFollowBytes   = 4 << 20     // bytes of changes per response; a single change may exceed it
	maxRecentChanges = 1024        // number of changes retained for other processes
	maxRecentBytes   = 16 << 20    // total size of the retained changes
)

// recentChange is an applied change.
type recentChange struct {
	prevIndex uint64 // log index of the previous change
	index     uint64
	raw       []byte // the encoded command
	redacted  []byte // the form that gateways receive; usually the same slice as raw
}

// recentChanges holds the latest changes, without gaps.
type recentChanges struct {
	list  []recentChange
	bytes int
}

// add appends a change. It is called for every published change, with Control.mu held.
func (r *recentChanges) add(prev uint64, raw []byte, s *State, redactTrust func([]byte) []byte) {
	hasGap := len(r.list) > 0 && r.list[len(r.list)-1].index != prev
	if hasGap || raw == nil {
		*r = recentChanges{}
	}
	if raw == nil {
		return
	}

	r.list = append(r.list, recentChange{
		prevIndex: prev,
		index:     s.Applied,
		raw:       raw,
		redacted:  redactChange(raw, s, redactTrust),
	})
	r.bytes += len(raw)
	for len(r.list) > 1 && (len(r.list) > maxRecentChanges || r.bytes > maxRecentBytes) {
		r.bytes -= len(r.list[0].raw)
		r.list = r.list[1:]
	}
}

// since returns the changes after the given log index, as many as fit in a response. It returns
// false if some of those changes are no longer retained.
func (r *recentChanges) since(index uint64) (list []recentChange, ok bool) {
	i := slices.IndexFunc(r.list, func(change recentChange) bool { return change.prevIndex == index })
	if i < 0 {
		return nil, false
	}
	size := 0
	for _, change := range r.list[i:] {
		size += len(change.raw)
		if size > maxFollowBytes && len(list) > 0 {
			break
		}
		list = append(list, change)
	}
	return list, true
}

// redactChange returns a change with its secrets removed. Applying the result to a redacted state
// has the same effect as applying the original change to the full state. If the original is a
// document write that was rejected, the result is a no-op. Otherwise the gateway might accept the
// write, because the smaller redacted value could pass the size limits.
func redactChange(raw []byte, s *State, redactTrust func([]byte) []byte) []byte {
	cmd, err := decodeCommand(raw)
	if err != nil {
		return raw // The gateway will fail to decode it too.
	}
	switch cmd.op {
	case opInit, opPutKey:
		cmd.key.Secret = ""
	case opPutTrust:
		cmd.value = redactTrust(cmd.value)
	case opPutDocument:
		d, _ := s.Document(cmd.collection, cmd.document)
		switch {
		case cmd.value == nil: // A deletion has no secret.
			return raw
		case d.Revision != s.Applied: // The write was rejected.
			cmd = &command{op: opBarrier}
		case strings.HasPrefix(cmd.collection, SecretCollection):
			cmd.value = []byte{}
		default:
			return raw
		}
	case opTransaction:
		if !cmd.transaction.redact(s) {
			cmd = &command{op: opBarrier}
		}
	default:
		return raw
	}
	return cmd.encode()
}

// withoutSecrets returns the state without its secret keys and trust secrets. It does not redact
// documents.
func (s *State) withoutSecrets(redactTrust func([]byte) []byte) *State {
	redacted := *s
	redacted.keys = map[string]AccessKey{}
	for id, key := range s.keys {
		key.Secret = ""
		redacted.keys[id] = key
	}
	if s.trust != nil {
		redacted.trust = redactTrust(s.trust)
	}
	return &redacted
}

// redactTrust redacts the trust state for gateways.
func (c *Control) redactTrust(trust []byte) []byte {
	if c.config.PublicTrust == nil {
		return []byte{}
	}
	return c.config.PublicTrust(trust)
}

// handlePublicState returns a page of the state to a gateway. It removes the secrets, unless the
// gateway may need them; see State.AtVersionZero.
func (c *Control) handlePublicState(s *State, payload []byte, response *reply) error {
	return c.replyWithState(s, payload, response, !s.AtVersionZero())
}

// followRequest encodes a request for new changes. The request holds the generation (see
// generationID) and the log index of the requester's state.
func followRequest(s *State) []byte { return encodeLogPosition(s.gen.generationID, s.Applied) }

// handleFollow returns the changes after the requested index, waiting up to followWait for one. A
// reply with no changes but a different index means that the requester must fetch the whole state.
func (c *Control) handleFollow(ctx context.Context, payload []byte, response *reply, withSecrets bool) error {
	gen, index, err := decodeLogPosition(payload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, followWait)
	defer cancel()
	for {
		changed := c.Changed()
		s := c.State()
		response.gen = s.gen.generationID
		response.index = s.Applied
		if s.gen.generationID != gen || s.Applied > index {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		case <-c.closing:
			return nil
		}
	}

	if response.gen != gen {
		return nil
	}
	c.mu.Lock()
	list, _ := c.recentChanges.since(index)
	c.mu.Unlock()

	for _, change := range list {
		raw := change.redacted
		if withSecrets {
			raw = change.raw
		}
		entry := fields.AppendUint(nil, 1, change.index)
		entry = fields.AppendBytes(entry, 2, raw)
		response.changes = append(response.changes, entry)
	}
	return nil
}

// followChanges keeps the state of a gateway up to date until Close.
func (c *Control) followChanges() {
	ctx, cancel := c.untilClosed()
	defer cancel()
	failures := 0
	for ctx.Err() == nil {
		changed := c.Changed()
		if !c.State().Initialized() || c.Behind() != nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if !c.followOnce(ctx, failures) {
			failures++
			select { // The queried node is unreachable. Wait before the next attempt.
			case <-time.After(baseInterval / 2):
			case <-ctx.Done():
			}
		}
	}
}

// followOnce polls one node for changes. It prefers the leader, and alternates with the other
// storage nodes after a failure. It returns false if the node did not respond or has an older
// state.
func (c *Control) followOnce(ctx context.Context, failures int) bool {
	node := c.leaderNode()
	skipsLeader := failures%2 == 1
	if s := c.State(); !s.isStorageNode(node) || skipsLeader {
		var list []disk.ID
		for _, n := range s.nodes {
			if n.Roles&RoleStorage != 0 && n.ID != c.self() {
				list = append(list, n.ID)
			}
		}
		if len(list) == 0 {
			return false
		}
		node = list[(failures/2)%len(list)] // Every second failure advances to the next node.
	}

	s := c.State()
	response, err := c.fetchChanges(ctx, node, followWait+callTimeout)
	if err != nil {
		c.log.Debug("failed to fetch control plane changes from a node", "node", node, "err", err)
		return false
	}
	if len(response.changes) > 0 {
		return true
	}

	order := cmp.Or(response.gen.compare(s.gen.generationID), cmp.Compare(response.index, s.Applied))
	if order > 0 { // The node is ahead, but no longer has the changes.
		return c.pullState(ctx, node)
	}
	return order == 0
}

// applyFollowed applies a change received from a node, and returns the new state and the command.
// For unsupportedOp, see decodeSupported.
func applyFollowed(s *State, b []byte, unsupportedOp opCode) (next *State, raw []byte, err error) {
	var index uint64
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			index = f.integer
		case 2:
			raw = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	if err != nil || index <= s.Applied {
		return s, nil, err
	}

	cmd, err := decodeSupported(raw, unsupportedOp)
	if err != nil {
		return s, nil, err
	}
	next, _ = s.applyOnce(index, cmd)
	return next, raw, nil
}

// recordUnsupportedChange records that this build cannot decode a change.
func (c *Control) recordUnsupportedChange(err error) {
	err = &errs.Error{
		Op:   "cluster.follow",
		Kind: errs.Unsupported,
		Msg:  "a control plane change requires a newer version; until you upgrade this gateway, it cannot apply further changes",
		Err:  err,
	}
	if c.applyErr.Swap(&err) == nil {
		c.log.Error(errs.Public(err), "err", err)
	}
}
