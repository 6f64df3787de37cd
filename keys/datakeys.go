package keys

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/upkeep/verify"
)

// ObjectEncryption returns the server-side encryption of this process.
//
// Only nodes have the keys that wrap data keys. A gateway generates data keys itself and asks a
// node to wrap and unwrap them; package sse caches the results for a minute. On a node,
// ObjectEncryption also starts serving these requests. At most half of the requestSlots can wait for
// an external KMS.
func (m *Manager) ObjectEncryption(buffers *bufpool.Pool, requestSlots int) *sse.KeyManager {
	c := sse.Config{Buffers: buffers, MaxWaiting: requestSlots / 2}
	mesh := m.c.Mesh
	if m.isGateway() {
		c.Master = func(id string) (crypt.KMS, error) { return remoteKMS{mesh, id}, nil }
		return sse.New(c)
	}
	if mesh != nil {
		mesh.Handle(peer.MethodDataKey, func(ctx context.Context, q []byte) ([]byte, error) { return serveDataKey(ctx, m.resolver, q) })
	}
	c.Master = m.resolver.ForWrapping
	c.Unwrapper = m.resolver.ForUnwrapping
	return sse.New(c)
}

// KeyCheck returns the part of the integrity check that finds missing keys, or nil on a gateway.
func (m *Manager) KeyCheck() verify.KeyCheck {
	if m.isGateway() {
		return nil
	}
	return NewChecker(m.resolver, m.c.Control.BucketByID).Check
}

// dataKeyRequest asks a node to wrap Key or to unwrap Wrapped.
type dataKeyRequest struct {
	By      string        `json:"by,omitempty"` // The key ID, or "" for the master keys.
	Context crypt.Context `json:"context"`
	Key     []byte        `json:"key,omitempty"`
	Wrapped []byte        `json:"wrapped,omitempty"`
}

// serveDataKey responds to a gateway's dataKeyRequest with the wrapped or unwrapped key.
func serveDataKey(ctx context.Context, r *Resolver, payload []byte) ([]byte, error) {
	const op = "keys.DataKey"
	var q dataKeyRequest
	if err := json.Unmarshal(payload, &q); err != nil {
		return nil, errs.E(op, errs.Invalid, "malformed request") // The cause is dropped because it may quote a key.
	}
	if !sse.WrapsDataKey(q.Context) { // The master keys also encrypt session tokens and the secrets of users.
		return nil, errs.E(op, errs.Denied, "a gateway can use the master keys only to encrypt and decrypt the data keys of objects")
	}
	if q.Wrapped != nil {
		by, err := r.ForUnwrapping(q.By, q.Wrapped)
		if err != nil {
			return nil, err
		}
		key, err := by.Unwrap(ctx, q.Wrapped, q.Context)
		if err != nil {
			return nil, err
		}
		return key.Bytes(), nil
	}
	by, err := r.ForWrapping(q.By)
	if err != nil {
		return nil, err
	}
	key, err := crypt.KeyOf(q.Key)
	if err != nil {
		return nil, err
	}
	return by.Wrap(ctx, key, q.Context)
}

// kmsCallTimeout is how long a gateway waits for a node that may be calling an external KMS. Unwrapping
// can take two requests, for each of which the node waits ten seconds.
const kmsCallTimeout = 21 * time.Second

// remoteKMS is the crypt.KMS of a gateway.
type remoteKMS struct {
	mesh *peer.Mesh
	id   string
}

// Wrap implements crypt.KMS.
func (r remoteKMS) Wrap(ctx context.Context, key crypt.Key, c crypt.Context) ([]byte, error) {
	return r.call(ctx, dataKeyRequest{By: r.id, Context: c, Key: key.Bytes()})
}

// Unwrap implements crypt.KMS.
func (r remoteKMS) Unwrap(ctx context.Context, wrapped []byte, c crypt.Context) (crypt.Key, error) {
	raw, err := r.call(ctx, dataKeyRequest{By: r.id, Context: c, Wrapped: wrapped})
	if err != nil {
		return crypt.Key{}, err
	}
	return crypt.KeyOf(raw)
}

func (r remoteKMS) call(ctx context.Context, q dataKeyRequest) ([]byte, error) {
	payload, err := json.Marshal(q)
	if err != nil {
		return nil, errs.As("keys.DataKey", errs.Internal, err)
	}
	if namedkeys.Name(r.id) == "" { // The node has the master keys itself.
		return r.mesh.CallAnyNode(ctx, peer.MethodDataKey, payload)
	}
	return r.mesh.CallAnyNodeWithin(ctx, peer.MethodDataKey, payload, kmsCallTimeout)
}
