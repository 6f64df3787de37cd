package tlsfiles

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// fakeAuthority is an ACME server that needs no challenge.
type fakeAuthority struct {
	t           *testing.T
	certificate atomic.Pointer[[]byte]
	downloads   atomic.Int64
	rejects     atomic.Bool
	orders      atomic.Int64
}

func (a *fakeAuthority) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	base := "https://" + r.Host
	w.Header().Set("Replay-Nonce", rand.Text())
	w.Header().Set("Location", base+r.URL.Path)
	w.Header().Set("Content-Type", "application/json")
	switch r.URL.Path {
	case "/":
		fmt.Fprintf(w, `{"newNonce":"%[1]s/nonce","newAccount":"%[1]s/account","newOrder":"%[1]s/order"}`, base)
	case "/account":
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"status":"valid"}`)
	case "/order":
		a.orders.Add(1)
		if a.rejects.Load() {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"type":"urn:ietf:params:acme:error:unauthorized"}`)
			return
		}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"status":"ready","finalize":"%s/finalize"}`, base)
	case "/finalize":
		a.certificate.Store(new(a.issue(r)))
		fmt.Fprintf(w, `{"status":"valid","certificate":"%s/certificate"}`, base)
	case "/certificate":
		a.downloads.Add(1)
		pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: *a.certificate.Load()})
	}
}

func (a *fakeAuthority) issue(r *http.Request) []byte {
	var signed struct{ Payload string }
	var order struct{ CSR string }
	json.NewDecoder(r.Body).Decode(&signed)
	payload, _ := base64.RawURLEncoding.DecodeString(signed.Payload)
	json.Unmarshal(payload, &order)
	der, _ := base64.RawURLEncoding.DecodeString(order.CSR)
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		a.t.Error(err)
		return nil
	}
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	template := &x509.Certificate{DNSNames: request.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 3, 0)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, request.PublicKey, key)
	if err != nil {
		a.t.Error(err)
	}
	return certificate
}

func connectAuthority(t *testing.T, s *outboundtest.Server, names ...string) (*fakeAuthority, *Pair) {
	authority := &fakeAuthority{t: t}
	s.ServeHTTPS(authority)
	settings := ACME{Names: names, Directory: s.URL() + "/", Cache: t.TempDir()}
	return authority, obtainWith(settings, outbound.Options{Dial: s.Dial, TLS: s.ClientTLS()}, time.Now, slog.New(slog.DiscardHandler))
}

func TestACMEPassesTheOutboundSuite(t *testing.T) {
	start := func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
		names := []string{"a.example.net", "b.example.net"}
		authority, p := connectAuthority(t, s, names...)
		states := make([]acmeState, 1)
		problem := func() string { return strings.Join(p.Problems(), "\n") }
		return outboundtest.Instance{
			// Each success moves on to a name that has no certificate yet.
			Call: func(context.Context) error {
				p.names = names[:1]
				p.checkNames(states)
				if problem() != "" {
					return errs.E("test", errs.Unavailable, problem())
				}
				names = names[1:]
				return nil
			},
			Performed: func() int { return int(authority.downloads.Load()) },
			Problem:   problem,
		}
	}
	// autocert retries a server error for up to five minutes.
	outboundtest.Run(t, outboundtest.Client{Start: start, Timeout: 5 * time.Minute, Backoff: 2 * time.Minute})
}

func TestTheACMEProblemEndsWhenAClientObtainsTheCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "s3.example.net"
		authority, p := connectAuthority(t, outboundtest.NewServer(t), name)
		authority.rejects.Store(true)
		go p.Monitor(t.Context())
		time.Sleep(retryAfterRejection / 2)
		if problems, orders := p.Problems(), authority.orders.Load(); len(problems) != 1 || orders != 1 {
			t.Fatalf("after a rejection: problems %q after %d orders, want one of each", problems, orders)
		}

		authority.rejects.Store(false)
		hello := &tls.ClientHelloInfo{ServerName: "S3.example.net", CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}
		if _, err := p.Config().GetCertificate(hello); err != nil {
			t.Fatal(err)
		}
		time.Sleep(renewalCheckEvery)
		synctest.Wait()
		if problems := p.Problems(); len(problems) > 0 {
			t.Errorf("the certificate has arrived, but the problems are %q", problems)
		}
	})
}
