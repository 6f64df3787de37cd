package keys

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/rpc"
)

// Gateways store no secrets. For each access key that signs a request, a gateway asks a node for
// the key's identity and for the signing key of the day, region and service, and caches the result
// for up to a minute. It asks again as soon as a document that the result depends on has changed.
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
		all := revisionKeys{freshKeys{allKeys{&m.Root.stored, m}, source.Prove, refresh}, m.documents}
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

func (m *Manager) documents() iam.Snapshot { return m.c.Control.State() }

// revisionKeys sets the Revisions of the identities that a node returns to gateways.
type revisionKeys struct {
	auth.SessionKeySource
	state func() iam.Snapshot
}

// Secret implements auth.SessionKeySource.
func (k revisionKeys) Secret(ctx context.Context, c auth.KeyClaim) (string, auth.Identity, bool) {
	before := k.state() // A later state could contain a revocation that the lookup has not seen.
	secret, id, ok := k.SessionKeySource.Secret(ctx, c)
	id.Revisions = new(credentialRevisions(before, &id))
	return secret, id, ok
}

// credentialRevisions is like iam.CredentialRevisions, but also covers the root keys.
func credentialRevisions(st iam.Snapshot, id *auth.Identity) []uint64 {
	list := iam.CredentialRevisions(st, id)
	if o := id.Origin; o != nil && o.User == "" {
		root, _ := st.Document(rootCollection.Name, rootDocument)
		given, _ := st.Document(givenCollection.Name, changedPrefix+o.Key)
		list = append(list, root.Revision, given.Revision)
	}
	return list
}

// isCurrent reports whether the documents by which a node has confirmed id are those in st.
func isCurrent(st iam.Snapshot, id *auth.Identity) bool {
	return id.Revisions != nil && slices.Equal(*id.Revisions, credentialRevisions(st, id))
}

// remoteKeys returns the access key source of a gateway. It tries the keys in local first, and
// otherwise asks a node.
func (m *Manager) remoteKeys(local auth.SessionKeySource) *remoteKeys {
	keys := newRemoteKeys(local, m.documents, m.c.Mesh.CallAnyNode)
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
	// Start, if set, is the start of a running request, by which the node judges the key's expiry. The
	// response then has only the identity. Nodes of release 0.8.0 ignore it.
	Start time.Time `json:"start,omitzero"`
}

type keyResponse struct {
	Identity auth.Identity `json:"identity"`
	Key      []byte        `json:"key,omitempty"`
	Which    int           `json:"which,omitempty"`
	// Revisions carries Identity.Revisions. Nodes of release 0.8.0 omit it.
	Revisions *[]uint64 `json:"revisions,omitempty"`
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
	response := keyResponse{Identity: id, Revisions: id.Revisions}
	if q.Start.IsZero() {
		response.Key = q.Scope.SigningKey(secret)
	}
	b, err := json.Marshal(response)
	return b, errs.As(op, errs.Internal, err)
}

// serveSignedV2 verifies a Version 2 signature for a gateway.
func serveSignedV2(ctx context.Context, keys auth.SessionKeySource, payload []byte) ([]byte, error) {
	const op = "server.SignedV2"
	q, secret, id, err := resolveKeyRequest(ctx, op, keys, payload)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(keyResponse{Identity: id, Revisions: id.Revisions, Which: auth.SignedV2(secret, q.Signature, q.Texts)})
	return b, errs.As(op, errs.Internal, err)
}

