// Package kube sends requests to the Kubernetes API server with the service account of the pod that
// the process runs in. It knows no resource types.
//
// The service account's token is sent only to the API server, which must present a certificate from
// the cluster's certificate authority. Redirects are not followed.
package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// AccountDir is the directory in which the kubelet provides a pod's service account.
const AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 32 << 20 // bytes
)

// Address returns the API server's host:port from the variables that the kubelet sets in every
// container. It returns "" outside Kubernetes.
func Address(environ []string) string {
	var host, port string
	for _, e := range environ {
		switch name, value, _ := strings.Cut(e, "="); name {
		case "KUBERNETES_SERVICE_HOST":
			host = value
		case "KUBERNETES_SERVICE_PORT":
			port = value
		}
	}
	if host == "" || port == "" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// Client calls the API server. It is safe for concurrent use.
type Client struct {
	address, dir string
	transport    *http.Transport
}

// New returns a client for the API server at address, with the service account in dir.
func New(address, dir string) (*Client, error) { return newClient(address, dir, nil) }

func newClient(address, dir string, dial outbound.DialFunc) (*Client, error) {
	const op = "kube.New"
	if address == "" {
		return nil, errs.E(op, errs.Invalid, "this process does not run in a Kubernetes pod: KUBERNETES_SERVICE_HOST is not set")
	}
	pem, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		const msg = "cannot read the pod's service account: set automountServiceAccountToken to true"
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: msg, Err: err}
	}
	transport := outbound.NewTransport(outbound.Options{Dial: dial, TLS: &tls.Config{RootCAs: roots}})
	return &Client{address: address, dir: dir, transport: transport}, nil
}

// Token returns the service account's current token. The kubelet replaces it periodically.
func (c *Client) Token() (string, error) { return secretfile.Read(filepath.Join(c.dir, "token")) }

// Get sends a GET request for path. The caller closes the response's body.
func (c *Client) Get(ctx context.Context, path string) (*http.Response, error) {
	return c.send(ctx, http.MethodGet, path, nil)
}

func (c *Client) send(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	token, err := c.Token()
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, method, "https://"+c.address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	return c.transport.RoundTrip(r)
}

// Do sends body as JSON, and decodes the response into result. Either may be nil. The error is of
// kind Exists for status 409, and NotFound for status 404.
func (c *Client) Do(ctx context.Context, method, path string, body, result any) error {
	const op = "kube.Do"
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var payload []byte
	if body != nil {
		var err error
		if payload, err = json.Marshal(body); err != nil {
			return errs.As(op, errs.Internal, err)
		}
	}
	resp, err := c.send(ctx, method, path, payload)
	if err != nil {
		return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "cannot reach the Kubernetes API server", Err: err}
	}
	defer resp.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode/100 == 2 {
		if result == nil {
			result = new(json.RawMessage) // A proxy's page is not JSON.
		}
		return errs.As(op, errs.Unavailable, decoder.Decode(result))
	}
	var status struct{ Message string }
	if decoder.Decode(&status) != nil {
		return errs.E(op, errs.Unavailable, "the response "+resp.Status+" is not from the Kubernetes API server, but probably from a proxy")
	}
	kind := errs.Unavailable
	switch resp.StatusCode {
	case http.StatusConflict:
		kind = errs.Exists
	case http.StatusNotFound:
		kind = errs.NotFound
	}
	return errs.E(op, kind, fmt.Sprintf("the Kubernetes API server responded with %s: %s", resp.Status, status.Message))
}
