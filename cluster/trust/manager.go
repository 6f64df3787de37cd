package trust

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// Config configures a Manager.
type Config struct {
	Node [16]byte // node ID of this process; must not be zero
	// State is the initial trust state. If it is a public state (one without the CA keys),
	// Certificate is required too.
	State *State

	// Certificate is the certificate returned by Join. If it is nil, the process issues its own
	// certificate. That requires a full state, which includes the CA keys.
	Certificate *tls.Certificate
	// Renew sends a certificate request (DER) to a node that has the CA keys, and returns the
	// certificate (DER). Run never calls it concurrently, and calls it only while this process
	// lacks the CA keys. If Renew is nil, the certificate is not renewed and expires.
	Renew func(ctx context.Context, csr []byte) ([]byte, error)
	// Enter, if set, rejoins the cluster as Join does and returns the new certificate. It is called
	// if Renew fails after the certificate has expired, because no node accepts an expired
	// certificate.
	Enter func(ctx context.Context) (*tls.Certificate, error)
	// Admit decides whether a process may join, after that process has proved that it knows the
	// secret. Admit returns the gossip addresses (host:port) to send to the process. If Admit
	// returns an error, the process receives the error's public message (errs.Public).
	//
	// Admit may be called concurrently. If it is nil, all applicants are admitted and receive no
	// addresses.
	Admit func(ctx context.Context, a Applicant) ([]string, error)

	// AcceptExpiredAuthority issues certificates even if the CA has expired. Without it, an expired CA
	// is taken as a sign that the clock is wrong.
	AcceptExpiredAuthority bool

	Dial   DialFunc         // defaults to that of a net.Dialer
	Now    func() time.Time // defaults to time.Now
	Logger *slog.Logger     // If nil, logs are discarded.
}

// Manager holds this process's trust state and certificate, and keeps both current. It is safe for
// concurrent use.
type Manager struct {
	cfg             Config
	wake            chan struct{} // capacity 1; wakes Run
	handshakeFailed chan struct{} // capacity 1; signals a failed handshake
	joins           *limiter

	mu          sync.Mutex // guards the fields below
	state       *State
	cert        *tls.Certificate       // replaced, never modified
	connections map[io.Closer][16]byte // open connections and their peer nodes
	verified    issuance               // the last one that issuedByCurrentCA has verified
}

// issuance pairs a certificate with the certificate of its CA.
type issuance struct {
	leaf, authority *x509.Certificate
}

