package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/errs"
)

// A client with only the gateway secret must not be able to get a certificate for a storage node's
// ID. With such a certificate, it could receive that node's traffic.
func TestGatewayCannotJoinWithANodesID(t *testing.T) {
	t.Parallel()
	s, cfg := oneNode(t)
	raw, err := os.ReadFile(cfg.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := trust.ParseSecret(raw)
	if err != nil {
		t.Fatal(err)
	}
	join := func(id disk.ID) error {
		_, err := trust.Join(t.Context(), trust.Request{Addresses: []string{cfg.Advertise}, Secret: secret.ForGateways(), Node: id})
		return err
	}
	if err := join(s.mesh.Self()); !errs.Is(err, errs.Denied) {
		t.Errorf("joining with the node's ID returned %v, want Denied", err)
	}
	if err := join(disk.NewID()); err != nil {
		t.Errorf("joining with a new ID: %v", err)
	}
}

// A peer has a gateway certificate for the ID of a storage node. Nodes must refuse to connect to
// it, so that it cannot receive requests or the Raft log.
func TestGatewayCannotImpersonateANode(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	state, _, err := s.member.Trust().Trust()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		roles  cluster.Roles
		role   trust.Role
		denied bool
	}{{cluster.RoleGateway, trust.Gateway, false}, {cluster.RoleStorage, trust.Node, false}, {cluster.RoleStorage, trust.Gateway, true}} {
		id := disk.NewID()
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: id.String()}}, key)
		if err != nil {
			t.Fatal(err)
		}
		der, err := state.Issue(csr, id, c.role, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		l, err := tls.Listen(
			"tcp",
			"127.0.0.1:0",
			&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: []string{peer.RPCProtocol, peer.RaftProtocol}, MinVersion: tls.VersionTLS13},
		)
		if err != nil {
			t.Fatal(err)
		}
		go func() { // exits when the listener closes
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Read(make([]byte, 1)) // Reading completes the TLS handshake.
				conn.Close()                      // The peer reports any failure.
			}
		}()
		if err := s.control.PutNode(t.Context(), cluster.Node{ID: id, Roles: c.roles, Address: l.Addr().String()}); err != nil {
			t.Fatal(err)
		}
		conn, err := s.mesh.Dial(t.Context(), id, peer.RPCProtocol)
		if errs.Is(err, errs.Denied) != c.denied || !c.denied && err != nil {
			t.Errorf("a certificate request by a %s in case %+v: unexpected result %v", c.role, c, err)
		}
		if err == nil {
			conn.Close()
		}
		log, err := s.mesh.DialRaft(t.Context(), id, "memory-1")
		if (err == nil) != (c.role == trust.Node) {
			t.Errorf("a %s requested the control plane's log and got %v, want success only for a node", c.role, err)
		}
		if err == nil {
			log.Close()
		}
		l.Close()
	}
}
