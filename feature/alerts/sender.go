package alerts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
)

const (
	sendTimeout      = 20 * time.Second
	maxResponseBytes = 256 << 10 // Some services return the whole message.
)

// sender delivers one message to one target. The operator has chosen the targets on the server, so
// they may have any address.
type sender struct {
	dial   outbound.DialFunc
	trust  *tls.Config // If nil, the system's certificate authorities apply.
	client *http.Client
}

func newSender(dial outbound.DialFunc, trust *tls.Config) *sender {
	transport := outbound.NewTransport(outbound.Options{Dial: dial, TLS: trust, Proxy: http.ProxyFromEnvironment})
	return &sender{
		dial:   dial,
		trust:  trust,
		client: &http.Client{Transport: transport, CheckRedirect: outbound.NoRedirects},
	}
}

// send returns nil if the service has confirmed the message. Its error quotes no part of the URL.
// Use isDelivered to distinguish a message that has reached only some of its recipients.
func (s *sender) send(ctx context.Context, t target, m *adminapi.AlertMessage) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if t.kind == kindMail {
		return s.sendMail(ctx, t, m)
	}
	return s.sendHTTP(ctx, t, m)
}

func (s *sender) sendHTTP(ctx context.Context, t target, m *adminapi.AlertMessage) error {
	f := formats[t.kind]
	u := *t.url
	encoded := f.encode(m, &u)
	method := http.MethodPost
	if encoded.body == nil {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(encoded.body))
	if err != nil {
		return failure("the URL is invalid")
	}
	r.Header = encoded.header
	if r.UserAgent() == "" {
		r.Header.Set("User-Agent", "Ostraka")
	}

	response, err := s.client.Do(r)
	if err != nil {
		return connectionFailure(ctx, err)
	}
	defer response.Body.Close()
	isAccepted := response.StatusCode/100 == 2
	if isAccepted && f.confirms == nil {
		return nil
	}
	raw, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	switch {
	case !isAccepted:
		return httpRejection(t, response, raw).asError()
	case f.confirms(raw):
		return nil
	case err != nil:
		return connectionFailure(ctx, err)
	}
	return failure("the response does not confirm the %s request: check the URL, and any proxy%s", t.kind, t.quote(reasonIn(response, raw)))
}

func failure(format string, args ...any) error {
	return errs.E("alerts.send", errs.Unavailable, fmt.Sprintf(format, args...))
}

// connectionFailure describes an error without its text, which names the host.
func connectionFailure(ctx context.Context, err error) error {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return failure("the host name cannot be resolved")
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return failure("the service's TLS certificate is for another host name")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return failure("the service's TLS certificate has expired, or its certificate authority is not trusted")
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return failure("the service does not use TLS on this port")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return failure("the connection failed: %v", errno)
	}
	if network, ok := errors.AsType[net.Error](err); ctx.Err() != nil || ok && network.Timeout() {
		return failure("the service did not respond in time")
	}
	return failure("the service closed the connection, or uses another protocol")
}
