package keys

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/rpc"
)

// Gateways store no secrets. For each access key that signs a request, a gateway asks a node for
// the key's identity and for the signing key of the day, region and service, and caches the result
// for a minute. A revoked key therefore works on a gateway for up to one more minute.
//
// An attacker who compromises a gateway can forge signatures for that day, but cannot use them to
// obtain secrets (see adminapi.SecretsRegion) or to create access keys, because nodes verify IAM and
// STS requests. Signature Version 2 needs the secret itself, so a node verifies each such
// signature.

const (
	keyLife           = time.Minute // how long a gateway caches a signing key
	unknownLife       = time.Second // how long a gateway caches that an access key does not exist
	maxKeys           = 4096        // maximum number of cache entries
	maxUnknownLookups = 8           // maximum concurrent lookups of access keys that the gateway has never seen
	lookupTimeout     = 5 * time.Second
	// maximum age of a signature's date; covers a URL that was presigned for a week
	oldestScope = 8 * 24 * time.Hour
)

// ConfigureVerifier sets the access keys that a signature verifier accepts. In a cluster it also
// makes a gateway fetch unknown keys from nodes, and makes a node serve these requests. source
// is nil in a standalone server.
func (m *Manager) ConfigureVerifier(c *auth.Config, source freshness.Source) {
	mesh, refresh := m.c.Mesh, m.c.Control.Refresh
	c.SessionKeys = allKeys{&m.Root.rootSource, m}
	switch {
	case mesh == nil:
	case m.isGateway():
		c.SessionSigningKeys = m.remoteKeys(c.SessionKeys)
	default:
		// Gateways get the cluster's root keys, not those in the settings of this node.
		all := freshKeys{allKeys{&m.Root.stored, m}, source.Prove, refresh}
		serve := func(method rpc.Method, answer func(context.Context, []byte) ([]byte, error)) {
			mesh.Handle(method, func(ctx context.Context, q []byte) ([]byte, error) {
				if err := proveForGateway(ctx, source.Prove, &m.Root.stored, q); err != nil {
					return nil, err
				}
				return answer(ctx, q)
			})
		}
		serve(peer.MethodSigningKey, func(ctx context.Context, q []byte) ([]byte, error) { return serveSigningKey(ctx, all, q, time.Now()) })
		serve(peer.MethodSignedV2, func(ctx context.Context, q []byte) ([]byte, error) { return serveSignedV2(ctx, all, q) })
		fresh := freshKeys{c.SessionKeys, source.Prove, refresh}
		c.SessionKeys, c.UpdateKeys = fresh, fresh.update
	}
}

// remoteKeys returns the access key source of a gateway. It tries the keys in local first, and
// otherwise asks a node.
func (m *Manager) remoteKeys(local auth.SessionKeySource) *remoteKeys {
	keys := newRemoteKeys(local, m.c.Mesh.CallAnyNode)
	if m.Root.FromSettings() { // No other root keys work in this process.
		keys.refuses = func(id auth.Identity) bool { return id.Root && id.AccountID == m.Root.operator.Canonical }
	}
	return keys
}

// keyRequest is a gateway's request to a node for a signing key. If Texts is set, it instead asks
// which of these texts a Version 2 signature signs, and the response holds that text's index.
type keyRequest struct {
	AccessKey string     `json:"access_key"`
	Token     string     `json:"token,omitempty"` // session token of temporary credentials
	Scope     auth.Scope `json:"scope,omitzero"`
	Signature string     `json:"signature,omitempty"`
	Texts     []string   `json:"texts,omitempty"`
}

type keyResponse struct {
	Identity auth.Identity `json:"identity"`
	Key      []byte        `json:"key,omitempty"`
	Which    int           `json:"which,omitempty"`
}

