package trust

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Lifetimes of certificates and keys.
const (
	// NodeLife is the validity period of a node certificate. It is renewed after half of this time.
	NodeLife = 7 * 24 * time.Hour
	// ClockSkew is how far a certificate is backdated, and thus how far a clock may lag behind the
	// issuer's.
	ClockSkew = 24 * time.Hour
	// AuthorityLife is the validity period of a CA certificate.
	AuthorityLife = 10 * 365 * 24 * time.Hour
	// AuthorityAge is the age at which a CA is due for rotation.
	AuthorityAge = 365 * 24 * time.Hour
	// GossipAge is the age at which a gossip key is due to be replaced.
	GossipAge = 30 * 24 * time.Hour
)

const (
	keyBytes = 32 // size of a gossip key (AES-256), a verifier and a P-256 private key
)

// maxRevocations is the capacity of the revocation list, by format.
var maxRevocations = [...]int{1: 512, 2: 4096}

// Phase is the progress of a rotation.
type Phase uint8

// The phases of a rotation, in their order.
const (
	Settled    Phase = iota // One CA or gossip key is trusted and used.
	Introduced              // The old and the new CA or key are both trusted, and the old one is used.
	Switched                // The old and the new CA or key are both trusted, and the new one is used.
)

// String returns the name of the phase.
func (p Phase) String() string {
	switch p {
	case Settled:
		return "settled"
	case Introduced:
		return "introduced"
	case Switched:
		return "switched"
	}
	return "unknown"
}

// rotation is a phase and its start time.
type rotation struct {
	phase Phase
	since int64 // Unix seconds
}

// used returns the index of the CA or key that is in use.
func (r rotation) used() int {
	if r.phase == Switched {
		return 1
	}
	return 0
}

// authority is one certificate authority of the cluster.
type authority struct {
	cert *x509.Certificate
	// key returns the CA's private key, and is nil in a public state. It is a function so that
	// printing the struct cannot reveal the key.
	key func() *ecdsa.PrivateKey
}

// revocation records that a node's certificates are no longer trusted.
type revocation struct {
	node [16]byte
	at   int64 // Unix seconds
	// The passes field is true for a temporary revocation. Such a revocation can be dropped once
	// all certificates issued before it have expired.
	//
	// Revocations of gateways are temporary, because a gateway gets a new ID at each start. Those
	// of storage nodes are permanent, because a storage node keeps its ID and may have retained the
	// CA keys. Encoding format 1 cannot store this flag.
	passes bool
}

// State holds a cluster's CAs, gossip keys and revocations. It is immutable and safe for concurrent
// use. See the package comment.
type State struct {
	// acceptExpired lets an expired CA issue certificates. It is not stored; see Manager.issuer.
	acceptExpired bool

	format   uint8 // encoding version
	cluster  [16]byte
	number   uint64
	verifier hidden // none in a public state

	authorities   []authority // oldest first
	authorityStep rotation
	gossip        []hidden // oldest first
	gossipStep    rotation

	revoked []revocation // ascending by node
}

// New returns the state of a new cluster, with number 1, one CA and one gossip key.
func New(cluster [16]byte, secret Secret, now time.Time) (*State, error) {
	const op = "trust.New"
	if cluster == [16]byte{} {
		return nil, errs.E(op, errs.Invalid, "a cluster requires an ID")
	}
	if secret.IsZero() {
		return nil, errs.E(op, errs.Invalid, "a cluster requires a secret")
	}
	a, err := newAuthority(cluster, now)
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	return &State{format: 1, cluster: cluster, number: 1, verifier: secret.verifier(),
		authorities: []authority{a}, authorityStep: rotation{since: now.Unix()},
		gossip: []hidden{newGossipKey()}, gossipStep: rotation{since: now.Unix()}}, nil
}

