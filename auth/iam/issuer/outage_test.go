package issuer

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/go-jose/go-jose/v4"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// virtualIssuer is an issuer on the suite's network, with a Verifier that uses it.
type virtualIssuer struct {
	*Verifier
	by        Issuer
	key       *ecdsa.PrivateKey
	published atomic.Int64                     // the ID of the only published key
	keySet    atomic.Pointer[http.HandlerFunc] // If set, it replaces the key set.
}

func newVirtualIssuer(t *testing.T, s *outboundtest.Server) *virtualIssuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	certificate, _ := pem.Decode(s.CA())
	thumbprint := sha1.Sum(certificate.Bytes)
	p := &virtualIssuer{Verifier: New(true, time.Now), key: key}
	p.by = Issuer{URL: s.URL(), Thumbprints: []string{hex.EncodeToString(thumbprint[:])}}
	p.dial = s.Dial
	s.ServeHTTPS(p)
	return p
}

func (p *virtualIssuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/keys" {
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":"%[1]s/keys","id_token_signing_alg_values_supported":["ES256"]}`, p.by.URL)
		return
	}
	if replacement := p.keySet.Load(); replacement != nil {
		(*replacement)(w, r)
		return
	}
	key := jose.JSONWebKey{Key: p.key.Public(), KeyID: strconv.FormatInt(p.published.Load(), 10)}
	json.NewEncoder(w).Encode(map[string]any{"keys": []any{map[string]string{"kty": "unknown"}, key}})
}

// signIn verifies a new token with the given key ID.
func (p *virtualIssuer) signIn(ctx context.Context, id int64) error {
	claims := fmt.Sprintf(`{"iss":%q,"exp":%d,"sub":"ann"}`, p.by.URL, time.Now().Add(time.Hour).Unix())
	_, err := p.Verify(ctx, p.by, oidctest.SignIDToken(p.key, strconv.FormatInt(id, 10), "ES256", claims))
	return err
}

func TestVerifierPassesTheOutboundSuite(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{Timeout: pause + 2*fetchTimeout, Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
		p := newVirtualIssuer(t, s)
		return outboundtest.Instance{
			Call: func(ctx context.Context) error {
				time.Sleep(pause)
				return p.signIn(ctx, p.published.Add(1))
			},
			Problem: func() string { return p.Problem(p.by) },
		}
	}})
}

func TestUnavailableKeysDoNotMakeATokenInvalid(t *testing.T) {
	for body, status := range map[string]int{"<html>": 200, "{}": 200, `{"keys":[{"kty":"unknown"}]}`: 200, `{"keys":[]}`: 503} {
		synctest.Test(t, func(t *testing.T) {
			p := newVirtualIssuer(t, outboundtest.NewServer(t))
			p.keySet.Store(new(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				fmt.Fprint(w, body)
			})))
			if err := p.signIn(t.Context(), 0); !errs.Is(err, errs.Unavailable) {
				t.Errorf("%d %s: got %v, want Unavailable", status, body, err)
			}
		})
	}
}

func TestKnownKeysOutlastAnOutageForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		p := newVirtualIssuer(t, s)
		want := func(when string, kind errs.Kind, wait time.Duration) {
			t.Helper()
			start := time.Now()
			err := p.signIn(t.Context(), 0)
			if took := time.Since(start); err != nil && !errs.Is(err, kind) || err == nil && kind != 0 || took != wait {
				t.Errorf("%s: got %v after %v, want the kind %v after %v", when, err, took, kind, wait)
			}
		}
		want("at the start", 0, 0)
		s.Set(outboundtest.Fault{HangHeader: true})
		time.Sleep(keyLifeInOutage - time.Minute)
		want("at the first fetch in the outage", 0, fetchTimeout)
		time.Sleep(pause)
		want("at the next fetch", 0, 0)
		time.Sleep(time.Minute)
		want("after a day", errs.Unavailable, fetchTimeout)

		s.Set(outboundtest.Fault{})
		time.Sleep(pause)
		want("after the outage", 0, 0)
		p.published.Add(1)
		time.Sleep(keyLife)
		want("an hour after the key was withdrawn", errs.Denied, 0)
	})
}

func TestRecheckFollowsAnIssuerThatHasBeenUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		p := newVirtualIssuer(t, s)
		want := func(when string, after time.Duration, problem string) {
			t.Helper()
			time.Sleep(after)
			p.Recheck(p.by)
			synctest.Wait()
			if got := p.Problem(p.by); got != problem {
				t.Errorf("%s: the problem is %q, want %q", when, got, problem)
			}
		}
		s.Set(outboundtest.Fault{Page: http.StatusBadGateway})
		want("before the first use", 0, "")
		s.Set(outboundtest.Fault{})
		if err := p.signIn(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		s.Set(outboundtest.Fault{Page: http.StatusBadGateway})
		for i := range 2 * maxIssuers { // Other issuers do not evict one that is being watched.
			time.Sleep(time.Millisecond)
			p.Recheck(p.by)
			p.cacheOf(Issuer{URL: p.by.URL + "/" + strconv.Itoa(i)})
		}
		want("during an outage", recheckAfter, "the response has the status 502")
		s.Set(outboundtest.Fault{})
		want("after the outage", pause, "")
	})
}