// NewManager returns a Manager, and issues this process's certificate if necessary.
func NewManager(cfg Config) (*Manager, error) {
	const op = "trust.NewManager"
	if cfg.Node == [16]byte{} || cfg.State == nil {
		return nil, errs.E(op, errs.Invalid, "a node requires an ID and the cluster's certificate and key data")
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m := &Manager{cfg: cfg, wake: make(chan struct{}, 1), handshakeFailed: make(chan struct{}, 1), joins: newLimiter(), state: cfg.State, cert: cfg.Certificate, connections: map[io.Closer][16]byte{}}
	m.cfg.State, m.cfg.Certificate = nil, nil // The Manager's own fields hold the current values.
	if m.cert != nil && (!m.state.Full() || roleOf(m.cert.Leaf) == Node) {
		// An older member may have issued a certificate without a role.
		if err := m.own(m.state, m.cert); err != nil {
			return nil, errs.Wrap(op, err)
		}
		return m, nil
	}
	cert, err := m.issuer(m.state).issueOwn(cfg.Node, cfg.Now())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	m.cert = cert
	return m, nil
}

// issuer returns the state with which this process issues certificates.
func (m *Manager) issuer(s *State) *State {
	issuer := *s
	issuer.acceptExpired = m.cfg.AcceptExpiredAuthority
	return &issuer
}

// own checks that a certificate belongs to this process and is valid under s.
func (m *Manager) own(s *State, cert *tls.Certificate) error {
	node, err := s.verify(cert.Leaf, m.cfg.Now())
	if err == nil && node != m.cfg.Node {
		err = errs.E("trust.own", errs.Invalid, "the certificate is for a different node")
	}
	return err
}

// Node returns the node ID of this process.
func (m *Manager) Node() [16]byte { return m.cfg.Node }

// State returns the current trust state.
func (m *Manager) State() *State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// current returns the state and the certificate as a consistent pair.
func (m *Manager) current() (*State, *tls.Certificate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state, m.cert
}

// Adopt makes s the state against which handshakes are verified. It closes the connections of
// revoked nodes and leaves others open. Adopting the current state again has no effect. The error
// is of kind Stale if s is older than the current state. It is of kind Invalid if s belongs to
// another cluster, or if s is newer but lacks the private keys that this process has.
func (m *Manager) Adopt(s *State) error {
	if err := m.adopt(s); err != nil {
		return err
	}
	m.cut()
	return nil
}

func (m *Manager) adopt(s *State) error {
	const op = "trust.Adopt"
	m.mu.Lock()
	defer m.mu.Unlock()
	switch newer := s.Newer(m.state); {
	case s.cluster != m.state.cluster:
		return errs.E(op, errs.Invalid, "the received certificates and keys belong to a different cluster")
	case m.state.Full() && !s.Full():
		if newer <= 0 {
			return nil // The current state already includes everything in s.
		}
		return errs.E(op, errs.Invalid, "rejected an update of the cluster's certificates: it would remove the private keys that this process has")
	case newer < 0:
		return errs.E(op, errs.Stale, "this process already has a newer copy of the cluster's certificates and keys")
	case newer == 0 && m.state.Full() == s.Full():
		return nil
	}
	m.state = s
	if s.Full() && !m.issuedByCurrentCA() {
		cert, err := m.issuer(s).issueOwn(m.cfg.Node, m.cfg.Now())
		if err != nil {
			// The state is adopted anyway, and Run retries the renewal.
			m.cfg.Logger.Warn("failed to renew this node's certificate", "err", err)
		} else {
			m.cert = cert
		}
	}
	select {
	case m.wake <- struct{}{}:
	default:
	}
	return nil
}

// issuedByCurrentCA reports whether the certificate was issued by the current signing CA. The
// caller holds mu.
func (m *Manager) issuedByCurrentCA() bool {
	current := issuance{leaf: m.cert.Leaf, authority: m.state.signing().cert}
	if current != m.verified && current.leaf.CheckSignatureFrom(current.authority) != nil {
		return false
	}
	m.verified = current
	return true
}

// Intervals for certificate renewal.
const (
	// checkInterval is the interval between checks of the certificate's validity. The check is
	// repeated because the clock can change at any time.
	checkInterval   = time.Minute
	recheckInterval = 5 * time.Second // minimum interval between renewals triggered by failed handshakes
	firstRetry      = time.Minute
	lastRetry       = time.Hour
)

// ReportHandshakeFailure makes Run check immediately whether this process's certificate is valid
// according to the local clock. Call it after a failed handshake. It does not block.
func (m *Manager) ReportHandshakeFailure() {
	select {
	case m.handshakeFailed <- struct{}{}:
	default:
	}
}

// good reports whether the certificate is valid according to the local clock.
func (m *Manager) good() bool {
	_, cert := m.current()
	return inTime(cert.Leaf, m.cfg.Now())
}

// Run renews this process's certificate until ctx is canceled. It renews at half the certificate's
// life, when the CA changes, and when a clock change makes the certificate invalid. It logs
// failures and retries with a backoff from one minute to one hour, or every minute if the
// certificate is already invalid.
func (m *Manager) Run(ctx context.Context) {
	delay := firstRetry
	var tried, next time.Time // last attempt and earliest next attempt, by the monotonic clock
	for {
		wait := m.untilRenewal()
		if wait <= 0 {
			wait = time.Until(next)
		}
		if wait <= 0 {
			err := m.renew(ctx)
			tried = time.Now()
			switch {
			case ctx.Err() != nil:
				return
			case err == nil:
				// Pause even after success. If the issuer's clock is far behind, the new
				// certificate is already past half its life.
				delay = firstRetry
				next = tried.Add(delay)
			default:
				if !m.good() {
					delay = firstRetry
				}
				next = tried.Add(delay)
				_, cert := m.current()
				m.cfg.Logger.Warn("failed to renew this node's certificate", "err", err, "expires", cert.Leaf.NotAfter, "retry_in", delay)
				delay = retry.Backoff{First: firstRetry, Max: lastRetry}.Next(delay)
			}
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		case <-m.wake:
			next = time.Time{}
		case <-m.handshakeFailed:
			if !m.good() && time.Since(tried) >= recheckInterval {
				next = time.Time{}
			}
		}
		timer.Stop()
	}
}

// untilRenewal returns the time until the certificate is due for renewal. It returns at most
// checkInterval, because the clock may change.
func (m *Manager) untilRenewal() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.issuedByCurrentCA() {
		return 0
	}
	now, leaf := m.cfg.Now(), m.cert.Leaf
	if now.Before(leaf.NotBefore) {
		return 0 // The clock moved backward.
	}
	return min(leaf.NotAfter.Add(-NodeLife/2).Sub(now), checkInterval)
}

// renew replaces the certificate of this process.
func (m *Manager) renew(ctx context.Context) error {
	state, _ := m.current()
	var cert *tls.Certificate
	var err error
	if state.Full() {
		cert, err = m.issuer(state).issueOwn(m.cfg.Node, m.cfg.Now())
	} else {
		cert, err = m.requestCertificate(ctx)
		if err != nil && m.cfg.Enter != nil && !m.good() {
			cert, err = m.cfg.Enter(ctx)
		}
	}
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.own(m.state, cert); err != nil {
		return errs.Wrap("trust.Renew", err)
	}
	m.cert = cert
	if !m.issuedByCurrentCA() {
		// The issuing node has not adopted the new CA yet. The certificate works, but must be
		// renewed again.
		return errs.E("trust.Renew", errs.Stale, "the certificate was issued by the previous certificate authority")
	}
	return nil
}

// requestCertificate generates a private key, and obtains a certificate for it from another node
// through Config.Renew.
func (m *Manager) requestCertificate(ctx context.Context) (*tls.Certificate, error) {
	const op = "trust.Renew"
	if m.cfg.Renew == nil {
		return nil, errs.E(op, errs.Unsupported, "this process cannot renew its certificate")
	}
	key, err := newKey()
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	csr, err := request(m.cfg.Node, key)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	der, err := m.cfg.Renew(ctx, csr)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return certificate(der, key)
}

// Issue returns a gateway certificate for a peer that was authenticated by its current certificate.
// Only gateways request renewals, because nodes with the full state issue their own. See
// State.Issue.
func (m *Manager) Issue(csr []byte, peer [16]byte) ([]byte, error) {
	return m.issuer(m.State()).Issue(csr, peer, Gateway, m.cfg.Now())
}