// serveSigningKey responds to a gateway's request for a signing key. It derives keys only for dates
// on which a signature can still be valid.
func serveSigningKey(ctx context.Context, keys auth.SessionKeySource, payload []byte, now time.Time) ([]byte, error) {
	const op = "server.SigningKey"
	q, secret, id, err := resolveKeyRequest(ctx, op, keys, payload)
	if err != nil {
		return nil, err
	}
	if q.Scope.Region == adminapi.SecretsRegion || q.Scope.Service != "s3" {
		return nil, errs.E(op, errs.NotFound, "gateways cannot verify signatures for this region and service")
	}
	day, err := time.Parse("20060102", q.Scope.Day)
	if err != nil || day.Before(now.Add(-oldestScope)) || day.After(now.Add(24*time.Hour)) {
		return nil, errs.E(op, errs.Invalid, "the date of the signature is outside the accepted range")
	}
	b, err := json.Marshal(keyResponse{Identity: id, Key: q.Scope.SigningKey(secret)})
	return b, errs.As(op, errs.Internal, err)
}

// serveSignedV2 verifies a Version 2 signature for a gateway.
func serveSignedV2(ctx context.Context, keys auth.SessionKeySource, payload []byte) ([]byte, error) {
	const op = "server.SignedV2"
	q, secret, id, err := resolveKeyRequest(ctx, op, keys, payload)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(keyResponse{Identity: id, Which: auth.SignedV2(secret, q.Signature, q.Texts)})
	return b, errs.As(op, errs.Internal, err)
}

func resolveKeyRequest(ctx context.Context, op string, keys auth.SessionKeySource, payload []byte) (q keyRequest, secret string, id auth.Identity, err error) {
	if err := json.Unmarshal(payload, &q); err != nil {
		return q, "", id, errs.As(op, errs.Invalid, err)
	}
	secret, id, ok := keys.Secret(ctx, auth.KeyClaim{AccessKeyID: q.AccessKey, SessionToken: q.Token})
	if !ok {
		return q, "", id, errs.E(op, errs.NotFound, "access key not found")
	}
	return q, secret, id, nil
}

// remoteKeys looks up access keys for a gateway. It implements auth.SessionSigningKeySource.
type remoteKeys struct {
	own auth.SessionKeySource // keys from this process's settings, which take precedence
	ask func(ctx context.Context, method rpc.Method, payload []byte) ([]byte, error)
	// refuses, if set, reports whether this gateway must reject an identity that the nodes accept.
	refuses func(auth.Identity) bool
	now     func() time.Time
	asked   chan struct{} // semaphore for lookups of unknown access keys

	mu     sync.Mutex // guards the fields below
	cached map[cacheKey]*cachedKey
	// access keys that a node has confirmed, with the time of the last lookup
	known map[string]time.Time
}

type cacheKey struct {
	access string
	token  [sha256.Size]byte // hash of the session token, which can be kilobytes long
	scope  auth.Scope
}

// cachedKey is a cached lookup. Its result is valid once done is closed.
type cachedKey struct {
	done   chan struct{}
	answer keyResponse
	err    error
	asked  time.Time // The result is at least as new as this time.
	until  time.Time
}

var _ auth.SessionSigningKeySource = (*remoteKeys)(nil)

func newRemoteKeys(own auth.SessionKeySource, ask func(context.Context, rpc.Method, []byte) ([]byte, error)) *remoteKeys {
	return &remoteKeys{own: own, ask: ask, now: time.Now, asked: make(chan struct{}, maxUnknownLookups), cached: map[cacheKey]*cachedKey{}, known: map[string]time.Time{}}
}

