package tlsfiles

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestSelfSignedCertificateIsGeneratedOnceAndTrusted(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "not-there-yet")
	cert, key := filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem")
	now := time.Now()
	makeAt := func(at time.Time) (bool, []byte) {
		t.Helper()
		made, err := MakeSelfSigned(cert, key, []string{"s3.example.net", "*.s3.example.net", "127.0.0.1"}, at, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(cert)
		if err != nil {
			t.Fatal(err)
		}
		return made, raw
	}
	made, first := makeAt(now)
	if !made {
		t.Error("no certificate was generated although none existed")
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(first)
	for name, want := range map[string]bool{"s3.example.net": true, "bucket.s3.example.net": true, "127.0.0.1": true, "example.net": false} {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots, CurrentTime: now}); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	// Users install the certificate as a CA, so a stolen server key must not allow impersonating
	// other sites.
	signer := pair.PrivateKey.(crypto.Signer)
	for name, want := range map[string]bool{"other.s3.example.net": true, "127.0.0.1": true, "bank.example": false, "192.0.2.1": false} {
		c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now.Add(-time.Minute), NotAfter: now.Add(time.Hour)}
		if ip := net.ParseIP(name); ip != nil {
			c.IPAddresses = []net.IP{ip}
		} else {
			c.DNSNames = []string{name}
		}
		der, err := x509.CreateCertificate(rand.Reader, c, pair.Leaf, signer.Public(), signer)
		if err != nil {
			t.Fatal(err)
		}
		if c, err = x509.ParseCertificate(der); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Verify(x509.VerifyOptions{DNSName: name, Roots: roots, CurrentTime: now}); (err == nil) != want {
			t.Errorf("verifying the certificate for %s: unexpected result %v", name, err)
		}
	}
	if made, is := makeAt(now.Add(700 * 24 * time.Hour)); made || !bytes.Equal(is, first) {
		t.Error("a valid certificate was replaced")
	}
	if made, is := makeAt(now.Add(800 * 24 * time.Hour)); !made || bytes.Equal(is, first) {
		t.Error("a certificate that expires soon was not replaced")
	}
	write(t, dir, "somebody's own", now)
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	own, err := os.ReadFile(filepath.Join(dir, "c.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if made, is := makeAt(now.Add(10000 * 24 * time.Hour)); made || !bytes.Equal(is, own) {
		t.Error("a certificate that the operator provided was replaced")
	}
}

func TestSelfSignedCertificateFromTheFutureIsReplaced(t *testing.T) {
	cert, key := filepath.Join(t.TempDir(), "c.pem"), filepath.Join(t.TempDir(), "k.pem")
	now := time.Now()
	for _, step := range []struct {
		name string
		at   time.Time
		made bool
	}{
		{"a fast clock", now.AddDate(1, 0, 0), true},
		{"the corrected clock", now, true},
		{"a boot in 1970", time.Unix(100, 0), false},
		{"the corrected clock again", now, false},
	} {
		if made, err := MakeSelfSigned(cert, key, []string{"localhost"}, step.at, now.AddDate(-1, 0, 0)); err != nil || made != step.made {
			t.Errorf("%s: generated %v, want %v: %v", step.name, made, step.made, err)
		}
	}
}
