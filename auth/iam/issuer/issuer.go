// Package issuer verifies OpenID Connect tokens, which authenticate users and programs that have no
// access key. It does not handle accounts or roles: package iam/api authorizes the token's holder.
//
// Suggested reading order: issuer.go (token verification and the issuer cache), keys.go (the
// lifetime of keys), client.go (connections).
//
// # Invariants
//
//   - Any account administrator can register an issuer URL, and must not be able to probe the
//     server's network with it. Private addresses are contacted only if the operator allows it,
//     link-local addresses are never contacted, and responses never reach a client.
//   - Any client can send tokens. Regardless of their number, each issuer URL is fetched once per
//     ten seconds.
//   - Responses have a size limit and a deadline, and the number of cached issuers is limited.
package issuer

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/lru"
	"github.com/ostraka/ostraka/internal/outbound"
)

const (
	maxIssuers = 256 // cached issuers
	// recheckAfter is the age at which Recheck fetches the keys of a working issuer again.
	recheckAfter = 5 * time.Minute
)

// Issuer identifies a trusted token issuer.
type Issuer struct {
	URL string // as it appears in tokens
	// Thumbprints lists the hex SHA-1 hashes of certificates to trust if no system CA has signed
	// the issuer's certificate.
	Thumbprints []string
}

// Token is a token that was verified.
type Token struct {
	Subject  string
	Audience []string
	Party    string // the "azp" (authorized party) claim, or ""
	Claims   map[string]json.RawMessage
}

// ExpiredError reports that a token has expired.
type ExpiredError struct{ At time.Time }

func (e *ExpiredError) Error() string {
	return "the token expired at " + e.At.UTC().Format(time.RFC3339)
}

// Verifier verifies tokens. It is safe for concurrent use.
type Verifier struct {
	private bool
	now     func() time.Time
	cluster Cluster           // nil unless the server runs in Kubernetes
	dial    outbound.DialFunc // If set, it replaces the network and the address guard. Only tests set it.

	mu      sync.Mutex // guards issuers
	issuers lru.Cache[string, *keyCache]
}

// New returns a Verifier. If private is true, issuers may use private addresses and plain HTTP.
func New(private bool, now func() time.Time) *Verifier {
	return &Verifier{private: private, now: now}
}

// Of returns a token's issuer without verifying the token, or "" if the token is malformed.
func Of(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	raw, err := base64.RawURLEncoding.DecodeString(parts[1])
	var c struct {
		Issuer string `json:"iss"`
	}
	if err != nil || json.Unmarshal(raw, &c) != nil {
		return ""
	}
	return c.Issuer
}

// Verify verifies a token from the given issuer. It returns an *ExpiredError for an expired token,
// an Unavailable error if the keys that would decide cannot be fetched, and a Denied error
// otherwise. The caller must check the audience.
func (v *Verifier) Verify(ctx context.Context, by Issuer, token string) (*Token, error) {
	const op = "issuer.Verify"
	cache, err := v.cacheOf(by)
	if err != nil {
		return nil, err
	}
	keys, err := cache.usable(ctx)
	if err != nil {
		return nil, err
	}
	t, err := keys.verifier.Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	if err != nil && !errors.As(err, &expired) { // The issuer may have published a new key.
		if keys, err = cache.refresh(ctx); err != nil {
			return nil, err
		}
		t, err = keys.verifier.Verify(ctx, token)
	}
	switch {
	case errors.As(err, &expired):
		return nil, &ExpiredError{expired.Expiry}
	case err != nil && ctx.Err() != nil:
		return nil, errs.Wrap(op, ctx.Err())
	case err != nil:
		return nil, &errs.Error{Op: op, Kind: errs.Denied, Msg: "the token is malformed or was not signed by its issuer", Err: err}
	}
	out := &Token{Subject: t.Subject, Audience: t.Audience}
	var party struct {
		Party string `json:"azp"`
	}
	if err := errors.Join(t.Claims(&out.Claims), t.Claims(&party)); err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Denied, Msg: "cannot parse the token's claims", Err: err}
	}
	out.Party = party.Party
	return out, nil
}

// TokenEndpoint returns the URL of an issuer's token endpoint, which may be on another host. Errors
// are as for Verify.
func (v *Verifier) TokenEndpoint(ctx context.Context, by Issuer) (string, error) {
	cache, err := v.cacheOf(by)
	if err != nil {
		return "", err
	}
	s, err := cache.usable(ctx)
	if s.tokenEndpoint != "" {
		return s.tokenEndpoint, nil
	}
	return "", err
}

// Recheck starts to fetch an issuer's keys if the last fetch has failed or is five minutes old. It
// does not contact an issuer that has never been used.
func (v *Verifier) Recheck(by Issuer) {
	cache := v.cached(by)
	if cache == nil {
		return
	}
	if s := cache.current(); s.err != nil || !cache.hasKeys(s, recheckAfter) {
		cache.startFetch()
	}
}

// Problem returns the reason why the last fetch of an issuer's keys has failed, or "". The reason can
// describe the server's network, so only the operator may see it.
func (v *Verifier) Problem(by Issuer) string {
	cache := v.cached(by)
	if cache == nil {
		return ""
	}
	if err := cache.current().err; err != nil {
		return outbound.Describe(err)
	}
	return ""
}

func (by Issuer) cacheKey() string {
	return strings.Join(append([]string{by.URL}, by.Thumbprints...), "\n")
}

// cached returns an issuer's cache and marks it as used, or returns nil if it has none.
func (v *Verifier) cached(by Issuer) *keyCache {
	v.mu.Lock()
	defer v.mu.Unlock()
	cache, _ := v.issuers.Get(by.cacheKey())
	return cache
}

// cacheOf returns an issuer's cache, which it creates if necessary.
func (v *Verifier) cacheOf(by Issuer) (*keyCache, error) {
	if !v.private && !strings.HasPrefix(by.URL, "https://") {
		return nil, errs.E("issuer", errs.Denied, "the identity provider does not use HTTPS; to allow it, start the server with --private-issuers")
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	cache, ok := v.issuers.Get(by.cacheKey())
	if !ok {
		cache = &keyCache{url: by.URL, client: v.newHTTPClient(by), now: v.now}
		v.issuers.Add(by.cacheKey(), cache, 1, maxIssuers)
	}
	return cache, nil
}