func resolveKeyRequest(ctx context.Context, op string, keys auth.SessionKeySource, payload []byte) (q keyRequest, secret string, id auth.Identity, err error) {
	if err := json.Unmarshal(payload, &q); err != nil {
		return q, "", id, errs.As(op, errs.Invalid, err)
	}
	if !q.Start.IsZero() && q.Texts == nil {
		ctx = auth.WithRequestStart(ctx, q.Start)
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
	// state returns the gateway's copy of the control plane.
	state func() iam.Snapshot
	// refuses, if set, reports whether this gateway must reject an identity that the nodes accept.
	refuses func(auth.Identity) bool
	now     func() time.Time
	asked   chan struct{} // semaphore for lookups of unknown access keys

	mu     sync.Mutex // guards the fields below
	cached map[cacheKey]*cachedKey
	// access keys that a node has confirmed, with the time of the last lookup
	known   map[string]time.Time
	mark    any    // the last DocumentsMark
	changes uint64 // counts the marks, so that no entry retains the documents of an old state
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
	// checked is the value of remoteKeys.changes at which the entry was last current, or 0.
	checked uint64
}

var _ auth.SessionSigningKeySource = (*remoteKeys)(nil)

func newRemoteKeys(own auth.SessionKeySource, state func() iam.Snapshot, ask func(context.Context, rpc.Method, []byte) ([]byte, error)) *remoteKeys {
	return &remoteKeys{own: own, ask: ask, state: state, now: time.Now,
		asked: make(chan struct{}, maxUnknownLookups), cached: map[cacheKey]*cachedKey{}, known: map[string]time.Time{}}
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
	st := a.state()
	if mark := st.DocumentsMark(); mark != a.mark {
		a.mark = mark
		a.changes++
	}
	if k := a.cached[of]; k != nil {
		// Pending and failed lookups have no revisions, so any change outdates them.
		if k.checked != a.changes && isCurrent(st, &k.answer.Identity) {
			k.checked = a.changes
			if expiry := iam.KeyExpiry(st, &k.answer.Identity); !expiry.IsZero() && expiry.Before(k.until) {
				k.until = expiry
			}
		}
		if k.checked == a.changes && (k.until.IsZero() || now.Before(k.until)) {
			return k, false
		}
	}
	if len(a.cached) >= maxKeys {
		maps.DeleteFunc(a.cached, func(_ cacheKey, k *cachedKey) bool { return !k.until.IsZero() && !now.Before(k.until) })
	}
	if len(a.cached) >= maxKeys {
		// The cache is still full, probably because of a flood of invalid keys. Clear it; valid
		// keys are looked up again when they are next used.
		clear(a.cached)
	}
	k = &cachedKey{done: make(chan struct{}), asked: now, checked: a.changes}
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
		k.checked = 0 // The node may have been behind this gateway, so compare the revisions at the next use.
	case errs.Is(err, errs.NotFound):
		k.until = a.now().Add(unknownLife)
	default:
		k.until = a.now() // Do not cache the error.
	}
	close(k.done)
}

// Recheck returns the current form of an identity, for auth.Verifier.Recheck. It asks a node only if
// a document that the identity depends on has changed.
func (a *remoteKeys) Recheck(ctx context.Context, id *auth.Identity) (auth.Identity, error) {
	if id.Revisions == nil || isCurrent(a.state(), id) { // Keys from the settings have no revisions.
		return *id, nil
	}
	claim := auth.KeyClaim{AccessKeyID: id.AccessKeyID, SessionToken: id.SessionToken}
	scope := auth.Scope{Day: a.now().UTC().Format("20060102"), Service: "s3"}
	_, now, err := a.SigningKey(ctx, claim, scope)
	start, hasStart := auth.RequestStart(ctx)
	if !errs.Is(err, errs.NotFound) || !hasStart {
		return now, err
	}

	// The key may merely have expired since the start of the request.
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	q := keyRequest{AccessKey: id.AccessKeyID, Token: id.SessionToken, Scope: scope, Start: start}
	answer, err := a.lookUp(ctx, peer.MethodSigningKey, q)
	return answer.Identity, err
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
	before := a.state()
	raw, err := a.ask(ctx, method, payload)
	if err == nil {
		err = errs.As(op, errs.Unavailable, json.Unmarshal(raw, &answer))
	}
	if err == nil {
		answer.Identity.Revisions = cmp.Or(answer.Revisions, new(credentialRevisions(before, &answer.Identity)))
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
