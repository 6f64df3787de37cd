package trust

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file implements the messages by which nodes that belong to no cluster yet agree on a new one.
// See "Creating a cluster" in the package doc.

// Further messages of the join protocol.
const (
	msgCandidate = 6
	msgProposal  = 7
)

const labelCandidate = "ostraka join candidate"

// Candidate describes a node that belongs to no cluster yet.
type Candidate struct {
	Process  [16]byte // random at every start, so that a node recognizes itself in its list
	List     [32]byte // hash of the node's list of addresses
	Promised [16]byte // the cluster that the node has durably promised to join, or zero
}

// Proposal asks a candidate to promise that it will join a cluster.
type Proposal struct {
	Cluster [16]byte
	// Override revokes a promise to join another cluster, which the operator has abandoned.
	Override bool
}

// Standing is the response to Probe. Exactly one of its fields is not zero.
type Standing struct {
	Member    [16]byte // the cluster that the node belongs to
	Candidate Candidate
}

// Probe asks the node at address which cluster it belongs to. If the node is a candidate and proposal is
// not nil, Probe also sends the proposal, and returns the node's standing after it.
func Probe(ctx context.Context, dial DialFunc, address string, secret Secret, proposal *Proposal) (Standing, error) {
	const op = "trust.Probe"
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	conn, hangUp, err := dialJoin(ctx, dial, address)
	if err != nil {
		return Standing{}, err
	}
	defer hangUp()

	p, typ, body, err := sendHello(conn, secret)
	if err != nil {
		return Standing{}, err
	}
	if typ != msgCandidate {
		cluster, err := p.checkWelcome(typ, body)
		return Standing{Member: cluster}, err
	}
	c, err := p.checkCandidate(typ, body)
	if err != nil || proposal == nil {
		return Standing{Candidate: c}, err
	}

	override := byte(0)
	if proposal.Override {
		override = 1
	}
	if err := writeMessage(conn, msgProposal, append(proposal.Cluster[:], override)); err != nil {
		return Standing{}, errs.As(op, errs.Unavailable, err)
	}
	if typ, body, err = readMessage(conn, maxRequest); err != nil {
		return Standing{}, errs.As(op, errs.Unavailable, err)
	}
	if typ == msgRejected {
		return Standing{}, decodeRejection(body)
	}
	c, err = p.checkCandidate(typ, body)
	return Standing{Candidate: c}, err
}

// sendCandidate sends a candidate message.
func (p *prover) sendCandidate(conn *tls.Conn, c Candidate) error {
	body := slices.Concat(c.Process[:], c.List[:], c.Promised[:])
	return writeMessage(conn, msgCandidate, append(body, p.proof(labelCandidate, body)...))
}

// checkCandidate parses and authenticates a candidate message.
func (p *prover) checkCandidate(typ byte, body []byte) (c Candidate, err error) {
	const op = "trust.Probe"
	rd := reader{b: body}
	copy(c.Process[:], rd.take(16))
	copy(c.List[:], rd.take(32))
	copy(c.Promised[:], rd.take(16))
	proof := rd.take(sha256.Size)
	if typ != msgCandidate || rd.bad || len(rd.b) != 0 {
		return Candidate{}, errs.E(op, errs.Unavailable, "cannot parse the node's response")
	}
	if !hmac.Equal(proof, p.proof(labelCandidate, body[:len(body)-sha256.Size])) {
		return Candidate{}, errNotAuthenticated
	}
	return c, nil
}

// CandidateServer responds to Probe on behalf of a node that belongs to no cluster yet.
type CandidateServer struct {
	secret  Secret
	config  *tls.Config
	respond func(*Proposal) (Candidate, error)
}

// NewCandidateServer returns a server that describes its node by calling respond. If the argument of
// respond is not nil, it must first decide on that proposal, and store a promise durably. It is called
// concurrently, and only for peers that have the secret.
func NewCandidateServer(secret Secret, respond func(*Proposal) (Candidate, error)) (*CandidateServer, error) {
	const op = "trust.NewCandidateServer"
	key, err := newKey()
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	// TLS requires a certificate, but no peer verifies it: the secret authenticates both sides.
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now()}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	config := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{JoinProtocol},
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		SessionTicketsDisabled: true,
		VerifyConnection:       negotiated,
	}
	return &CandidateServer{secret: secret, config: config, respond: respond}, nil
}

// Serve serves one connection, and closes it. The peer reports any failure.
func (s *CandidateServer) Serve(ctx context.Context, raw net.Conn) {
	const op = "trust.ServeCandidate"
	defer raw.Close()
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	conn := tls.Server(raw, s.config)
	if conn.HandshakeContext(ctx) != nil {
		return
	}
	p, err := newProver(conn, s.secret.verifier())
	if err != nil {
		return
	}
	typ, body, err := readMessage(conn, maxRequest)
	if err != nil {
		return
	}
	if !p.isHello(typ, body) {
		kind := errs.Denied
		if gateway := (prover{s.secret.ForGateways().verifier(), p.exporter}); gateway.isHello(typ, body) {
			kind = errs.Unavailable // The gateway must wait for the cluster, instead of exiting.
		}
		sendRejection(conn, errs.E(op, kind, "the peer does not have the cluster secret"))
		return
	}

	c, err := s.respond(nil)
	if err != nil || p.sendCandidate(conn, c) != nil {
		return
	}
	typ, body, err = readMessage(conn, maxRequest)
	if err != nil || typ != msgProposal || len(body) != 17 {
		return
	}
	if c, err = s.respond(&Proposal{Cluster: [16]byte(body), Override: body[16] == 1}); err != nil {
		sendRejection(conn, err)
		return
	}
	_ = p.sendCandidate(conn, c) // If this fails, the peer repeats its proposal.
}
