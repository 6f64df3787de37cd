package outbound_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

const (
	timeout  = 10 * time.Second
	greeting = "hello"
)

// readGreeting returns an Unavailable error unless r contains the service's own response.
func readGreeting(r io.Reader) error {
	body, err := io.ReadAll(r)
	if err == nil && string(body) != greeting {
		err = errors.New("the response is not from the service")
	}
	if err != nil {
		return errs.As("test", errs.Unavailable, err)
	}
	return nil
}

func startHTTP(t *testing.T, s *outboundtest.Server, client *http.Client) outboundtest.Instance {
	s.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, greeting) }))
	t.Cleanup(client.CloseIdleConnections)
	return outboundtest.Instance{Call: func(context.Context) error {
		response, err := client.Post(s.URL(), "", nil)
		if err != nil {
			return &errs.Error{Op: "test", Kind: errs.Unavailable, Err: outbound.Cause(err)}
		}
		defer response.Body.Close()
		return readGreeting(response.Body)
	}}
}

func TestTransportWithRequestTimeout(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{Timeout: timeout, Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
		transport := outbound.NewTransport(outbound.Options{Dial: s.Dial, TLS: s.ClientTLS()})
		return startHTTP(t, s, &http.Client{Transport: transport, Timeout: timeout})
	}})
}

func TestTransportWithStallTimeoutAndOwnVerification(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{Timeout: outbound.ConnectTimeout, Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
		verify := func(host string, chain []*x509.Certificate) error {
			_, err := chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: s.ClientTLS().RootCAs})
			return err
		}
		transport := outbound.NewTransport(outbound.Options{Dial: s.Dial, Verify: verify, HTTP1: true, StallTimeout: timeout})
		return startHTTP(t, s, &http.Client{Transport: transport})
	}})
}

func TestConnectWithAnotherProtocol(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{Timeout: outbound.ConnectTimeout, Start: func(_ *testing.T, s *outboundtest.Server) outboundtest.Instance {
		var greeted atomic.Int64
		s.Serve(func(raw net.Conn) {
			conn := tls.Server(raw, s.ServerTLS())
			defer conn.Close()
			if _, err := io.WriteString(conn, greeting); err == nil {
				greeted.Add(1)
			}
		})
		call := func(ctx context.Context) error {
			raw, err := outbound.DialFunc(s.Dial).Connect(ctx, s.Address())
			if err != nil {
				return &errs.Error{Op: "test", Kind: errs.Unavailable, Err: err}
			}
			defer raw.Close()
			raw.SetDeadline(time.Now().Add(timeout))
			config := s.ClientTLS()
			config.ServerName = "127.0.0.1"
			return readGreeting(tls.Client(raw, config))
		}
		return outboundtest.Instance{Call: call, Performed: func() int { return int(greeted.Load()) }}
	}})
}

func TestGuardDecidesBeforeConnecting(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, verdict := range []error{errors.New("forbidden"), nil} {
		var seen netip.Addr
		dial := outbound.Guarded(func(a netip.Addr) error {
			seen = a
			return verdict
		})
		conn, err := dial.Connect(t.Context(), l.Addr().String())
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, verdict) || seen.String() != "127.0.0.1" {
			t.Errorf("the guard saw %v and returned %v, but Connect returned %v", seen, verdict, err)
		}
	}
}
