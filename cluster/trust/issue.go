package trust

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"net/url"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

const uriScheme = "ostraka"

// Role determines a process's permissions in the cluster. It is stored as the organizational unit
// of the certificate's subject.
type Role uint8

// The roles.
const (
	NoRole  Role = iota // The certificate has no role, as in older builds.
	Gateway             // The process serves clients from the drives of other nodes, and holds no CA keys.
	Node                // The process holds the full trust state, including the CA keys.
)

var roleNames = [...]string{NoRole: "unknown", Gateway: "gateway", Node: "node"}

// String returns the name of the role.
func (r Role) String() string { return roleNames[r] }

// roleOf reads the role from a certificate that was verified.
func roleOf(leaf *x509.Certificate) Role {
	if ou := leaf.Subject.OrganizationalUnit; len(ou) == 1 {
		for _, r := range []Role{Gateway, Node} {
			if ou[0] == r.String() {
				return r
			}
		}
	}
	return NoRole
}

// newKey generates a node's private key, which is held only in memory.
func newKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// request creates a node's certificate request (DER).
func request(node [16]byte, key *ecdsa.PrivateKey) ([]byte, error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: hex.EncodeToString(node[:])}}, key)
}

// Issue returns a certificate (DER) with the given role for a certificate request (DER). The caller
// must have authenticated the node. Only the request's public key is copied into the certificate.
// The error is of kind Invalid if the request is not for this node, and Denied if the node is
// revoked or the state has no keys.
func (s *State) Issue(csr []byte, node [16]byte, role Role, now time.Time) ([]byte, error) {
	const op = "trust.Issue"
	if len(csr) > maxCert {
		return nil, errs.E(op, errs.Invalid, "the certificate request is too long")
	}
	req, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot parse the certificate request", Err: err}
	}
	if err := req.CheckSignature(); err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "the certificate request has an invalid signature", Err: err}
	}
	if req.Subject.CommonName != hex.EncodeToString(node[:]) {
		return nil, errs.E(op, errs.Invalid, "the certificate request is for a different node")
	}
	pub, ok := req.PublicKey.(*ecdsa.PublicKey)
	if !ok || pub.Curve != elliptic.P256() {
		return nil, errs.E(op, errs.Invalid, "the certificate request must use a P-256 key")
	}
	return s.issue(op, pub, node, role, now)
}

// issueOwn generates a key and a certificate for this process.
func (s *State) issueOwn(node [16]byte, now time.Time) (*tls.Certificate, error) {
	const op = "trust.Issue"
	key, err := newKey()
	if err != nil {
		return nil, errs.As(op, errs.Internal, err)
	}
	der, err := s.issue(op, &key.PublicKey, node, Node, now)
	if err != nil {
		return nil, err
	}
	return certificate(der, key)
}

func (s *State) issue(op string, pub *ecdsa.PublicKey, node [16]byte, role Role, now time.Time) ([]byte, error) {
	subject := pkix.Name{CommonName: hex.EncodeToString(node[:])}
	if role != NoRole {
		subject.OrganizationalUnit = []string{role.String()}
	}
	switch a := s.signing(); {
	case node == [16]byte{}:
		return nil, errs.E(op, errs.Invalid, "the node ID must not be zero")
	case a.key == nil:
		return nil, errs.E(op, errs.Denied, "this process does not have the cluster's private keys")
	case s.Revoked(node):
		return nil, errs.E(op, errs.Denied, "the node's certificate was revoked")
	case now.Add(NodeLife).After(a.cert.NotAfter) && !s.acceptExpired:
		return nil, errs.E(op, errs.Denied, "this machine's clock shows "+now.UTC().Format(time.RFC3339)+
			", but the cluster's certificate authority is valid only until "+a.cert.NotAfter.UTC().Format(time.RFC3339)+
			". If the clock is wrong, correct it and start the node again. If the clock is right, start every node with --accept-expired-authority")
	default:
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
			SerialNumber:          newSerial(),
			Subject:               subject,
			NotBefore:             now.Add(-ClockSkew),
			NotAfter:              now.Add(NodeLife),
			URIs:                  []*url.URL{nodeURI(s.cluster, node)},
			BasicConstraintsValid: true,
			KeyUsage:              x509.KeyUsageDigitalSignature,
			ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, a.cert, pub, a.key())
		return der, errs.As(op, errs.Internal, err)
	}
}

