package cluster

import (
	"bytes"
	"context"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file transfers the whole state to another process. The state may exceed the message size, so
// documents are sent in pages that all come from one state. If either side is an older build, the
// state is sent in one message.

const (
	statePage         = 8 << 20 // bytes of documents per response
	maxRetainedStates = 4       // states retained for transfers in progress
)

// statePageRequest requests one page of a state. The gen and index fields identify the state. The
// field called after holds the name of the last document received, and the page starts with the
// next one.
type statePageRequest struct {
	pages bool // The requester supports paging.
	gen   generationID
	index uint64
	after []byte // nil for the first page
}

func (q *statePageRequest) encode() []byte {
	b := fields.AppendBool(nil, 1, q.pages)
	b = fields.AppendBytes(b, 2, appendGenerationID(nil, q.gen))
	return fields.AppendBytes(fields.AppendUint(b, 3, q.index), 4, q.after)
}

func decodeStatePageRequest(b []byte) (q statePageRequest, err error) {
	return q, eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			q.pages = f.u != 0
		case 2:
			q.gen, err = decodeGenerationID(f.bytes)
		case 3:
			q.index = f.u
		case 4:
			q.after = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
}

// fetchState fetches the encoded state of another node. It returns nil on failure.
func (k *Control) fetchState(ctx context.Context, node disk.ID) (raw []byte) {
	q := statePageRequest{pages: true}
	method := uint16(methodState)
	if k.c.Gateway {
		method = methodPublic
	}
	for {
		r, err := k.call(ctx, node, method, q.encode(), callTimeout)
		if method == methodPublic && errs.Is(err, errs.Unsupported) { // a build before version 1
			method = methodState
			continue
		}
		if err != nil || len(r.state) == 0 {
			return nil
		}
		raw = append(raw, r.state...)
		if len(r.more) == 0 {
			return raw
		}
		if bytes.Compare(r.more, q.after) <= 0 {
			return nil // The peer is not making progress.
		}
		q.gen, q.index, q.after = r.gen, r.index, r.more
	}
}

// handleState replies with the state, or one page of it. The reply is empty if the requested state
// is no longer retained. It is also empty on a gateway, because a node that adopted a gateway's
// redacted state would lose the secrets.
func (k *Control) handleState(s *State, payload []byte, r *reply) error {
	if k.follows() {
		return nil
	}
	return k.handleStateFor(s, payload, r, false)
}

// handleStateFor implements handleState. If public is set, it removes the secrets.
func (k *Control) handleStateFor(s *State, payload []byte, r *reply, public bool) error {
	q, err := decodeStatePageRequest(payload)
	if err != nil || !s.Initialized() {
		return err
	}
	if !q.pages {
		if public { // Only nodes request an unpaged state.
			return errs.E("cluster.Handle", errs.Invalid, "a gateway must use paginated requests to fetch the control plane state")
		}
		r.state = s.encode()
		return nil
	}
	if q.after != nil {
		if s = k.retainedState(q.gen, q.index); s == nil {
			return nil
		}
	} else {
		base := s
		if public {
			base = s.public(k.redactTrust)
		}
		r.state = base.encodeBase()
	}
	r.gen, r.index = s.gen.generationID, s.Applied
	page, more := s.documents.page(q.after, k.c.statePage, public)
	r.state, r.more = append(r.state, page...), more
	if more != nil && q.after == nil {
		k.mu.Lock()
		k.retainedStates = append(k.retainedStates, s)
		k.retainedStates = k.retainedStates[max(0, len(k.retainedStates)-maxRetainedStates):]
		k.mu.Unlock()
	}
	return nil
}

// isMissingSecrets reports whether s is a gateway's redacted state.
func (s *State) isMissingSecrets() (missing bool) {
	s.documents.tree.Root().WalkPrefix([]byte(SecretCollection), func(_ []byte, v any) bool {
		missing = len(v.(*Document).Value) == 0
		return missing
	})
	return missing
}

// retainedState returns the state of a transfer in progress, or nil if it is no longer retained.
func (k *Control) retainedState(gen generationID, index uint64) *State {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.retainedStates {
		if s.gen.generationID == gen && s.Applied == index {
			return s
		}
	}
	return nil
}

// page encodes documents in name order, starting after the given name, until the output has reached
// the given size in bytes. If it stops early, the second result is the name of the last document
// that it encoded.
func (s documents) page(after []byte, size int, public bool) (b, more []byte) {
	it := s.tree.Root().Iterator()
	it.SeekLowerBound(after)
	for {
		name, v, ok := it.Next()
		if !ok {
			return b, nil
		}
		if bytes.Equal(name, after) {
			continue
		}
		d := v.(*Document)
		if public && strings.HasPrefix(d.Collection, SecretCollection) {
			d = &Document{Collection: d.Collection, Key: d.Key, Revision: d.Revision, Value: []byte{}}
		}
		if b = d.append(b); len(b) >= size {
			return b, bytes.Clone(name)
		}
	}
}
