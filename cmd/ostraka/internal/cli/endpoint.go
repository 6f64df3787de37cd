package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Endpoint is the server that a command calls, and the credentials that sign its requests.
type Endpoint struct {
	URL, Access, Secret, Region, CA string
	Session                         string // Session token of temporary credentials.
	CABundle                        string // the value of AWS_CA_BUNDLE
	source                          string // Where the credentials came from, for error messages.
	denied                          error  // why a file that may contain credentials could not be read
	noServer                        error  // Why the local server's address is unusable.

	ServerDrive string   // the value of --server-drive
	localDrives []string // the drives that may have the local server's token
	localCert   string   // If the endpoint is the local server, this is its certificate file.
}

// Flags defines the connection flags on c. Their defaults come from the environment.
func (e *Endpoint) Flags(c *cobra.Command, p Process) {
	or := func(name, value string) string {
		if v := p.Getenv(config.EnvPrefix + name); v != "" {
			return v
		}
		return value
	}
	fs := c.PersistentFlags()
	fs.StringVar(&e.URL, "endpoint", or("ENDPOINT", ""),
		"server `URL` (OSTRAKA_ENDPOINT; default: the local server, at OSTRAKA_ADDRESS if set)")
	fs.StringVar(&e.Access, "access-key", "", "access `KEY` (default: from OSTRAKA_ACCESS_KEY, OSTRAKA_ROOT_ACCESS_KEY, AWS_ACCESS_KEY_ID or AWS_PROFILE; "+
		"if none is set, the local server's root key, if you can read its drives or its service's settings)")
	fs.StringVar(&e.Secret, "secret-key", "", "secret `KEY`; prefer OSTRAKA_SECRET_KEY, because other users can see command-line arguments")
	fs.StringVar(&e.Region, "region", or("REGION", "us-east-1"), "`REGION` used to sign requests (OSTRAKA_REGION)")
	fs.StringVar(&e.CA, "ca", or("CA", ""), "PEM `FILE` containing the CA certificate used to verify the server "+
		"(OSTRAKA_CA; default: the system's CAs, and those in AWS_CA_BUNDLE)")
	c.PersistentPreRunE = func(*cobra.Command, []string) error { return e.Resolve(p) }
}

// Resolve finds the credentials and the server that the flags do not specify.
func (e *Endpoint) Resolve(p Process) error {
	e.CABundle = p.Getenv("AWS_CA_BUNDLE")
	e.localDrives = p.localSettings().Drives
	if drive := p.Getenv(config.EnvPrefix + "SERVER_DRIVE"); drive != "" {
		e.localDrives = append(e.localDrives, drive)
	}
	if err := e.findKeys(p); err != nil {
		return err
	}
	if e.URL == "" {
		e.noServer = e.findServer(p)
	}
	if e.noServer != nil {
		return nil // Some commands need no server. The others get the error from e.Usable.
	}
	u, err := url.Parse(e.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errs.E("admin", errs.Invalid, fmt.Sprintf("invalid --endpoint %q: expected a URL such as http://127.0.0.1:9000", e.URL))
	}
	return nil
}

// KeyOrigin returns the text that is appended to an error if the server denies a request.
func (e *Endpoint) KeyOrigin() string { return " (credentials from " + e.source + ")" }

// Usable returns an error if no server or no credentials were found.
func (e *Endpoint) Usable() error {
	if e.noServer != nil {
		return e.noServer
	}
	if e.Access == "" || e.Secret == "" {
		cause := ""
		if e.denied != nil {
			cause = adminapi.Explain(WithUser(e.denied)) + "; "
		}
		return errs.E("admin", errs.Invalid, `no credentials found: `+cause+`set OSTRAKA_ACCESS_KEY and OSTRAKA_SECRET_KEY, or set AWS_PROFILE; `+
			`on the server, you can instead run eval "$(ostraka admin keys DRIVE)" or, if Ostraka was installed from a package, repeat this command with sudo`)
	}
	return nil
}