// certificate pairs a certificate with its private key.
func certificate(der []byte, key *ecdsa.PrivateKey) (*tls.Certificate, error) {
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, &errs.Error{Op: "trust.Issue", Kind: errs.Invalid, Msg: "cannot parse the certificate", Err: err}
	}
	if pub, ok := leaf.PublicKey.(*ecdsa.PublicKey); !ok || !key.PublicKey.Equal(pub) {
		return nil, errs.E("trust.Issue", errs.Invalid, "the certificate does not match the private key")
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// nodeURI returns the URI that identifies a node in its certificate.
func nodeURI(cluster, node [16]byte) *url.URL {
	return &url.URL{Scheme: uriScheme, Host: hex.EncodeToString(cluster[:]), Path: "/" + hex.EncodeToString(node[:])}
}

// verify checks a certificate against s and returns its node. If the certificate is from another
// cluster, outside its validity period or revoked, the error is of kind Denied and states the
// reason.
func (s *State) verify(leaf *x509.Certificate, now time.Time) (node [16]byte, err error) {
	const op = "trust.Verify"
	roots := x509.NewCertPool()
	for _, a := range s.authorities {
		// The trust state decides which CAs are trusted, and each certificate has its own short
		// validity period. Enforcing the CA's dates too would lock the cluster out of the rotation that
		// replaces the CA, including a CA that was created while the clock was wrong.
		root := *a.cert
		root.NotBefore, root.NotAfter = now, now
		roots.AddCert(&root)
	}
	if !inTime(leaf, now) {
		return node, errs.E(op, errs.Denied, "the peer's certificate is valid from "+leaf.NotBefore.UTC().Format(time.RFC3339)+" to "+
			leaf.NotAfter.UTC().Format(time.RFC3339)+", but the local time is "+now.UTC().Format(time.RFC3339)+"; check the clocks of both nodes (the peer's clock might have been wrong when the peer started)")
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return node, &errs.Error{Op: op, Kind: errs.Denied, Msg: "the peer's certificate was not issued by this cluster", Err: err}
	}
	if node, err = nodeOf(leaf, s.cluster); err != nil {
		return [16]byte{}, errs.As(op, errs.Denied, err)
	}
	if s.Revoked(node) {
		return [16]byte{}, errs.E(op, errs.Denied, "the peer's certificate was revoked")
	}
	return node, nil
}

func inTime(leaf *x509.Certificate, now time.Time) bool {
	return !now.Before(leaf.NotBefore) && !now.After(leaf.NotAfter)
}

// nodeOf returns the node ID in a verified certificate.
func nodeOf(leaf *x509.Certificate, cluster [16]byte) (node [16]byte, err error) {
	const op = "trust.nodeOf"
	if len(leaf.URIs) != 1 {
		return node, errs.E(op, errs.Denied, "the peer's certificate contains no node ID")
	}
	u := leaf.URIs[0]
	if n, err := hex.Decode(node[:], []byte(pathOf(u))); err != nil || n != len(node) {
		return [16]byte{}, errs.E(op, errs.Denied, "the peer's certificate contains no node ID")
	}
	// Compare with the canonical form, so that each node has exactly one valid spelling.
	if u.String() != nodeURI(cluster, node).String() || node == [16]byte{} {
		return [16]byte{}, errs.E(op, errs.Denied, "the peer's certificate belongs to a different cluster")
	}
	return node, nil
}

// pathOf returns the hex digits of the path, or an undecodable string if the length is wrong.
func pathOf(u *url.URL) string {
	if len(u.Path) != 33 {
		return "-"
	}
	return u.Path[1:]
}
