package kms

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// connect returns a Service for the key "ledger" that talks to handler. kind is "vault" or "aws".
func connect(t *testing.T, kind string, handler http.Handler) (*Service, *Key) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	credentials := map[string]string{"vault": "token-file", "aws": "region: r, access-key: AK, secret-key-file"}[kind]
	s, err := parse(fmt.Appendf(nil, "%s: {url: %q, %s: %q}\nkeys: [ledger]", kind, server.URL, credentials, secret))
	if err != nil {
		t.Fatal(err)
	}
	s.pause = func(ctx context.Context, _ int) error { return ctx.Err() }
	t.Cleanup(s.connection.client.CloseIdleConnections)
	return s, s.keys["ledger"]
}

// fakeVault models a token with a lease, and the Transit engine. Times are in seconds.
type fakeVault struct {
	now, expires, lease, maxTTL int64
	ignoresAAD                  bool
	material                    string // distinguishes keys of the same name
}

func (v *fakeVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reject := func(status int, text string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"errors":[%q]}`, text)
	}
	var b vaultBody
	json.NewDecoder(r.Body).Decode(&b)
	if v.ignoresAAD {
		b.Associated = nil
	}
	prefix := fmt.Sprintf("vault:v1:%s:%x:", v.material, b.Associated)
	switch {
	case v.now >= v.expires:
		reject(http.StatusForbidden, "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n")
	case path.Base(r.URL.Path) == "lookup-self":
		fmt.Fprintf(w, `{"data":{"ttl":%d,"creation_ttl":%d,"renewable":true,"expire_time":"2030-01-01T00:00:00Z"}}`, v.expires-v.now, v.lease)
	case path.Base(r.URL.Path) == "renew-self":
		v.expires = min(v.now+v.lease, v.maxTTL)
		fmt.Fprintf(w, `{"data":null,"auth":{"lease_duration":%d}}`, v.expires-v.now)
	case strings.Contains(r.URL.Path, "/encrypt/"):
		json.NewEncoder(w).Encode(map[string]any{"data": vaultBody{Ciphertext: fmt.Sprintf("%s%x", prefix, b.Plaintext)}})
	case !strings.HasPrefix(b.Ciphertext, prefix):
		reject(http.StatusBadRequest, "cipher: message authentication failed")
	default:
		fmt.Sscanf(b.Ciphertext[len(prefix):], "%x", &b.Plaintext)
		json.NewEncoder(w).Encode(map[string]any{"data": vaultBody{Plaintext: b.Plaintext}})
	}
}

func wantProblems(t *testing.T, s *Service, when string, want ...string) {
	t.Helper()
	if got, _ := s.Check(t.Context()); !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("%s: problems %q, want %q", when, got, want)
	}
}

func TestCheckRenewsTheVaultTokenAndReportsItsExpiry(t *testing.T) {
	v := &fakeVault{expires: 100, lease: 100, maxTTL: 1000}
	s, _ := connect(t, "vault", v)
	for v.now < 900 {
		problems, next := s.Check(t.Context())
		if len(problems) > 0 || next <= 0 {
			t.Fatalf("at second %d: problems %q, next check in %v", v.now, problems, next)
		}
		v.now += int64(next / time.Second)
	}
	v.now, v.expires = 995, 1000
	wantProblems(t, s, "close to the maximum TTL", "cannot be renewed")
	v.now = 1000
	wantProblems(t, s, "after the maximum TTL", "token has expired")
	v.expires, v.maxTTL = 1100, 2000
	wantProblems(t, s, "with a new token")
}

func TestAVaultThatIgnoresAssociatedDataIsReportedAndCanBeUpgraded(t *testing.T) {
	v := &fakeVault{expires: 100, lease: 100, ignoresAAD: true}
	s, k := connect(t, "vault", v)
	wantProblems(t, s, "at the start", "ignores associated_data")
	wantProblems(t, s, "later", "ignores associated_data")
	key, c := crypt.NewKey(), crypt.Context{"a": "b"}
	wrapped, err := k.Wrap(t.Context(), key, c)
	if err != nil {
		t.Fatal(err)
	}
	v.ignoresAAD = false
	wantProblems(t, s, "after the upgrade")
	if got, err := k.Unwrap(t.Context(), wrapped, c); err != nil || got.ID() != key.ID() {
		t.Errorf("a data key from before the upgrade: %v", err)
	}
}

// fakeAWS is AWS KMS with one alias. Its ciphertexts identify their key, as real ones do.
type fakeAWS struct {
	ring   *crypt.Keyring // The alias refers to the active key.
	denies bool
}

func (a *fakeAWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reject := func(name string) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"__type":%q}`, name)
	}
	var b awsBody
	json.NewDecoder(r.Body).Decode(&b)
	by, _ := crypt.SealedBy(b.Ciphertext)
	plaintext, err := a.ring.Open(b.Ciphertext, b.Context)
	switch {
	case a.denies:
		reject("AccessDeniedException")
	case b.Plaintext != nil:
		json.NewEncoder(w).Encode(awsBody{Ciphertext: a.ring.Seal(b.Plaintext, b.Context)})
	case b.KeyID != "" && by != a.ring.InUse():
		reject("IncorrectKeyException")
	case err != nil:
		reject("InvalidCiphertextException")
	default:
		json.NewEncoder(w).Encode(awsBody{Plaintext: plaintext})
	}
}

func TestDataKeysStayReadableAfterAnAWSAliasMoves(t *testing.T) {
	old := crypt.NewKeyring(crypt.NewKey())
	a := &fakeAWS{ring: old}
	s, k := connect(t, "aws", a)
	key, c := crypt.NewKey(), crypt.Context{"a": "b"}
	wrapped, err := k.Wrap(t.Context(), key, c)
	if err == nil {
		a.ring, err = crypt.NewKeyring(crypt.NewKey()).Merge(old)
	}
	if err != nil {
		t.Fatal(err)
	}
	a.denies = true
	if _, err := k.Unwrap(t.Context(), wrapped, c); !errs.Is(err, errs.Unavailable) {
		t.Errorf("without permission: %v", err)
	}
	wantProblems(t, s, "after a denied call", "AccessDeniedException")
	a.denies = false
	if got, err := k.Unwrap(t.Context(), wrapped, c); err != nil || got.ID() != key.ID() {
		t.Errorf("after the alias moved: %v", err)
	}
	if _, err := k.Unwrap(t.Context(), wrapped, crypt.Context{"a": "c"}); !errs.Is(err, errs.Corrupt) {
		t.Errorf("with a wrong context: %v", err)
	}
	wantProblems(t, s, "after a successful call")
}
