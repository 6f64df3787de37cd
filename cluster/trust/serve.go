package trust

import (
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wire"
)

// JoinProtocol is the ALPN name of the only protocol that needs no client certificate.
const JoinProtocol = "ostraka-join/1"

type roleKey struct{}

// RoleOf returns the role in the peer's certificate, given the context of a Handler.
func RoleOf(ctx context.Context) Role {
	r, _ := ctx.Value(roleKey{}).(Role)
	return r
}

// PeerRole returns the role in the peer's certificate for a connection from Dial.
func PeerRole(conn *tls.Conn) Role {
	if peer := conn.ConnectionState().PeerCertificates; len(peer) > 0 {
		return roleOf(peer[0])
	}
	return NoRole
}

const (
	handshakeTime = 10 * time.Second // timeout for one handshake
	maxHandshakes = 256              // concurrent handshakes; further connections wait in the listener
	acceptPause   = 50 * time.Millisecond
)

// Handler serves one connection and closes it. The last argument is the node ID in the client's
// certificate, or zero for JoinProtocol. RoleOf(ctx) returns the client's role.
type Handler func(ctx context.Context, conn *tls.Conn, peer [16]byte)

// ServerConfig returns the TLS configuration for a listener that serves the given ALPN protocols.
// For all protocols except JoinProtocol, clients must present a certificate of the cluster.
func (m *Manager) ServerConfig(protocols ...string) *tls.Config {
	var proven []string
	join := false
	for _, p := range protocols {
		if p == JoinProtocol {
			join = true
		} else {
			proven = append(proven, p)
		}
	}
	strict := m.base(proven)
	strict.ClientAuth = tls.RequireAnyClientCert // VerifyConnection validates it.
	strict.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := negotiated(cs); err != nil {
			return err
		}
		_, err := m.peer(cs)
		return err
	}
	open := m.base([]string{JoinProtocol})
	open.VerifyConnection = negotiated
	outer := strict.Clone()
	outer.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// Do not require a client certificate if the client offers only JoinProtocol. Such a
		// connection is limited to joining from the start.
		if join && len(hello.SupportedProtos) == 1 && hello.SupportedProtos[0] == JoinProtocol {
			return open, nil
		}
		return strict, nil
	}
	return outer
}

// ClientConfig returns the TLS configuration for one connection with one protocol. It accepts only
// the given node.
func (m *Manager) ClientConfig(node [16]byte, protocol string) *tls.Config {
	c := m.base([]string{protocol})
	// Host names are irrelevant here. VerifyConnection checks the chain and the node ID.
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := negotiated(cs); err != nil {
			return err
		}
		got, err := m.peer(cs)
		if err == nil && (got != node || node == [16]byte{}) {
			err = errs.E("trust.Verify", errs.Denied, "a different node responds at this address")
		}
		return err
	}
	return c
}

// base returns the TLS settings shared by client and server.
func (m *Manager) base(protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: protocols,
		Time:       m.cfg.Now,
		// Session resumption is disabled so that every handshake is verified against the current
		// CAs.
		SessionTicketsDisabled: true,
		// Small initial records slow down shard streams and do not help small messages.
		DynamicRecordSizingDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			_, cert := m.current()
			return cert, nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			_, cert := m.current()
			return cert, nil
		},
	}
}

// negotiated rejects a peer that offered no ALPN protocol, which TLS itself allows.
func negotiated(cs tls.ConnectionState) error {
	if cs.NegotiatedProtocol == "" {
		return errs.E("trust.Verify", errs.Unsupported, "the peer did not negotiate a protocol")
	}
	return nil
}

// peer verifies the peer's certificate against the current state and returns its node ID.
func (m *Manager) peer(cs tls.ConnectionState) (node [16]byte, err error) {
	if len(cs.PeerCertificates) == 0 {
		return node, errs.E("trust.Verify", errs.Denied, "the peer presented no certificate")
	}
	return m.State().verify(cs.PeerCertificates[0], m.cfg.Now())
}