// Roots returns the CA certificates from --ca. Without the flag, it returns the system's CAs together
// with those in AWS_CA_BUNDLE, or nil for only the system's.
func (e *Endpoint) Roots() (*x509.CertPool, error) {
	if e.CA != "" {
		return addCertificates(x509.NewCertPool(), e.CA, "the --ca file")
	}
	if e.CABundle == "" {
		return nil, nil
	}
	roots, err := addCertificates(systemRoots(), e.CABundle, "the AWS_CA_BUNDLE file")
	if err != nil && strings.HasPrefix(e.URL, "http://") { // The variable may be meant for another program.
		return nil, nil
	}
	return roots, err
}

// systemRoots returns a copy of the system's CAs. A container may have none.
func systemRoots() *x509.CertPool {
	system, _ := x509.SystemCertPool()
	return cmp.Or(system, x509.NewCertPool())
}

// addCertificates adds the certificates of a PEM file to pool. name describes the file in errors.
func addCertificates(pool *x509.CertPool, path, name string) (*x509.CertPool, error) {
	pem, err := secretfile.ReadText(path)
	if err != nil {
		return nil, &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read " + name, Err: err}
	}
	if !pool.AppendCertsFromPEM(pem) {
		return nil, errs.E("admin", errs.Invalid, name+" contains no certificate")
	}
	return pool, nil
}

// Request is one call of the admin API.
type Request struct {
	Method, Path string // The path is relative to /-/admin/v1/.
	Query        url.Values
	Body         any           // sent as JSON unless it is nil
	Timeout      time.Duration // If zero, client.DefaultTimeout applies.
}

// Send sends r and decodes the response into to, which must point to a zero value.
func (e *Endpoint) Send(ctx context.Context, r Request, to any) (raw []byte, err error) {
	c, err := e.Client()
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodPost {
		if c.ServerTokens, err = e.serverTokens(); err != nil {
			return nil, err
		}
	}
	return c.Do(ctx, client.Request{Method: r.Method, Path: r.Path, Query: r.Query, Body: r.Body, Timeout: r.Timeout}, to)
}

// Client returns a client for the endpoint.
func (e *Endpoint) Client() (*client.Client, error) {
	if err := e.Usable(); err != nil {
		return nil, err
	}
	roots, err := e.Roots()
	if err != nil {
		return nil, err
	}
	c := client.Client{
		Endpoint: e.URL, Region: e.Region, Credentials: auth.Credentials{AccessKeyID: e.Access, Secret: e.Secret, SessionToken: e.Session},
		UntrustedHint: "; use --ca to specify the CA that signed the certificate",
		DeniedHint:    e.KeyOrigin(),
	}
	if local := e.localTLS(roots); local != nil {
		c.Transport = outbound.NewTransport(outbound.Options{Proxy: http.ProxyFromEnvironment, TLS: local})
	} else if roots != nil {
		c.Transport = client.Trusting(roots)
	}
	return &c, nil
}

// Show sends r and prints the response, either as raw JSON or formatted by the given function.
func Show[T any](cmd *cobra.Command, p Process, e *Endpoint, r Request, asJSON bool, format func(io.Writer, *T) error) error {
	return ShowResult(cmd, p, e, r, asJSON, format, new(T))
}

// ShowResult is like Show, and also stores the response in result, which must point to a zero value.
func ShowResult[T any](cmd *cobra.Command, p Process, e *Endpoint, r Request, asJSON bool, format func(io.Writer, *T) error, result *T) error {
	raw, err := e.Send(cmd.Context(), r, result)
	switch {
	case err != nil:
		return err
	case asJSON:
		_, err = p.Stdout.Write(raw)
		return err
	}
	escaped := new(T)
	if err := json.Unmarshal([]byte(visibleLayout.Replace(string(raw))), escaped); err != nil {
		return errs.As("admin", errs.Internal, err)
	}
	return format(p.Stdout, escaped)
}

// InTheClear reports whether requests cross the network without TLS.
func (e *Endpoint) InTheClear() bool {
	u, err := url.Parse(e.URL)
	if err != nil || u.Scheme != "http" {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return u.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback())
}
