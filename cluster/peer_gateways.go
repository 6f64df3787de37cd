package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// This file implements the gateway's view of the control plane in a finalized cluster. A gateway
// holds the state without secrets, and keeps it current by polling a node for new changes. It runs
// no Raft server, because the log contains the secrets. gatewayChanges lists the changes that it
// may request. Before finalization, gateways are learners, as builds before version 1 expect.

// SecretCollection is the name prefix of collections whose document values are withheld from
// gateways.
const SecretCollection = "secret-"

// gatewayChanges lists the changes that a gateway may request: its clients' bucket operations and
// its own registration. Only storage nodes may request other changes. For admin requests, a gateway
// forwards the request with the operator's signature, and the receiving node authorizes it.
var gatewayChanges = map[opCode]bool{
	opCreateBucket: true, opBeginDelete: true, opFinishDelete: true, opReopen: true, opSetVersioning: true, opSetConfig: true,
	opPutNode: true, // see GatewayMay
}

// GatewayMay checks whether a gateway may request an encoded change. If not, the error is of kind
// Denied.
func GatewayMay(from disk.ID, change []byte) error {
	const op = "cluster.GatewayMay"
	c, err := decodeCommand(change)
	switch {
	case err != nil:
		return errs.Wrap(op, err)
	case c.op == opPutDocument && c.collection == bucketCollection:
		return nil
	case !gatewayChanges[c.op]:
		return errs.E(op, errs.Denied, fmt.Sprintf("a gateway is not allowed to request this change (command %d)", c.op))
	case c.op == opPutNode && (c.node.ID != from || c.node.Roles&RoleStorage != 0):
		return errs.E(op, errs.Denied, "a gateway can register only itself, and only as a gateway")
	}
	return nil
}

const (
	followWait  = time.Second // how long a follow request waits for a change
	followBytes = 4 << 20     // bytes of changes per response; a single change may exceed it
	maxRecent   = 1024        // number of changes retained for other processes
	recentBytes = 16 << 20    // total size of the retained changes
)

// recentChange is an applied change.
type recentChange struct {
	prev, index uint64
	raw         []byte
	redacted    []byte // the form that gateways receive; usually the same slice as raw
}

// recentChanges holds the latest changes, without gaps.
type recentChanges struct {
	list  []recentChange
	bytes int
}

// add appends a change. It is called for every published change, with Control.mu held.
func (r *recentChanges) add(prev uint64, raw []byte, s *State, redact func([]byte) []byte) {
	if n := len(r.list); n > 0 && r.list[n-1].index != prev || raw == nil {
		*r = recentChanges{}
	}
	if raw == nil {
		return
	}
	x := recentChange{prev, s.Applied, raw, redactChange(raw, s, redact)}
	r.list = append(r.list, x)
	for r.bytes += len(x.raw); len(r.list) > 1 && (len(r.list) > maxRecent || r.bytes > recentBytes); r.list = r.list[1:] {
		r.bytes -= len(r.list[0].raw)
	}
}

// since returns the changes after the given log index, as many as fit in a response. It returns
// false if some of those changes are no longer retained.
func (r *recentChanges) since(index uint64) (list []recentChange, ok bool) {
	i := slices.IndexFunc(r.list, func(x recentChange) bool { return x.prev == index })
	if i < 0 {
		return nil, false
	}
	size := 0
	for _, x := range r.list[i:] {
		if size += len(x.raw); size > followBytes && len(list) > 0 {
			break
		}
		list = append(list, x)
	}
	return list, true
}

// redactChange returns a change with its secrets removed. Applying the result to a redacted state
// has the same effect as applying the original change to the full state. If the original is a
// document write that was rejected, the result is a no-op. Otherwise the gateway might accept the
// write, because the smaller redacted value could pass the size limits.
func redactChange(raw []byte, s *State, redact func([]byte) []byte) []byte {
	c, err := decodeCommand(raw)
	if err != nil {
		return raw // The gateway will fail to decode it too.
	}
	switch c.op {
	case opInit, opPutKey:
		c.key.Secret = ""
	case opPutTrust:
		c.value = redact(c.value)
	case opPutDocument:
		if d, _ := s.Document(c.collection, c.document); c.value != nil && d.Revision != s.Applied {
			c = &command{op: opBarrier}
		} else if c.value == nil || !strings.HasPrefix(c.collection, SecretCollection) {
			return raw
		} else {
			c.value = []byte{}
		}
	default:
		return raw
	}
	return c.encode()
}

// public returns the state without its secret keys and trust secrets. It does not redact documents.
func (s *State) public(redact func([]byte) []byte) *State {
	p := *s
	p.keys = map[string]AccessKey{}
	for id, k := range s.keys {
		k.Secret = ""
		p.keys[id] = k
	}
	if s.trust != nil {
		p.trust = redact(s.trust)
	}
	return &p
}

