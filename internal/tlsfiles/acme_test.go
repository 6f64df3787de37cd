package tlsfiles

import (
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/acme/autocert"
)

// The CA is not contacted while the cached certificate is valid.
func TestCachedACMECertificateIsServed(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	cert, key, err := newSelfSigned([]string{"s3.example.net"}, now)
	if err != nil {
		t.Fatal(err)
	}
	if err := autocert.DirCache(dir).Put(t.Context(), "s3.example.net", append(key, cert...)); err != nil {
		t.Fatal(err)
	}
	p := Obtain(ACME{Names: []string{"s3.example.net"}, Directory: "http://127.0.0.1:1/", Cache: dir}, time.Now, slog.New(slog.DiscardHandler))
	if left := p.Left(); left != 0 {
		t.Errorf("without a certificate, the remaining validity is %v, want 0", left)
	}
	schemes := []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256}
	for _, name := range []string{"s3.example.net", "S3.Example.Net", "", "10.0.0.1", "other.example.net"} {
		c, err := p.Config().GetCertificate(&tls.ClientHelloInfo{ServerName: name, SignatureSchemes: schemes, SupportedCurves: []tls.CurveID{tls.CurveP256},
			CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}})
		if err != nil || c.Leaf.VerifyHostname("s3.example.net") != nil {
			t.Errorf("for %q: %v, %v", name, c, err)
		}
	}
	if left := p.Left(); left < 800*24*time.Hour {
		t.Errorf("the remaining validity is %v, want at least 800 days", left)
	}
}

func TestAFailedACMERenewalIsReported(t *testing.T) {
	const good, absent = "s3.example.net", "absent.example.net"
	authority := httptest.NewServer(http.NotFoundHandler())
	defer authority.Close()
	dir, now := t.TempDir(), time.Now()
	cert, key, err := newSelfSigned([]string{good}, now)
	if err == nil {
		err = autocert.DirCache(dir).Put(t.Context(), good, append(key, cert...))
	}
	if err != nil {
		t.Fatal(err)
	}
	p := Obtain(ACME{Names: []string{good, absent}, Directory: authority.URL, Cache: dir}, func() time.Time { return now }, slog.New(slog.DiscardHandler))
	states := make([]acmeState, 2)
	check := func(when string, want ...string) {
		t.Helper()
		p.checkNames(states)
		p.checkNames(states)
		if got := p.Problems(); !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s: problems %q, want %q", when, got, want)
		}
	}
	check("at the start", "could not obtain a certificate for "+absent)
	expiry := p.Certificate().Leaf.NotAfter
	now = expiry.Add(-30 * 24 * time.Hour)
	check("when the renewal becomes due", absent)
	now = now.Add(2 * time.Hour)
	check("when the renewal is overdue", "failed to renew the certificate for "+good, absent)
	if got := p.Problems()[0]; !strings.Contains(got, "404") {
		t.Errorf("the problem does not include the authority's last response: %s", got)
	}
}