// Serve accepts connections and passes each to the handler for its protocol, until ctx is canceled
// or the listener fails. It then closes the listener and all connections, and waits for the
// handlers. Finish any graceful shutdown before canceling ctx.
func (m *Manager) Serve(ctx context.Context, ln net.Listener, handlers map[string]Handler) error {
	const op = "trust.Serve"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	names := slices.Collect(maps.Keys(handlers))
	cfg := m.ServerConfig(names...)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	stop := context.AfterFunc(ctx, func() { ln.Close() })
	defer stop()
	defer ln.Close()
	slots := make(chan struct{}, maxHandshakes)
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		conn, err := ln.Accept()
		if err != nil {
			<-slots
			if ctx.Err() != nil {
				return nil
			}
			if errors.Is(err, net.ErrClosed) {
				return errs.As(op, errs.Unavailable, err)
			}
			// Most likely out of file descriptors. Wait for some to be closed.
			m.cfg.Logger.Warn("failed to accept a connection from a node", "err", err)
			if !retry.Sleep(ctx, acceptPause) {
				return nil
			}
			continue
		}
		running.Go(func() {
			m.serveConn(ctx, tls.Server(wire.Wrap(conn), cfg), handlers, func() { <-slots })
		})
	}
}

// serveConn performs the handshake with a timeout, and then calls the protocol's handler.
func (m *Manager) serveConn(ctx context.Context, conn *tls.Conn, handlers map[string]Handler, handshakeDone func()) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.NetConn().Close() })
	defer stop()
	hctx, cancel := context.WithTimeout(ctx, handshakeTime)
	err := conn.HandshakeContext(hctx)
	cancel()
	handshakeDone()
	if err != nil {
		if ctx.Err() == nil {
			m.ReportHandshakeFailure()
			m.cfg.Logger.Debug("rejected a connection from a node", "remote", conn.RemoteAddr(), "err", err)
		}
		return
	}
	cs := conn.ConnectionState()
	var peer [16]byte
	if cs.NegotiatedProtocol != JoinProtocol {
		// VerifyConnection has just verified the chain. This call extracts the node ID, and fails
		// only if the state has changed since.
		if peer, err = m.peer(cs); err != nil {
			m.cfg.Logger.Debug("rejected a connection from a node", "remote", conn.RemoteAddr(), "err", err)
			return
		}
		if !m.trackConn(conn.NetConn(), peer) {
			return
		}
		defer m.untrackConn(conn.NetConn())
		ctx = context.WithValue(ctx, roleKey{}, roleOf(cs.PeerCertificates[0]))
	}
	handlers[cs.NegotiatedProtocol](ctx, conn, peer)
}

// Dial connects to a node for one protocol. The caller must close the connection. The error is of
// kind Unavailable if the address is unreachable, Denied if the peer is not that node, or Timeout.
func (m *Manager) Dial(ctx context.Context, address string, node [16]byte, protocol string) (*tls.Conn, error) {
	const op = "trust.Dial"
	raw, err := m.cfg.Dial.connect(ctx, address)
	if err != nil {
		return nil, errs.As(op, dialKind(ctx), err)
	}
	below := &dialed{Conn: raw, m: m}
	conn := tls.Client(wire.Wrap(below), m.ClientConfig(node, protocol))
	hctx, cancel := context.WithTimeout(ctx, handshakeTime)
	defer cancel()
	if err := conn.HandshakeContext(hctx); err != nil {
		raw.Close()
		m.ReportHandshakeFailure()
		if _, ok := errors.AsType[*errs.Error](err); ok {
			return nil, errs.Wrap(op, err)
		}
		return nil, errs.As(op, dialKind(ctx), err)
	}
	if !m.trackConn(below, node) {
		conn.Close() // No data was sent.
		return nil, errs.E(op, errs.Denied, "the peer's certificate was revoked")
	}
	return conn, nil
}

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// connect opens a TCP connection. If f is nil, it uses a net.Dialer.
func (f DialFunc) connect(ctx context.Context, address string) (net.Conn, error) {
	if f == nil {
		f = new(net.Dialer).DialContext
	}
	return f(ctx, "tcp", address)
}

// dialKind returns the error kind for a failed connection attempt.
func dialKind(ctx context.Context) errs.Kind {
	if err := ctx.Err(); err != nil {
		return errs.KindOf(err)
	}
	return errs.Unavailable
}
