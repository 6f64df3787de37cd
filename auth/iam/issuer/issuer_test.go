package issuer

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/ostraka/ostraka/internal/errs"
)

// provider is an OpenID Connect issuer on loopback with a self-signed certificate.
type provider struct {
	*httptest.Server
	keys  atomic.Pointer[oidctest.Server]
	key   *rsa.PrivateKey
	asked atomic.Int64
	fails atomic.Bool
}

func newProvider(t *testing.T) *provider {
	p := new(provider)
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.asked.Add(1)
		if p.fails.Load() {
			http.Error(w, "secret of the network", http.StatusBadGateway)
			return
		}
		p.keys.Load().ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	p.rotate(t, "one")
	return p
}

// rotate replaces the issuer's signing key.
func (p *provider) rotate(t *testing.T, id string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	s := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: id, Algorithm: "RS256"}}}
	s.SetIssuer(p.URL)
	p.key = key
	p.keys.Store(s)
}

func (p *provider) thumbprint() string {
	sum := sha1.Sum(p.Certificate().Raw)
	return hex.EncodeToString(sum[:])
}

func (p *provider) token(id, claims string, expires time.Time) string {
	return oidctest.SignIDToken(p.key, id, "RS256", fmt.Sprintf(`{"iss":%q,"exp":%d,%s}`, p.URL, expires.Unix(), claims))
}

const ann = `"sub":"ann","aud":["a","b"],"azp":"a","team":"blue"`

func TestTokensOfAnIssuerAreVerified(t *testing.T) {
	p := newProvider(t)
	now := time.Now()
	v := New(true, func() time.Time { return now })
	by := Issuer{URL: p.URL, Thumbprints: []string{strings.ToUpper(p.thumbprint())}}
	good := p.token("one", ann, now.Add(time.Hour))
	got, err := v.Verify(t.Context(), by, good)
	if err != nil || got.Subject != "ann" || !slices.Equal(got.Audience, []string{"a", "b"}) || got.Party != "a" || string(got.Claims["team"]) != `"blue"` {
		t.Fatalf("got %+v, %v", got, err)
	}
	if from := Of(good); from != p.URL {
		t.Errorf("the token's issuer is %q, want the provider's URL", from)
	}
	var expired *ExpiredError
	if _, err := v.Verify(t.Context(), by, p.token("one", ann, now.Add(-time.Minute))); !errors.As(err, &expired) || !expired.At.Equal(now.Add(-time.Minute).Truncate(time.Second)) {
		t.Errorf("an expired token returned %v, want an error with the expiry time", err)
	}
	stranger := newProvider(t)
	for name, token := range map[string]string{
		"signed with another key":            oidctest.SignIDToken(stranger.key, "one", "RS256", fmt.Sprintf(`{"iss":%q,"exp":%d,%s}`, p.URL, now.Add(time.Hour).Unix(), ann)),
		"from another issuer":                stranger.token("one", ann, now.Add(time.Hour)),
		"with other claims than were signed": strings.Replace(good, ".", ".e30", 1),
		"nothing that is one":                "a.b.c",
	} {
		if got, err := v.Verify(t.Context(), by, token); !errs.Is(err, errs.Denied) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}

	p.rotate(t, "two")
	next := p.token("two", ann, now.Add(time.Hour))
	now = now.Add(pause)
	if _, err := v.Verify(t.Context(), by, next); err != nil {
		t.Errorf("after the issuer rotated its key: %v", err)
	}
}

func TestTokenEndpointIsDiscovered(t *testing.T) {
	p := newProvider(t)
	v := New(true, time.Now)
	by := Issuer{URL: p.URL, Thumbprints: []string{p.thumbprint()}}
	if got, err := v.TokenEndpoint(t.Context(), by); err != nil || !strings.HasPrefix(got, p.URL+"/") {
		t.Errorf("the token endpoint is %q, %v; want one under the issuer's URL", got, err)
	}
	if _, err := New(false, time.Now).TokenEndpoint(t.Context(), Issuer{URL: "http://127.0.0.1:1"}); !errs.Is(err, errs.Denied) {
		t.Errorf("an issuer without HTTPS returned %v, want Denied", err)
	}
}

