// Package client is the Go client of the admin API. It signs requests, and converts failures to
// errors with a kind. The request and response types are in package admin.
//
// It does not look for endpoints or credentials, and it does not retry. It builds on Linux, macOS
// and Windows.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/serverproof"
)

const (
	// DefaultTimeout limits a request without a timeout of its own.
	DefaultTimeout = 5 * time.Minute

	maxResponse = adminapi.MaxBackup // Maximum response size in bytes.
	op          = "admin"
)

// secretRoutes lists the paths of the routes for which admin.Route.Secret is set. `make docs` generates
// the file, because a client does not contain the server's routes.
//
//go:embed secretroutes.txt
var secretRoutes string

// Client sends requests to one server. It is safe for concurrent use.
type Client struct {
	Endpoint    string // such as http://127.0.0.1:9000
	Credentials auth.Credentials
	Region      string // Region used to sign requests.
	// Transport sends the requests. If nil, http.DefaultTransport is used.
	Transport http.RoundTripper
	// UntrustedHint is appended to the error message if the server's certificate is not trusted.
	UntrustedHint string
	// DeniedHint is appended to the error message if the server rejects the credentials, or if they
	// lack a permission. It is not appended if a remote has denied access.
	DeniedHint string
	// ServerTokens are tokens from the server's drives. Each POST request proves that the client has
	// them, without revealing them.
	ServerTokens []string
}

// Request is one call of the admin API.
type Request struct {
	Method  string
	Path    string // relative to adminapi.BasePath
	Query   url.Values
	Body    any           // sent as JSON unless it is nil
	Timeout time.Duration // If zero, DefaultTimeout applies.
}

// Trusting returns a transport that trusts only the given certificate authorities. Like the default
// transport, it uses the proxies that are set in the environment.
func Trusting(roots *x509.CertPool) *http.Transport {
	return outbound.NewTransport(outbound.Options{Proxy: http.ProxyFromEnvironment, TLS: &tls.Config{RootCAs: roots}})
}

// Do sends r, decodes the response into result, and also returns the response's JSON.
func (c *Client) Do(ctx context.Context, r Request, result any) ([]byte, error) {
	req, err := c.sign(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, raw, err := c.send(req, cmp.Or(r.Timeout, DefaultTimeout))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, c.failure(resp, raw)
	}
	if err := json.Unmarshal(raw, result); err != nil {
		msg := "cannot decode the response from " + origin(req) + "; the server may run a different version, or may not be Ostraka"
		return nil, &errs.Error{Op: op, Kind: errs.Internal, Msg: msg, Err: err}
	}
	return raw, nil
}

// send sends a signed request, and reads and closes the body of its response.
func (c *Client) send(req *http.Request, timeout time.Duration) (*http.Response, []byte, error) {
	resp, err := (&http.Client{Transport: c.Transport, Timeout: timeout}).Do(req)
	if err != nil {
		return nil, nil, c.unreachable(req, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return nil, nil, &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "the response from " + origin(req) + " was interrupted", Err: err}
	}
	return resp, body, wrongEndpoint(req, resp, body)
}

// origin returns the scheme and the address to which req is sent.
func origin(req *http.Request) string { return req.URL.Scheme + "://" + req.URL.Host }

// wrongEndpoint returns an error if a response shows that the endpoint has the wrong port or scheme.
// The console's port serves the API too, except behind a proxy.
func wrongEndpoint(req *http.Request, resp *http.Response, body []byte) error {
	switch has := func(text string) bool { return bytes.Contains(body, []byte(text)) }; {
	case isPage(resp) && has(`<meta name="ostraka"`), resp.StatusCode == http.StatusMethodNotAllowed && has("only the web console"):
		return errs.E(op, errs.Unsupported, origin(req)+" is the web console: use the S3 address, whose port is by default one lower")
	case resp.StatusCode == http.StatusBadRequest && bytes.HasPrefix(body, []byte("Client sent an HTTP request to an HTTPS server")):
		return errs.E(op, errs.Invalid, "the server at "+req.URL.Host+" requires HTTPS: use https://"+req.URL.Host)
	}
	return nil
}

func isPage(resp *http.Response) bool {
	return strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
}

// unreachable converts the error of a request that got no response.
func (c *Client) unreachable(req *http.Request, err error) error {
	if untrusted := (*tls.CertificateVerificationError)(nil); errors.As(err, &untrusted) {
		msg := "the certificate of the server at " + origin(req) + " is not trusted" + c.UntrustedHint
		return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: msg, Err: untrusted.Err}
	}
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot reach the server at " + origin(req), Err: err}
}

// sign returns the signed HTTP request for r.
func (c *Client) sign(ctx context.Context, r Request) (*http.Request, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = json.Marshal(r.Body); err != nil {
			return nil, errs.As(op, errs.Internal, err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, strings.TrimSuffix(c.Endpoint, "/")+adminapi.BasePath+r.Path, bytes.NewReader(body))
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	// url.Values encodes a space as +. Use %20 instead, because the signature covers the query
	// exactly as it is sent.
	req.URL.RawQuery = strings.ReplaceAll(r.Query.Encode(), "+", "%20")
	region := c.Region
	if slices.Contains(strings.Fields(secretRoutes), r.Path) {
		region = adminapi.SecretsRegion
	}
	if err := auth.SignRequest(req, c.Credentials, region, "s3", auth.HashPayload(body), time.Now()); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if r.Method == http.MethodPost {
		serverproof.Attach(req.Header, c.ServerTokens)
	}
	return req, nil
}

// failure converts an unsuccessful response to an error. The body can be an error document of the
// admin API or of S3.
func (c *Client) failure(resp *http.Response, body []byte) error {
	var f adminapi.Failure
	s3 := parseS3Error(body)
	if s3.Message != "" {
		f.Error.Message = s3.Message
	} else if json.Unmarshal(body, &f) != nil || f.Error.Message == "" {
		f.Error.Message = "the server responded with " + resp.Status
		if resp.Request != nil {
			f.Error.Message += " at " + origin(resp.Request)
		}
	}
	if f.RemoteDenied {
		return errs.E(op, errs.Denied, f.Error.Message+" (check the permissions of the remote's credentials)")
	}
	return c.describeFailure(resp.StatusCode, s3.Code, f.Error.Message)
}

// describeFailure returns the error for a response's status, error code and message.
func (c *Client) describeFailure(status int, code, message string) error {
	kind, ok := failureKinds[status]
	if !ok {
		kind = errs.Unavailable
	}
	if kind == errs.Denied || code == "InvalidToken" || code == "ExpiredToken" { // S3 reports these with status 400.
		message += c.DeniedHint
	}
	return errs.E(op, kind, message)
}

var failureKinds = map[int]errs.Kind{
	http.StatusBadRequest:          errs.Invalid,
	http.StatusForbidden:           errs.Denied,
	http.StatusNotFound:            errs.NotFound,
	http.StatusConflict:            errs.Exists,
	http.StatusPreconditionFailed:  errs.Precondition,
	http.StatusNotImplemented:      errs.Unsupported,
	http.StatusInsufficientStorage: errs.Full,
}
