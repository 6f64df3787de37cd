package issuer

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// pause is the minimum time between two fetches from one issuer.
	pause = 10 * time.Second
	// keyLife is the age at which keys must be fetched again. While the issuer is reachable, a key that
	// it has withdrawn is accepted for at most this long.
	keyLife = time.Hour
	// keyLifeInOutage is the age up to which keys stay in use if they cannot be fetched again.
	keyLifeInOutage = 24 * time.Hour
	// outageLife is how long a failed fetch shows that the issuer is down. During that time, requests
	// use the known keys without waiting for the next fetch.
	outageLife = time.Minute
)

// keyCache holds the keys of one issuer.
type keyCache struct {
	url    string
	client *http.Client
	now    func() time.Time

	mu       sync.Mutex // guards the fields below
	state    keyState
	fetching chan struct{} // closed when the running fetch ends; nil if none is running
}

// keyState is the outcome of the fetches so far.
type keyState struct {
	verifier      *oidc.IDTokenVerifier // nil until a fetch has succeeded
	fetched       time.Time             // when the fetch that produced verifier started
	tokenEndpoint string
	attempted     time.Time // when the last fetch ended
	err           error     // of the last fetch
}

func (c *keyCache) current() keyState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// usable returns a state whose keys may verify a token, or an Unavailable error.
func (c *keyCache) usable(ctx context.Context) (keyState, error) {
	s := c.current()
	if c.hasKeys(s, keyLife) {
		return s, nil
	}
	inOutage := s.err != nil && c.now().Sub(s.attempted) < outageLife
	if inOutage && c.hasKeys(s, keyLifeInOutage) {
		c.startFetch()
		return s, nil
	}
	s, err := c.refresh(ctx)
	if err != nil && (ctx.Err() != nil || !c.hasKeys(s, keyLifeInOutage)) {
		return s, err
	}
	return s, nil
}

func (c *keyCache) hasKeys(s keyState, maxAge time.Duration) bool {
	return s.verifier != nil && c.now().Sub(s.fetched) < maxAge
}

// refresh waits for a fetch, unless one has just ended. It returns an Unavailable error if that fetch
// has failed.
func (c *keyCache) refresh(ctx context.Context) (keyState, error) {
	if done := c.startFetch(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return c.current(), unreachable(ctx.Err())
		}
	}
	s := c.current()
	if s.err != nil {
		return s, unreachable(s.err)
	}
	return s, nil
}

func unreachable(err error) error {
	return &errs.Error{Op: "issuer", Kind: errs.Unavailable, Msg: "cannot fetch the identity provider's signing keys", Err: err}
}

// startFetch returns a channel that is closed when the running or a new fetch ends. It returns nil
// during the pause after a fetch.
func (c *keyCache) startFetch() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	pausing := !c.state.attempted.IsZero() && c.now().Sub(c.state.attempted) < pause
	if c.fetching != nil || pausing {
		return c.fetching
	}
	c.fetching = make(chan struct{})
	next := c.state
	go func() { // The client's timeout limits the fetch, which may outlive the request that started it.
		next.err = c.fetch(&next)
		next.attempted = c.now()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.state = next
		close(c.fetching)
		c.fetching = nil
	}()
	return c.fetching
}

// fetch reads the discovery document and the key set into s. If it fails, s keeps its keys.
func (c *keyCache) fetch(s *keyState) error {
	started := c.now()
	discovery, err := getJSON(c.client, discoveryURL(c.url))
	if err != nil {
		return err
	}
	provider, err := oidc.NewProvider(serving(discovery), c.url)
	if err != nil {
		return err
	}
	s.tokenEndpoint = provider.Endpoint().TokenURL

	var locations struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&locations); err != nil {
		return err
	}
	keys, err := getJSON(c.client, locations.Keys)
	if err != nil {
		return err
	}
	if keys, err = supportedKeys(keys); err != nil {
		return err
	}
	s.verifier = provider.VerifierContext(serving(keys), &oidc.Config{SkipClientIDCheck: true, Now: c.now})
	s.fetched = started
	return nil
}

// supportedKeys returns a key set without the keys that cannot be parsed (RFC 7517, section 5). It
// fails if the document is no key set.
func supportedKeys(document []byte) ([]byte, error) {
	var all, supported struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(document, &all) != nil || all.Keys == nil {
		return nil, errs.E("issuer", errs.Unavailable, "the response is not a key set")
	}
	for _, key := range all.Keys {
		if new(jose.JSONWebKey).UnmarshalJSON(key) == nil {
			supported.Keys = append(supported.Keys, key)
		}
	}
	if len(supported.Keys) == 0 && len(all.Keys) > 0 {
		return nil, errs.E("issuer", errs.Unavailable, "the key set contains no supported key")
	}
	return json.Marshal(supported)
}

// serving returns a context with which package oidc reads the given document instead of fetching it.
// Its errors would not distinguish an outage from an invalid token.
func serving(document []byte) context.Context {
	return oidc.ClientContext(context.Background(), &http.Client{Transport: fixedDocument(document)})
}

type fixedDocument []byte

// RoundTrip implements http.RoundTripper.
func (d fixedDocument) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(d))}, nil
}
