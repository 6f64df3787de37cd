package tlsfiles

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"github.com/ostraka/ostraka/internal/outbound"
)

// ACME configures automatic certificates from a certificate authority such as Let's Encrypt (RFC
// 8555). It uses the TLS-ALPN challenge (RFC 8737), so the CA must be able to reach the server on
// port 443 of each name.
type ACME struct {
	Names     []string // host names; at least one
	Directory string   // the CA's directory URL; if empty, Let's Encrypt
	Email     string   // optional contact address
	Cache     string   // directory for the account key and certificates
}

const (
	requestTimeout  = 20 * time.Second // of one request to the CA
	maxResponseSize = 1 << 20
	// retryAfterRejection is the pause after the CA has refused a certificate. CAs allow only a few
	// failed validations per hour.
	retryAfterRejection = time.Hour
	// retryAfterOutage is the pause after the CA has not responded. autocert repeats no attempt within a
	// minute.
	retryAfterOutage = time.Minute + time.Second
)

// Obtain returns a Pair whose certificates are issued and renewed through ACME. The CA is not
// contacted until Pair.Monitor runs or the first client connects.
func Obtain(a ACME, now func() time.Time, log *slog.Logger) *Pair {
	return obtainWith(a, outbound.Options{Proxy: http.ProxyFromEnvironment}, now, log)
}

func obtainWith(a ACME, network outbound.Options, now func() time.Time, log *slog.Logger) *Pair {
	transport := &recordingTransport{next: outbound.NewTransport(network)}
	client := &http.Client{Transport: transport, Timeout: requestTimeout}
	m := &autocert.Manager{
		Prompt: autocert.AcceptTOS, Cache: autocert.DirCache(a.Cache), HostPolicy: autocert.HostWhitelist(a.Names...), Email: a.Email,
		Client: &acme.Client{DirectoryURL: a.Directory, UserAgent: "ostraka", HTTPClient: client},
	}
	if a.Directory == "" {
		m.Client.DirectoryURL = autocert.DefaultACMEDirectory
	}
	return &Pair{acme: m, transport: transport, names: a.Names, served: map[string]bool{}, now: now, log: log}
}

// acmeCertificate returns the certificate for a client. A client that sends no host name, or an
// unknown one, gets the certificate for the first name and detects any mismatch itself.
func (p *Pair) acmeCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if !slices.ContainsFunc(p.names, func(n string) bool { return strings.EqualFold(n, strings.TrimSuffix(hello.ServerName, ".")) }) {
		other := *hello
		other.ServerName = p.names[0]
		hello = &other
	}
	c, err := p.acme.GetCertificate(hello)
	if err != nil || slices.Equal(hello.SupportedProtos, []string{acme.ALPNProto}) {
		return c, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if strings.EqualFold(hello.ServerName, p.names[0]) {
		p.cert = c
	}
	if c.Leaf.PublicKeyAlgorithm == x509.ECDSA { // Old clients get a separate RSA certificate.
		p.served[canonical(hello.ServerName)] = true
	}
	return c, nil
}