// newAuthority generates a CA key and its self-signed certificate.
func newAuthority(cluster [16]byte, now time.Time) (authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return authority{}, err
	}
	serial := newSerial()
	template := &x509.Certificate{
		SerialNumber: serial,
		// The serial number gives each CA a distinct name, so that verification picks the right one
		// directly.
		Subject:               pkix.Name{CommonName: "ostraka " + hex.EncodeToString(cluster[:]), SerialNumber: serial.Text(16)},
		NotBefore:             now.Add(-ClockSkew),
		NotAfter:              now.Add(AuthorityLife),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return authority{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return authority{cert, func() *ecdsa.PrivateKey { return key }}, err
}

func newGossipKey() hidden {
	key := make([]byte, keyBytes)
	rand.Read(key) // never fails
	return hide(key)
}

// newSerial returns 127 random bits, so that the number is positive and fits in 16 bytes.
func newSerial() *big.Int {
	var b [16]byte
	rand.Read(b[:])
	b[0] &= 0x7f
	return new(big.Int).SetBytes(b[:])
}

// Cluster returns the cluster ID.
func (s *State) Cluster() [16]byte { return s.cluster }

// Number returns the state's revision. Of two states, the one with the higher number wins.
func (s *State) Number() uint64 { return s.number }

// Full reports whether the state contains the CA private keys, which issue certificates, and the
// verifier of the cluster secret.
func (s *State) Full() bool { return s.verifier.text != nil }

// Public returns a copy of the state without the CA private keys and without the verifier of the
// cluster secret.
func (s *State) Public() *State {
	p := s.clone()
	p.verifier = hidden{}
	for i := range p.authorities {
		p.authorities[i].key = nil
	}
	return p
}

// Encoding returns the state's format version. It is 1 while older members may be present.
func (s *State) Encoding() int { return int(s.format) }

// Upgrade switches to the newest format, which older builds cannot read.
func (s *State) Upgrade(now time.Time) (*State, error) {
	c, err := s.change("trust.Upgrade", now)
	if err == nil {
		c.format = stateVersion
	}
	return c, err
}

// GossipKeys returns copies of the gossip keys, 32 bytes each. The first is the encryption key.
func (s *State) GossipKeys() [][]byte {
	used := s.gossipStep.used()
	keys := [][]byte{s.gossip[used].bytes()}
	for i, k := range s.gossip {
		if i != used {
			keys = append(keys, k.bytes())
		}
	}
	return keys
}

// Authorities returns the phase of the CA rotation and its start time.
func (s *State) Authorities() (Phase, time.Time) {
	return s.authorityStep.phase, time.Unix(s.authorityStep.since, 0)
}

// Gossip returns the phase of the gossip key rotation and its start time.
func (s *State) Gossip() (Phase, time.Time) {
	return s.gossipStep.phase, time.Unix(s.gossipStep.since, 0)
}

// Revoked reports whether the node's certificates are revoked.
func (s *State) Revoked(node [16]byte) bool {
	_, is := slices.BinarySearchFunc(s.revoked, node, byNode)
	return is
}

func byNode(r revocation, node [16]byte) int { return slices.Compare(r.node[:], node[:]) }

// signing returns the CA that issues certificates.
func (s *State) signing() authority { return s.authorities[s.authorityStep.used()] }

// clone copies the mutable parts of s. Certificates and keys are immutable and shared.
func (s *State) clone() *State {
	c := *s
	c.authorities, c.gossip, c.revoked = slices.Clone(s.authorities), slices.Clone(s.gossip), slices.Clone(s.revoked)
	return &c
}

// change returns a copy of s for the caller to modify. The copy has the next state number, and
// omits expired temporary revocations. The method fails unless s is a full state, which includes
// the CA keys.
func (s *State) change(op string, now time.Time) (*State, error) {
	if !s.Full() {
		return nil, errs.E(op, errs.Denied, "this process does not have the cluster's private keys")
	}
	c := s.clone()
	c.number++
	c.revoked = slices.DeleteFunc(c.revoked, func(r revocation) bool { return r.passes && r.over(now) })
	return c, nil
}

// over reports whether all certificates issued before the revocation have expired.
func (r revocation) over(now time.Time) bool {
	// Allow for skew twice, because both the issuer's clock and the local one may be off.
	return now.Unix()-r.at > int64((NodeLife+2*ClockSkew)/time.Second)
}

// WithSecret changes the cluster secret. Nodes that have already joined are not affected.
func (s *State) WithSecret(secret Secret, now time.Time) (*State, error) {
	const op = "trust.WithSecret"
	if secret.IsZero() {
		return nil, errs.E(op, errs.Invalid, "a cluster requires a secret")
	}
	c, err := s.change(op, now)
	if err != nil {
		return nil, err
	}
	c.verifier = secret.verifier()
	return c, nil
}

// Revoke permanently invalidates a node's certificates and prevents new ones. This does not stop a
// node that had the CA keys, because such a node can issue itself a certificate with another ID. In
// that case, also rotate the CA. If the revocation list is full and has no dispensable entry, the
// error is of kind Full.
func (s *State) Revoke(node [16]byte, now time.Time) (*State, error) {
	return s.revoke("trust.Revoke", revocation{node: node}, now)
}

// RevokeGateway is like Revoke for a process that never had keys and gets a new ID at each start.
// If the format allows it, the revocation is dropped after the certificate has expired.
func (s *State) RevokeGateway(node [16]byte, now time.Time) (*State, error) {
	return s.revoke("trust.RevokeGateway", revocation{node: node, passes: s.format > 1}, now)
}

func (s *State) revoke(op string, r revocation, now time.Time) (*State, error) {
	if r.node == [16]byte{} {
		return nil, errs.E(op, errs.Invalid, "the node ID must not be zero")
	}
	c, err := s.change(op, now)
	if err != nil {
		return nil, err
	}
	// The revoked node knows the gossip keys of the current rotation step, so the revocation must
	// not be dated before that step.
	r.at = max(now.Unix(), c.gossipStep.since)
	if c.gossipStep.phase == Introduced {
		// The new key is not in use yet, so replace it with one that the node does not know.
		c.gossip[1] = newGossipKey()
	}
	limit := maxRevocations[c.format]
	if c.format == 1 && len(c.revoked) == limit && !c.Revoked(r.node) {
		// The list is full, and format 1 does not record which revocations are temporary ones for
		// gateways. Drop all revocations whose certificates have expired. This is better than
		// rejecting the new revocation.
		c.revoked = slices.DeleteFunc(c.revoked, func(r revocation) bool { return r.over(now) })
	}
	if !r.passes && len(c.revoked) >= limit && !c.Revoked(r.node) {
		c.dropWeakestRevocation()
	}
	i, is := slices.BinarySearchFunc(c.revoked, r.node, byNode)
	switch {
	case is:
		r.passes = r.passes && c.revoked[i].passes
		c.revoked[i] = r
	case len(c.revoked) >= limit:
		return nil, errs.E(op, errs.Full, fmt.Sprintf("%d nodes are already revoked, which is the limit; "+
			"rotate the certificate authority, and try again when the rotation has finished", limit))
	default:
		c.revoked = slices.Insert(c.revoked, i, r)
	}
	return c, nil
}

// dropWeakestRevocation frees an entry of the revocation list, if one is dispensable. It prefers the
// gateway that left first, whose key existed only in its memory. Otherwise it drops the node that was
// revoked first, provided that this node cannot know any of the current CAs.
func (s *State) dropWeakestRevocation() {
	candidates := slices.DeleteFunc(slices.Clone(s.revoked), func(r revocation) bool { return !r.passes })
	if len(candidates) == 0 {
		created := s.authorities[0].cert.NotBefore.Unix() // It is backdated, which allows for clock skew.
		candidates = slices.DeleteFunc(slices.Clone(s.revoked), func(r revocation) bool { return r.at >= created })
	}
	if len(candidates) == 0 {
		return
	}

	oldest := slices.MinFunc(candidates, func(a, b revocation) int { return cmp.Compare(a.at, b.at) })
	s.revoked = slices.DeleteFunc(s.revoked, func(r revocation) bool { return r == oldest })
}

// Format prints a summary of the state without any key.
func (s State) Format(f fmt.State, _ rune) { io.WriteString(f, s.describe()) }

// LogValue returns a summary of the state without any key.
func (s State) LogValue() slog.Value { return slog.StringValue(s.describe()) }

func (s State) describe() string {
	return fmt.Sprintf("trust state %d of cluster %x (authority %s, gossip key %s)", s.number, s.cluster, s.authorityStep.phase, s.gossipStep.phase)
}

// Newer compares two states of a cluster. The result is positive if s is newer, and negative if t
// is.
func (s *State) Newer(t *State) int { return cmp.Compare(s.number, t.number) }