// SigningKey implements auth.SessionSigningKeySource. Concurrent requests for the same key share
// one lookup.
func (a *remoteKeys) SigningKey(ctx context.Context, c auth.KeyClaim, s auth.Scope) ([]byte, auth.Identity, error) {
	if secret, id, ok := a.own.Secret(ctx, c); ok {
		return s.SigningKey(secret), id, nil
	}
	k, mine := a.find(cacheKey{c.AccessKeyID, sha256.Sum256([]byte(c.SessionToken)), s})
	if mine {
		go func() { // The lookup has its own deadline, and may outlive the request that started it.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
			defer cancel()
			answer, err := a.lookUp(ctx, peer.MethodSigningKey, keyRequest{AccessKey: c.AccessKeyID, Token: c.SessionToken, Scope: s})
			a.storeResult(k, answer, err)
		}()
	}
	select {
	case <-k.done:
		return k.answer.Key, k.answer.Identity, k.err
	case <-ctx.Done():
		return nil, auth.Identity{}, errs.Wrap("server.SigningKey", ctx.Err())
	}
}

// find returns the cache entry for a scope. If mine is true, the entry is new, and the caller must
// perform the lookup.
func (a *remoteKeys) find(of cacheKey) (k *cachedKey, mine bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	if k := a.cached[of]; k != nil && (k.until.IsZero() || now.Before(k.until)) {
		return k, false
	}
	if len(a.cached) >= maxKeys {
		maps.DeleteFunc(a.cached, func(_ cacheKey, k *cachedKey) bool { return !k.until.IsZero() && !now.Before(k.until) })
	}
	if len(a.cached) >= maxKeys {
		// The cache is still full, probably because of a flood of invalid keys. Clear it; valid
		// keys are looked up again when they are next used.
		clear(a.cached)
	}
	k = &cachedKey{done: make(chan struct{}), asked: now}
	a.cached[of] = k
	return k, true
}

func (a *remoteKeys) storeResult(k *cachedKey, answer keyResponse, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	k.answer, k.err = answer, err
	switch {
	case err == nil:
		k.until = k.asked.Add(keyLife)
	case errs.Is(err, errs.NotFound):
		k.until = a.now().Add(unknownLife)
	default:
		k.until = a.now() // Do not cache the error.
	}
	close(k.done)
}

// SignedV2 implements auth.SessionSigningKeySource.
func (a *remoteKeys) SignedV2(ctx context.Context, c auth.KeyClaim, signature string, texts []string) (int, auth.Identity, error) {
	if secret, id, ok := a.own.Secret(ctx, c); ok {
		return auth.SignedV2(secret, signature, texts), id, nil
	}
	answer, err := a.lookUp(ctx, peer.MethodSignedV2, keyRequest{AccessKey: c.AccessKeyID, Token: c.SessionToken, Signature: signature, Texts: texts})
	return answer.Which, answer.Identity, err
}

// lookUp sends a lookup to a node. Lookups of unknown access keys have a concurrency limit, so
// that they cannot delay known clients.
func (a *remoteKeys) lookUp(ctx context.Context, method rpc.Method, q keyRequest) (answer keyResponse, err error) {
	const op = "server.SigningKey"
	a.mu.Lock()
	_, known := a.known[q.AccessKey]
	a.mu.Unlock()
	if !known {
		select {
		case a.asked <- struct{}{}:
			defer func() { <-a.asked }()
		case <-ctx.Done():
			return answer, errs.E(op, errs.Busy, "this gateway is already looking up too many access keys on the storage nodes")
		}
	}
	payload, err := json.Marshal(q)
	if err != nil {
		return answer, errs.As(op, errs.Internal, err)
	}
	raw, err := a.ask(ctx, method, payload)
	if err == nil {
		err = errs.As(op, errs.Unavailable, json.Unmarshal(raw, &answer))
	}
	if err == nil && a.refuses != nil && a.refuses(answer.Identity) {
		answer, err = keyResponse{}, errs.E(op, errs.NotFound, "this process accepts only the root keys set in its own configuration")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case errs.Is(err, errs.NotFound):
		delete(a.known, q.AccessKey)
	case err == nil:
		if len(a.known) >= maxKeys {
			clear(a.known)
		}
		a.known[q.AccessKey] = a.now()
	}
	return answer, err
}
