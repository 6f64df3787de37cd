package cluster

import (
	"bytes"
	"context"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file transfers the whole state to another process. The state may exceed the message size, so
// documents are sent in pages that all come from one state.

const (
	defaultStatePageBytes = 8 << 20 // bytes of documents per response
	maxRetainedStates     = 4       // states retained for transfers in progress
)

// statePageRequest requests one page of a state. The gen and index fields identify the state. The
// page starts after the document that lastDocument names.
type statePageRequest struct {
	gen          generationID
	index        uint64
	lastDocument []byte // nil for the first page
}

func (q *statePageRequest) encode() []byte {
	b := fields.AppendBool(nil, 1, true) // Release 0.8.0 sends pages only if this is set.
	b = fields.AppendBytes(b, 2, appendGenerationID(nil, q.gen))
	b = fields.AppendUint(b, 3, q.index)
	return fields.AppendBytes(b, 4, q.lastDocument)
}

func decodeStatePageRequest(b []byte) (request statePageRequest, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1: // It is always set.
		case 2:
			request.gen, err = decodeGenerationID(f.bytes)
		case 3:
			request.index = f.integer
		case 4:
			request.lastDocument = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, err
	})
	return request, err
}

// fetchState fetches the encoded state of another node. It returns nil on failure.
func (c *Control) fetchState(ctx context.Context, node disk.ID) (raw []byte) {
	var request statePageRequest
	method := uint16(methodState)
	if c.config.Gateway {
		method = methodPublic
	}

	for {
		response, err := c.call(ctx, node, method, request.encode(), callTimeout)
		if err != nil || len(response.state) == 0 {
			return nil
		}
		raw = append(raw, response.state...)
		if len(response.nextPageAfter) == 0 {
			return raw
		}
		if bytes.Compare(response.nextPageAfter, request.lastDocument) <= 0 {
			return nil // The peer is not making progress.
		}
		request.gen = response.gen
		request.index = response.index
		request.lastDocument = response.nextPageAfter
	}
}

// handleState replies with the state, or one page of it. The reply is empty if the requested state
// is no longer retained. It is also empty on a gateway, because a node that adopted a gateway's
// redacted state would lose the secrets.
func (c *Control) handleState(s *State, payload []byte, response *reply) error {
	if c.config.Gateway {
		return nil
	}
	return c.replyWithState(s, payload, response, false)
}

// replyWithState implements handleState. If redact is set, it removes the secrets.
func (c *Control) replyWithState(s *State, payload []byte, response *reply, redact bool) error {
	request, err := decodeStatePageRequest(payload)
	if err != nil || !s.Initialized() {
		return err
	}

	if request.lastDocument != nil {
		s = c.retainedState(request.gen, request.index)
		if s == nil {
			return nil
		}
	} else {
		base := s
		if redact {
			base = s.withoutSecrets(c.redactTrust)
		}
		response.state = base.encodeBase()
	}

	response.gen = s.gen.generationID
	response.index = s.Applied
	page, nextPageAfter := s.documents.page(request.lastDocument, c.config.statePageBytes, redact)
	response.state = append(response.state, page...)
	response.nextPageAfter = nextPageAfter
	if nextPageAfter != nil && request.lastDocument == nil {
		// This is the first of several pages. Retain the state for the others.
		c.mu.Lock()
		c.retainedStates = append(c.retainedStates, s)
		surplus := max(0, len(c.retainedStates)-maxRetainedStates)
		c.retainedStates = c.retainedStates[surplus:]
		c.mu.Unlock()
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
func (c *Control) retainedState(gen generationID, index uint64) *State {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.retainedStates {
		if s.gen.generationID == gen && s.Applied == index {
			return s
		}
	}
	return nil
}

// page encodes documents in name order, starting after the given name, until the output has reached
// the given size in bytes. If it stops early, nextPageAfter is the name of the last document that
// it encoded.
func (docs documents) page(after []byte, size int, redact bool) (b, nextPageAfter []byte) {
	it := docs.tree.Root().Iterator()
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
		if redact && strings.HasPrefix(d.Collection, SecretCollection) {
			d = &Document{Collection: d.Collection, Key: d.Key, Revision: d.Revision, Value: []byte{}}
		}
		b = d.append(b)
		if len(b) >= size {
			return b, bytes.Clone(name)
		}
	}
}