// redactTrust redacts the trust state for gateways.
func (k *Control) redactTrust(trust []byte) []byte {
	if k.c.PublicTrust == nil {
		return []byte{}
	}
	return k.c.PublicTrust(trust)
}

// handlePublicState returns a page of the state to a gateway. It removes the secrets if the cluster
// is finalized, because gateways then no longer need them.
func (k *Control) handlePublicState(s *State, payload []byte, r *reply) error {
	return k.handleStateFor(s, payload, r, s.Supports(upgrade.GatewayRole))
}

// followRequest encodes a request for new changes. The request holds the generation (see
// generationID) and the log index of the requester's state.
func followRequest(s *State) []byte { return copiedRequest(s.gen.generationID, s.Applied) }

// handleFollow returns the changes after the requested index, waiting up to followWait for one. A
// reply with no changes but a different index means that the requester must fetch the whole state.
func (k *Control) handleFollow(ctx context.Context, payload []byte, r *reply, withSecrets bool) error {
	gen, index, err := decodeCopiedRequest(payload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, followWait)
	defer cancel()
	for {
		changed := k.Changed()
		s := k.State()
		r.gen, r.index = s.gen.generationID, s.Applied
		if s.gen.generationID != gen || s.Applied > index {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		case <-k.closing:
			return nil
		}
	}
	if r.gen != gen {
		return nil
	}
	k.mu.Lock()
	list, _ := k.recent.since(index)
	k.mu.Unlock()
	for _, x := range list {
		raw := x.redacted
		if withSecrets {
			raw = x.raw
		}
		r.changes = append(r.changes, fields.AppendBytes(fields.AppendUint(nil, 1, x.index), 2, raw))
	}
	return nil
}

// follows reports whether this process polls for changes, which a gateway does in a finalized
// cluster.
func (k *Control) follows() bool { return k.c.Gateway && k.State().Supports(upgrade.GatewayRole) }

// followChanges keeps the state of a gateway up to date until Close.
func (k *Control) followChanges() {
	ctx, cancel := k.untilClosed()
	defer cancel()
	for failed := 0; ctx.Err() == nil; {
		changed := k.Changed()
		if !k.follows() || k.Behind() != nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if !k.followOnce(ctx, failed) {
			failed++
			select { // The queried node is unreachable. Wait before the next attempt.
			case <-time.After(heartbeat / 2):
			case <-ctx.Done():
			}
		}
	}
}

// followOnce polls one node for changes. It prefers the leader, and alternates with the other
// storage nodes after a failure. It returns false if the node did not respond or has an older
// state.
func (k *Control) followOnce(ctx context.Context, failed int) bool {
	node := k.leaderNode()
	if s := k.State(); !s.isStorageNode(node) || failed%2 == 1 {
		var list []disk.ID
		for _, n := range s.nodes {
			if n.Roles&RoleStorage != 0 && n.ID != k.self() {
				list = append(list, n.ID)
			}
		}
		if len(list) == 0 {
			return false
		}
		node = list[failed/2%len(list)]
	}
	s := k.State()
	r, err := k.fetchChanges(ctx, node, followWait+callTimeout)
	if err != nil {
		k.log.Debug("failed to fetch control plane changes from a node", "node", node, "err", err)
		return false
	}
	switch {
	case len(r.changes) > 0:
	case r.gen.compare(s.gen.generationID) > 0 || r.gen == s.gen.generationID && r.index > s.Applied:
		k.pullState(ctx, node)
	case r.gen != s.gen.generationID || r.index < s.Applied:
		return false // The node is behind this process.
	}
	return true
}

// applyFollowed applies a change received from a node, and returns the new state and the command.
// unknown is Config.unknown.
func applyFollowed(s *State, b []byte, unknown opCode) (next *State, raw []byte, err error) {
	var index uint64
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			index = f.u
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
	c, err := decodeSupported(raw, unknown)
	if err != nil {
		return s, nil, err
	}
	next, _ = s.applyOnce(index, c)
	return next, raw, nil
}

// recordUnsupportedChange records that this build cannot decode a change.
func (k *Control) recordUnsupportedChange(err error) {
	err = &errs.Error{
		Op:   "cluster.follow",
		Kind: errs.Unsupported,
		Msg:  "a control plane change requires a newer version; until you upgrade this gateway, it cannot apply further changes",
		Err:  err,
	}
	if k.applyErr.Swap(&err) == nil {
		k.log.Error(errs.Public(err), "err", err)
	}
}

// manageGatewayServer runs a gateway's Raft server until the cluster is finalized, and then stops
// it.
func (k *Control) manageGatewayServer() {
	switch s := k.State(); {
	case !s.Initialized():
	case s.Supports(upgrade.GatewayRole):
		if k.stopVoter(0, nil) { // The state came from the log, so it still contains secrets.
			k.mu.Lock()
			k.installState(k.State().public(k.redactTrust))
			k.mu.Unlock()
		}
	default:
		k.startInMemoryServer()
	}
}
