package kms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

func writeFile(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// connectTo returns a Service for the key "ledger" that talks to server. kind is "vault" or "aws".
func connectTo(t *testing.T, kind string, server *outboundtest.Server) (*Service, *Key) {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	ca := secret + ".crt"
	writeFile(t, secret, []byte("token"))
	writeFile(t, ca, server.CA())
	credentials := map[string]string{"vault": "token-file", "aws": "region: r, access-key: AK, secret-key-file"}[kind]
	s, err := parse(fmt.Appendf(nil, "%s: {url: %q, ca-file: %q, %s: %q}\nkeys: [ledger]", kind, server.URL(), ca, credentials, secret))
	if err != nil {
		t.Fatal(err)
	}
	s.connection.dial = server.Dial
	s.connection.client = nil
	return s, s.keys["ledger"]
}

func healthyVault() *fakeVault { return &fakeVault{expires: 1 << 30, lease: 1 << 30} }

func TestKMSPassesTheOutboundSuite(t *testing.T) {
	for _, kind := range []string{"vault", "aws"} {
		start := func(t *testing.T, server *outboundtest.Server) outboundtest.Instance {
			if kind == "vault" {
				server.ServeHTTPS(healthyVault())
			} else {
				server.ServeHTTPS(&fakeAWS{ring: crypt.NewKeyring(crypt.NewKey())})
			}
			s, k := connectTo(t, kind, server)
			var wrapped []byte
			return outboundtest.Instance{
				// The first success provides the ciphertext that later calls decrypt.
				Call: func(ctx context.Context) (err error) {
					if wrapped == nil {
						wrapped, err = k.Wrap(ctx, crypt.NewKey(), nil)
					} else {
						_, err = k.Unwrap(ctx, wrapped, nil)
					}
					return err
				},
				Problem: func() string {
					problems, _ := s.Check(t.Context())
					return strings.Join(problems, "\n")
				},
				Trust: func(pem []byte) { writeFile(t, s.connection.caFile, pem) },
			}
		}
		t.Run(kind, func(t *testing.T) {
			outboundtest.Run(t, outboundtest.Client{Start: start, Timeout: attempts*attemptTimeout + time.Second})
		})
	}
}

func TestOnlyOneCallWaitsForAHungKMS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := outboundtest.NewServer(t)
		server.ServeHTTPS(healthyVault())
		_, k := connectTo(t, "vault", server)
		countSlowerThan := func(limit time.Duration) (slow int) {
			took := make([]time.Duration, 5)
			var calls sync.WaitGroup
			for i := range took {
				calls.Go(func() {
					start := time.Now()
					if _, err := k.Wrap(t.Context(), crypt.NewKey(), nil); !errs.Is(err, errs.Unavailable) {
						t.Errorf("got %v, want Unavailable", err)
					}
					took[i] = time.Since(start)
				})
			}
			calls.Wait()
			for _, d := range took {
				if d > limit {
					slow++
				}
			}
			return slow
		}
		server.Set(outboundtest.Fault{HangHeader: true})
		if n := countSlowerThan(attemptTimeout + time.Second); n != 1 {
			t.Errorf("%d calls waited again after their first attempt, want 1", n)
		}
		if n := countSlowerThan(0); n != 1 {
			t.Errorf("%d later calls waited, want 1", n)
		}

		server.Set(outboundtest.Fault{Delay: time.Second})
		for _, concurrency := range []int{1, 5} {
			var calls sync.WaitGroup
			for range concurrency {
				calls.Go(func() {
					if _, err := k.Wrap(t.Context(), crypt.NewKey(), nil); err != nil {
						t.Errorf("%d calls after the recovery: %v", concurrency, err)
					}
				})
			}
			calls.Wait()
		}
	})
}

// The messages with the status 400 are those of Vault 2.0.1.
func TestOnlyVaultsOwnAnswerIsEvidence(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   errs.Kind
	}{
		{400, `{"errors":["cipher: message authentication failed"]}`, errs.Corrupt},
		{400, `{"errors":["invalid ciphertext: version is too new"]}`, errs.Corrupt},
		{400, `{"errors":["ciphertext or signature version is disallowed by policy (too old)"]}`, errs.Corrupt},
		{400, `{"errors":["encryption key not found"]}`, errs.NotFound},
		{400, `{"errors":["bad request"]}`, errs.Unavailable},
		{400, `{"message":"key not found"}`, errs.Unavailable},
		{404, `{"errors":["no handler for route \"transit/decrypt/ledger\". route entry not found."]}`, errs.Unavailable},
		{404, ``, errs.Unavailable},
	} {
		if err, _ := new(Vault).failure(c.status, []byte(c.body)); !errs.Is(err, c.want) {
			t.Errorf("%d %s: got %v, want %v", c.status, c.body, err, c.want)
		}
	}
}

// memoryProbes is a ProbeStore for one key.
type memoryProbes struct{ probe []byte }

func (m *memoryProbes) Load(string) []byte { return m.probe }

func (m *memoryProbes) Swap(_ context.Context, _ string, previous, probe []byte) error {
	if !bytes.Equal(m.probe, previous) {
		return errors.New("the probe has changed")
	}
	m.probe = probe
	return nil
}

func TestAChangedKeyIsReportedUntilItReturnsOrIsAccepted(t *testing.T) {
	vault := healthyVault()
	isDown := false
	store := &memoryProbes{}
	startNode := func() (*Service, *Key) {
		s, k := connect(t, "vault", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isDown {
				http.NotFound(w, r)
				return
			}
			vault.ServeHTTP(w, r)
		}))
		s.UseProbeStore(store)
		return s, k
	}
	const changed = "KMS key ledger has changed"

	first, key := startNode()
	wantProblems(t, first, "at the start")
	if err := key.Accept(t.Context()); !errs.Is(err, errs.Precondition) {
		t.Errorf("accepting an unchanged key returned %v, want Precondition", err)
	}
	vault.material = "second"
	wantProblems(t, first, "after the change", changed)
	wantProblems(t, first, "later", changed)
	isDown = true
	wantProblems(t, first, "during an outage", "proxy", changed)
	if err := key.Accept(t.Context()); !errs.Is(err, errs.Unavailable) {
		t.Errorf("accepting during an outage returned %v, want Unavailable", err)
	}
	isDown = false

	restarted, key := startNode()
	wantProblems(t, restarted, "after a restart", changed)
	vault.material = ""
	wantProblems(t, restarted, "with the old key")
	vault.material = "second"
	if err := key.Accept(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantProblems(t, restarted, "after accepting")
	wantProblems(t, first, "on another node")
	vault.material = ""
	wantProblems(t, first, "after the accepted key was replaced", changed)
}
