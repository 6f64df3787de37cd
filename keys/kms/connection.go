package kms

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/secretfile"
)

const (
	attemptTimeout  = 10 * time.Second
	maxResponseSize = 64 << 10
)

// errStalled rejects a request that would probably wait for a KMS that hangs.
var errStalled = errors.New("the request timed out")

// connection sends requests to the service. After a request has timed out, it lets one request
// through at a time until one ends in another way, so that a hung KMS holds up no further callers.
type connection struct {
	caFile        string // If empty, the system's CAs are trusted.
	checkRedirect func(*http.Request, []*http.Request) error
	dial          outbound.DialFunc

	mu      sync.Mutex // guards the fields below
	client  *http.Client
	ca      []byte // the content of caFile that client trusts
	stalled bool   // The last request that ended has timed out.
	probing bool   // A request that started while stalled is in flight.
}

// send sends one request, and returns the status and the body of the response.
func (c *connection) send(req *http.Request) (status int, body []byte, err error) {
	client, err := c.currentClient()
	if err != nil {
		return 0, nil, err
	}
	isProbe, err := c.admit()
	if err != nil {
		return 0, nil, unreachable(err)
	}

	resp, err := client.Do(req)
	if err == nil {
		status = resp.StatusCode
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
		_ = resp.Body.Close() // It was only read.
	}

	abandoned := req.Context().Err() != nil // This says nothing about the service.
	timedOut := !abandoned && outbound.IsTimeout(err)
	if timedOut {
		client.CloseIdleConnections() // After a failover, they are dead too.
	}
	c.mu.Lock()
	if isProbe {
		c.probing = false
	}
	if !abandoned {
		c.stalled = timedOut
	}
	c.mu.Unlock()

	if err != nil {
		return 0, nil, unreachable(err)
	}
	return status, body, nil
}

// admit returns errStalled if the request must fail at once.
func (c *connection) admit() (isProbe bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stalled {
		return false, nil
	}
	if c.probing {
		return false, errStalled
	}
	c.probing = true
	return true, nil
}

// currentClient returns a client that trusts the current content of the CA file. While the file is
// unusable, for example during its replacement, the previous client stays in use.
func (c *connection) currentClient() (*http.Client, error) {
	var pem []byte
	if c.caFile != "" {
		pem, _ = secretfile.ReadText(c.caFile) // An unreadable file contains no certificates.
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client != nil && bytes.Equal(pem, c.ca) {
		return c.client, nil
	}
	trust := &tls.Config{}
	if c.caFile != "" {
		trust.RootCAs = x509.NewCertPool()
		usable := trust.RootCAs.AppendCertsFromPEM(pem)
		if !usable && c.client != nil {
			return c.client, nil
		}
		if !usable {
			return nil, errs.E("kms", errs.Invalid, "ca-file "+c.caFile+" contains no readable certificates")
		}
	}
	if c.client != nil {
		c.client.CloseIdleConnections()
	}
	transport := outbound.NewTransport(outbound.Options{Dial: c.dial, Proxy: http.ProxyFromEnvironment, TLS: trust})
	c.client = &http.Client{Transport: transport, Timeout: attemptTimeout, CheckRedirect: c.checkRedirect}
	c.ca = pem
	return c.client, nil
}

// networkError is the reason why a request has received no response.
type networkError struct{ error }

func (e networkError) Unwrap() error { return e.error }

func unreachable(err error) error {
	kind := errs.Unavailable
	if errs.Is(err, errs.Canceled) {
		kind = errs.Canceled
	}
	return &errs.Error{Op: "kms", Kind: kind, Msg: "the KMS does not respond", Err: networkError{err}}
}

// describe returns the text of an error for the operator. Unlike errs.Public, it includes the
// network or TLS error.
func describe(err error) string {
	if cause, ok := errors.AsType[networkError](err); ok {
		return errs.Public(err) + ": " + outbound.Describe(cause.error)
	}
	return errs.Public(err)
}

// foreignResponse is the error for a response that the KMS has not produced. Such a response is no
// evidence about a key or a ciphertext, whatever its status is.
func foreignResponse(status int) error {
	text := "the response is not from the KMS, but probably from a proxy (status " + http.StatusText(status) + ")"
	return errs.E("kms", errs.Unavailable, text)
}

// required returns a value that every successful response of the KMS contains.
func required(value []byte) ([]byte, error) {
	if len(value) == 0 {
		return nil, foreignResponse(http.StatusOK)
	}
	return value, nil
}