func canonical(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// renewalCheckEvery is how often the certificates in memory are checked for an overdue renewal.
const renewalCheckEvery = 10 * time.Second

// obtain requests the certificates before the first client needs them, and then watches their
// renewal until ctx ends.
func (p *Pair) obtain(ctx context.Context) {
	tick := time.NewTicker(renewalCheckEvery)
	defer tick.Stop()
	states := make([]acmeState, len(p.names))
	for {
		p.checkNames(states)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// acmeState is what checkNames remembers about one host name.
type acmeState struct {
	problem string
	retry   time.Time // The earliest time to repeat a failed first issuance.
	overdue bool      // The previous check found the renewal overdue.
}

// checkNames updates Problems. states has one element for each host name.
func (p *Pair) checkNames(states []acmeState) {
	var problems []string
	for i, name := range p.names {
		// A client's handshake may have obtained the certificate during the pause.
		p.mu.Lock()
		arrived := p.served[canonical(name)]
		delete(p.served, canonical(name))
		p.mu.Unlock()
		if arrived || !p.now().Before(states[i].retry) {
			p.checkName(name, &states[i])
		}
		if states[i].problem != "" {
			problems = append(problems, states[i].problem)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.problems = problems
}

func (p *Pair) checkName(name string, s *acmeState) {
	const remedy = "the certificate authority must be able to reach this server at that name on port 443"
	c, err := p.acmeCertificate(&tls.ClientHelloInfo{ServerName: name, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
		SupportedCurves: []tls.CurveID{tls.CurveP256}, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}})
	last := p.transport.failure.Load()
	switch {
	case err != nil && last != nil && last.isOutage:
		problem := fmt.Sprintf("ACME could not obtain a certificate for %s: the certificate authority is unavailable (%s)", name, last.text)
		if problem != s.problem {
			p.log.Error("failed to obtain an HTTPS certificate; the certificate authority is unavailable", "name", name, "err", last.text)
		}
		*s = acmeState{retry: p.now().Add(retryAfterOutage), problem: problem}
	case err != nil:
		p.log.Error("failed to obtain an HTTPS certificate; the certificate authority must be able to reach this server on port 443", "name", name, "err", err)
		*s = acmeState{retry: p.now().Add(retryAfterRejection), problem: fmt.Sprintf("ACME could not obtain a certificate for %s: %s (%v)", name, remedy, err)}
	case p.now().Before(renewalDeadline(c.Leaf)):
		*s = acmeState{}
	case !s.overdue: // After a long downtime, the first renewal attempt has only just started.
		*s = acmeState{overdue: true}
	default:
		s.problem = fmt.Sprintf("ACME failed to renew the certificate for %s, which is valid until %s: %s",
			name, c.Leaf.NotAfter.UTC().Format(time.RFC3339), remedy)
		if last != nil {
			s.problem += " (last error: " + last.text + ")"
		}
	}
}

// renewalDeadline returns the time by which autocert should have renewed a certificate. autocert
// does not report failed renewals, so a certificate that is still not renewed at that time
// indicates a failure.
//
// autocert starts a renewal when a third of the certificate's lifetime (at most 30 days) is left.
// It adds a random delay of up to a tenth of that period (at most an hour), and the renewal itself
// takes up to 10 minutes.
func renewalDeadline(leaf *x509.Certificate) time.Time {
	threshold := min(leaf.NotAfter.Sub(leaf.NotBefore)/3, 30*24*time.Hour)
	return leaf.NotAfter.Add(-threshold + min(threshold/10, time.Hour) + min(threshold/10, 10*time.Minute))
}

// Problems describes each ACME certificate that could not be obtained or renewed. It is updated
// while Monitor runs, and is empty for a certificate that comes from files.
func (p *Pair) Problems() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.problems
}

// recordingTransport remembers why the last request to the certificate authority failed.
type recordingTransport struct {
	next    http.RoundTripper
	failure atomic.Pointer[requestFailure] // Nil if the last request succeeded.
}

type requestFailure struct {
	text     string
	isOutage bool // The CA has not responded, or has failed, as opposed to rejecting the request.
}

// RoundTrip implements http.RoundTripper. It reads the whole response, so that it also records a
// body that does not arrive.
func (t *recordingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(r)
	if err == nil {
		var body []byte
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
		_ = resp.Body.Close() // It was only read.
		resp.Body = io.NopCloser(bytes.NewReader(body))
	}
	if err != nil {
		t.failure.Store(&requestFailure{text: r.URL.Host + ": " + outbound.Describe(err), isOutage: true})
		return nil, err
	}

	// The CA's own errors are JSON problem documents (RFC 8555, section 6.7).
	contentType := resp.Header.Get("Content-Type")
	text := r.URL.Host + " responded with " + resp.Status
	switch {
	case resp.StatusCode >= http.StatusBadRequest:
		isRejection := resp.StatusCode < http.StatusInternalServerError && strings.Contains(contentType, "json")
		t.failure.Store(&requestFailure{text: text, isOutage: !isRejection})
	case strings.HasPrefix(contentType, "text/html"):
		t.failure.Store(&requestFailure{text: text + " and an HTML page", isOutage: true})
	default:
		t.failure.Store(nil)
	}
	return resp, nil
}
