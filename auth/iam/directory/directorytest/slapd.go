// Package directorytest runs a real LDAP directory for tests.
package directorytest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Certificate writes a certificate for the loopback address and its key to dir, and returns their
// paths.
func Certificate(t *testing.T, dir string) (cert, key string) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	of := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ldap"}, NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, of, of, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	write(t, cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	write(t, key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})))
	return cert, key
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const people = `dn: dc=example,dc=net
objectClass: dcObject
objectClass: organization
o: example
dc: example

dn: ou=people,dc=example,dc=net
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=example,dc=net
objectClass: organizationalUnit
ou: groups

dn: cn=searcher,dc=example,dc=net
objectClass: organizationalRole
objectClass: simpleSecurityObject
cn: searcher
userPassword: search-secret

dn: uid=ann,ou=people,dc=example,dc=net
objectClass: inetOrgPerson
uid: ann
cn: Ann
sn: Ann
mail: shared@example.net
userPassword: ann-secret

dn: uid=bob (x)*,ou=people,dc=example,dc=net
objectClass: inetOrgPerson
uid: bob (x)*
cn: Bob
sn: Bob
mail: shared@example.net
userPassword: bob-secret

dn: uid=eve,ou=people,dc=example,dc=net
objectClass: inetOrgPerson
uid: eve
cn: Eve
sn: Eve
userPassword: eve-secret

dn: cn=staff,ou=groups,dc=example,dc=net
objectClass: groupOfNames
cn: staff
member: uid=ann,ou=people,dc=example,dc=net
member: uid=bob (x)*,ou=people,dc=example,dc=net

dn: cn=hidden,ou=groups,dc=example,dc=net
objectClass: groupOfNames
cn: hidden
member: uid=eve,ou=people,dc=example,dc=net

dn: cn=discreet,ou=groups,dc=example,dc=net
objectClass: groupOfNames
cn: discreet
member: uid=eve,ou=people,dc=example,dc=net

dn: cn=admins,ou=groups,dc=example,dc=net
objectClass: groupOfNames
cn: admins
member: uid=ann,ou=people,dc=example,dc=net
`

// Start runs an OpenLDAP server on loopback. It returns the URLs with and without TLS, and the
// certificate file.
//
// The user ann is in the groups staff and admins, "bob (x)*" is in staff, and eve is in hidden and
// discreet. Their passwords are ann-secret, bob-secret and eve-secret. The search account cn=searcher has
// the password search-secret. It cannot see the group hidden, or the members of discreet.
func Start(t *testing.T) (tls, plain, ca string) { return start(t, "none") }

// StartReadable is like Start, but every client can read the same entries as the search account.
func StartReadable(t *testing.T) (tls, plain, ca string) { return start(t, "read") }

func start(t *testing.T, publicAccess string) (tls, plain, ca string) {
	slapd, err := exec.LookPath("slapd")
	if err != nil {
		slapd = "/usr/sbin/slapd" // /usr/sbin is not in every user's PATH.
	}
	const schema = "/etc/ldap/schema/"
	if _, err := os.Stat(slapd); err != nil {
		t.Skip("NOT RUN: signing in by LDAP needs slapd, of Debian's package slapd")
	}
	if _, err := os.Stat(schema); err != nil {
		t.Skip("NOT RUN: signing in by LDAP needs the schemas of Debian's package slapd in " + schema)
	}
	dir := t.TempDir()
	cert, key := Certificate(t, dir)
	config := filepath.Join(dir, "slapd.conf")
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, config, fmt.Sprintf(`include %[1]score.schema
include %[1]scosine.schema
include %[1]sinetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
pidfile %[2]s/pid
TLSCertificateFile %[3]s
TLSCertificateKeyFile %[4]s
TLSCACertificateFile %[3]s
database mdb
suffix "dc=example,dc=net"
directory %[5]s
access to attrs=userPassword by anonymous auth by * none
access to dn.exact="cn=hidden,ou=groups,dc=example,dc=net" by * none
access to dn.exact="cn=discreet,ou=groups,dc=example,dc=net" attrs=member by * none
access to * by dn.exact="cn=searcher,dc=example,dc=net" read by * %[6]s
`, schema, dir, cert, key, data, publicAccess))
	ldif := filepath.Join(dir, "people.ldif")
	write(t, ldif, people)
	if out, err := exec.Command(slapd, "-Tadd", "-f", config, "-l", ldif).CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v: %s", err, out)
	}
	for range 5 { // Another process may take a port before slapd binds it.
		if tls, plain, ok := serve(t, slapd, config); ok {
			return tls, plain, cert
		}
	}
	t.Fatal("slapd does not start")
	return
}

// serve runs slapd on two ports that were free a moment ago, until the test ends.
func serve(t *testing.T, slapd, config string) (tls, plain string, ok bool) {
	var at [2]string
	for i := range at {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		at[i] = l.Addr().String()
		l.Close() // Free the port for slapd.
	}
	tls, plain = "ldaps://"+at[0], "ldap://"+at[1]
	run := exec.Command(slapd, "-f", config, "-h", tls+" "+plain, "-d", "0") // -d keeps it in the foreground
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		run.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		run.Process.Kill() // The process may have exited already.
		<-ended
	})
	for range 1000 {
		if c, err := net.DialTimeout("tcp", at[1], time.Second); err == nil {
			c.Close()
			return tls, plain, true
		}
		select {
		case <-ended:
			return "", "", false
		case <-time.After(20 * time.Millisecond): // Poll, because slapd does not signal readiness.
		}
	}
	return "", "", false
}