func TestIssuerKeysAreCached(t *testing.T) {
	p := newProvider(t)
	now := time.Now()
	v := New(true, func() time.Time { return now })
	by := Issuer{URL: p.URL, Thumbprints: []string{p.thumbprint()}}
	for range 20 { // These tokens have a key ID that the issuer does not publish.
		if _, err := v.Verify(t.Context(), by, p.token("other", `"sub":"x"`, now.Add(time.Hour))); !errs.Is(err, errs.Denied) {
			t.Fatal(err)
		}
	}
	if n := p.asked.Load(); n != 2 {
		t.Errorf("the issuer received %d requests, want 2", n)
	}

	down := newProvider(t)
	down.fails.Store(true)
	by = Issuer{URL: down.URL, Thumbprints: []string{down.thumbprint()}}
	for range 5 {
		_, err := v.Verify(t.Context(), by, down.token("one", ann, now.Add(time.Hour)))
		if !errs.Is(err, errs.Unavailable) || strings.Contains(errs.Public(err), "secret") {
			t.Fatalf("a failing issuer returned %v, want Unavailable without its response body", err)
		}
	}
	if n := down.asked.Load(); n != 1 {
		t.Errorf("the failing issuer received %d requests, want 1", n)
	}
	down.fails.Store(false)
	now = now.Add(pause)
	if _, err := v.Verify(t.Context(), by, down.token("one", ann, now.Add(time.Hour))); err != nil {
		t.Errorf("after the issuer recovered: %v", err)
	}
}

func TestInvalidIssuersAreRejected(t *testing.T) {
	p := newProvider(t)
	plain := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(plain.Close)
	other := strings.Repeat("0", 40)
	for _, c := range []struct {
		name    string
		private bool
		by      Issuer
		want    errs.Kind
	}{
		{"a private address", false, Issuer{URL: p.URL, Thumbprints: []string{p.thumbprint()}}, errs.Unavailable},
		{"no HTTPS", false, Issuer{URL: plain.URL}, errs.Denied},
		{"an untrusted certificate", true, Issuer{URL: p.URL}, errs.Unavailable},
		{"a certificate with another thumbprint", true, Issuer{URL: p.URL, Thumbprints: []string{other}}, errs.Unavailable},
		{"a certificate of another host", true, Issuer{URL: strings.Replace(p.URL, "127.0.0.1", "localhost", 1), Thumbprints: []string{p.thumbprint()}}, errs.Unavailable},
	} {
		p.asked.Store(0)
		v := New(c.private, time.Now)
		if _, err := v.Verify(context.Background(), c.by, p.token("one", ann, time.Now().Add(time.Hour))); !errs.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		if n := p.asked.Load(); n != 0 {
			t.Errorf("%s: the issuer received a request, want none", c.name)
		}
	}
}

func TestPrivateAddressesAreRejected(t *testing.T) {
	for address, want := range map[string][2]bool{
		// The values say whether the address is allowed when private addresses are disabled and
		// enabled.
		"8.8.8.8:443": {true, true}, "[2606:4700::1]:443": {true, true},
		"127.0.0.1:443": {false, true}, "[::1]:443": {false, true}, "10.1.2.3:443": {false, true}, "172.16.0.1:443": {false, true}, "192.168.0.1:443": {false, true},
		"[fd00::1]:443": {false, true}, "100.64.0.1:443": {false, true}, "[::ffff:10.1.2.3]:443": {false, true}, "[64:ff9b::a01:203]:443": {false, true},
		"[2002:a01:203::1]:443": {false, true}, "[::a01:203]:443": {false, true},
		"169.254.1.1:80": {false, false}, "[fe80::1]:80": {false, false}, "0.0.0.0:80": {false, false}, "[::]:80": {false, false}, "224.0.0.1:80": {false, false},
		"[::ffff:169.254.1.1]:80": {false, false},
	} {
		for i, private := range []bool{false, true} {
			c := &client{private: private}
			if err := c.allow(netip.MustParseAddrPort(address).Addr()); (err == nil) != want[i] {
				t.Errorf("%s with private addresses allowed = %v: unexpected result %v", address, private, err)
			}
		}
	}
}
