// Package issuer verifies OpenID Connect tokens, which authenticate users and programs that have no
// access key. It does not handle accounts or roles: package iam/api authorizes the token's holder.
//
// Suggested reading order: issuer.go (token verification and the issuer cache), client.go (fetching
// keys).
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
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	known        = time.Hour        // cache lifetime of a discovery document
	unknown      = 10 * time.Second // retry delay after a failed discovery
	maxIssuers   = 256              // cached issuers
	fetchTimeout = 5 * time.Second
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
	cluster Cluster // nil unless the server runs in Kubernetes

	mu     sync.Mutex // guards issuers
	issuer map[string]*asked
}

// asked is the result of an issuer's discovery. It is valid once done is closed.
type asked struct {
	done   chan struct{}
	client *client
	verify *oidc.IDTokenVerifier
	tokens string // token endpoint URL
	err    error
	until  time.Time // cache expiry; zero while discovery is in flight
}

// New returns a Verifier. If private is true, issuers may use private addresses and plain HTTP.
func New(private bool, now func() time.Time) *Verifier {
	return &Verifier{private: private, now: now, issuer: map[string]*asked{}}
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
// an Unavailable error if the issuer is unreachable, and a Denied error otherwise. The caller must
// check the audience.
func (v *Verifier) Verify(ctx context.Context, by Issuer, token string) (*Token, error) {
	const op = "issuer.Verify"
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	a, err := v.awaitDiscovery(ctx, op, by)
	if err != nil {
		return nil, err
	}
	t, err := a.verify.Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case errors.As(err, &expired):
		return nil, &ExpiredError{expired.Expiry}
	case err != nil && a.client.failed():
		return nil, unreachable(op, err)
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
	a, err := v.awaitDiscovery(ctx, "issuer.TokenEndpoint", by)
	if err != nil {
		return "", err
	}
	return a.tokens, nil
}

// awaitDiscovery returns an issuer's discovery result, waiting for it until ctx is done.
func (v *Verifier) awaitDiscovery(ctx context.Context, op string, by Issuer) (*asked, error) {
	if !v.private && !strings.HasPrefix(by.URL, "https://") {
		return nil, errs.E(op, errs.Denied, "the identity provider does not use HTTPS; to allow it, start the server with --private-issuers")
	}
	a := v.find(by)
	select {
	case <-a.done:
		return a, a.err
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
}

func unreachable(op string, err error) error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot fetch the identity provider's signing keys", Err: err}
}

// find returns an issuer's cache entry, starting discovery if it is missing or expired.
func (v *Verifier) find(by Issuer) *asked {
	name := strings.Join(append([]string{by.URL}, by.Thumbprints...), "\n")
	now := v.now()
	v.mu.Lock()
	defer v.mu.Unlock()
	if a := v.issuer[name]; a != nil && (a.until.IsZero() || now.Before(a.until)) {
		return a
	}
	if len(v.issuer) >= maxIssuers {
		clear(v.issuer) // Issuers that are still in use are fetched again.
	}
	a := &asked{done: make(chan struct{}), client: newClient(v.private, slices.Clone(by.Thumbprints), v.now)}
	if v.isCluster(by.URL) {
		a.client.transport = clusterTransport{v.cluster}
	}
	v.issuer[name] = a
	go func() { // Discovery has its own deadline and may outlive the request that started it.
		ctx, cancel := context.WithTimeout(oidc.ClientContext(context.Background(), a.client.http()), fetchTimeout)
		defer cancel()
		p, err := oidc.NewProvider(ctx, by.URL)
		life := known
		if err != nil {
			a.err, life = unreachable("issuer.Verify", err), unknown
		} else {
			a.tokens = p.Endpoint().TokenURL
			a.verify = p.Verifier(&oidc.Config{SkipClientIDCheck: true, Now: v.now})
		}
		v.mu.Lock()
		a.until = v.now().Add(life)
		v.mu.Unlock()
		close(a.done)
	}()
	return a
}
