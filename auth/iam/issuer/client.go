package issuer

import (
	"crypto/sha1"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
)

const (
	maxResponseSize = 1 << 20         // maximum bytes of a discovery document or key set
	fetchTimeout    = 5 * time.Second // for each of the two documents
	maxRedirects    = 3
)

// client connects to one issuer. It enforces the rules for addresses and certificates.
type client struct {
	private     bool
	thumbprints []string
	now         func() time.Time
	transport   http.RoundTripper
}

// newHTTPClient returns the client that fetches the documents of an issuer.
func (v *Verifier) newHTTPClient(by Issuer) *http.Client {
	c := &client{private: v.private, thumbprints: slices.Clone(by.Thumbprints), now: v.now}
	dial := v.dial
	if dial == nil {
		dial = outbound.Guarded(c.allow)
	}
	transport := outbound.NewTransport(outbound.Options{Dial: dial, Verify: c.trust, IdleConnections: 1})
	transport.MaxResponseHeaderBytes = 64 << 10
	c.transport = transport
	if v.isCluster(by.URL) {
		c.transport = clusterTransport{v.cluster}
	}
	return &http.Client{Transport: c, Timeout: fetchTimeout, CheckRedirect: limitRedirects}
}

func limitRedirects(_ *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return errors.New("too many redirects")
	}
	return nil
}

// RoundTrip implements http.RoundTripper.
func (c *client) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" && !c.private {
		return nil, errs.E("issuer", errs.Denied, "the identity provider supplied a URL that does not use HTTPS")
	}
	return c.transport.RoundTrip(r)
}

func discoveryURL(issuer string) string {
	return strings.TrimSuffix(issuer, "/") + "/.well-known/openid-configuration"
}

// getJSON returns the JSON document at url. Its errors do not quote the response's body.
func getJSON(c *http.Client, url string) ([]byte, error) {
	response, err := c.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize+1))
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the response has the status %d", response.StatusCode)
	case len(body) > maxResponseSize:
		return nil, errors.New("the response exceeds 1 MiB")
	case !json.Valid(body):
		return nil, errors.New("the response is not JSON, and probably comes from a proxy")
	}
	return body, nil
}

// allow rejects addresses that are forbidden for issuers. It is called after DNS resolution.
func (c *client) allow(a netip.Addr) error {
	a = a.Unmap().WithZone("")
	switch {
	case a.IsLinkLocalUnicast() || a.IsMulticast() || a.IsUnspecified():
		return errs.E("issuer", errs.Denied, "this address is not allowed for an identity provider: "+a.String())
	case !c.private && !public(a):
		return errs.E("issuer", errs.Denied, "the identity provider has the private address "+a.String()+"; to allow it, start the server with --private-issuers")
	}
	return nil
}

// nonPublicNetworks lists the non-public networks that netip does not classify, and the IPv6 ranges
// that embed other addresses. https://www.iana.org/assignments/iana-ipv4-special-registry
// https://www.iana.org/assignments/iana-ipv6-special-registry
var nonPublicNetworks = func() (list []netip.Prefix) {
	for _, s := range strings.Fields("0.0.0.0/8 100.64.0.0/10 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 240.0.0.0/4 " +
		"::/96 64:ff9b::/96 64:ff9b:1::/48 100::/64 2001::/23 2001:db8::/32 2002::/16 fec0::/10") {
		list = append(list, netip.MustParsePrefix(s))
	}
	return list
}()

func public(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !a.IsLoopback() && !slices.ContainsFunc(nonPublicNetworks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// trust accepts a certificate chain that a system CA has signed, or that contains a certificate
// with one of the provider's thumbprints. As on AWS, thumbprints are only a fallback.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_providers_create_oidc_verify-thumbprint.html
func (c *client) trust(host string, chain []*x509.Certificate) error {
	if len(chain) == 0 || host == "" {
		return errors.New("no certificate")
	}
	o := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool(), CurrentTime: c.now()}
	for _, x := range chain[1:] {
		o.Intermediates.AddCert(x)
	}
	_, refused := chain[0].Verify(o)
	if refused == nil {
		return nil
	}
	for _, x := range chain {
		sum := sha1.Sum(x.Raw)
		if !slices.ContainsFunc(c.thumbprints, func(t string) bool { return strings.EqualFold(t, hex.EncodeToString(sum[:])) }) {
			continue
		}
		o.Roots = x509.NewCertPool()
		o.Roots.AddCert(x)
		if _, err := chain[0].Verify(o); err == nil {
			return nil
		}
	}
	return refused
}
