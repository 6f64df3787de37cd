package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/iam/directory/directorytest"
)

// awaitDoctorCode waits until the doctor's report has, or no longer has, a finding. It returns the report.
func (s *server) awaitDoctorCode(code string, present bool) (report string) {
	s.t.Helper()
	poll(s.t, 3*time.Minute, 2*time.Second, fmt.Sprintf("%s to be reported: %t", code, present), func() error {
		var stderr string
		report, stderr, _ = s.ostraka("doctor", "--json") // Findings cause an exit code.
		if !strings.HasPrefix(report, "{") || strings.Contains(report, `"`+code+`"`) != present {
			return fmt.Errorf("%s%s", report, stderr)
		}
		return nil
	})
	return report
}

func TestDoctorReportsAnImportBehindAMaintenancePage(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	p.source.bucket("data", false, false)
	p.source.put("data", "first", "x")
	p.source.put("data", "second", "x")
	var down atomic.Bool
	p.proxy.set(func(resp *http.Response) {
		if isListing(resp) { // The outage starts within the pass, after the request that starts the import.
			down.Store(true)
		}
		if down.Load() {
			resp.Header = http.Header{"Content-Type": {"text/html"}}
			replaceBody(resp, http.StatusOK, func([]byte) []byte { return []byte("<html>Back soon</html>") })
		}
	})
	p.adminExit(0, "import", "start", "old", "data")
	wantText(t, p.awaitDoctorCode("IMPORT_FAILING", true), "remote old: waiting for the remote", "maintenance page")

	p.proxy.repair()
	p.awaitDoctorCode("IMPORT_FAILING", false)
	p.awaitImport("data", "both copies", func(b importedBucket) bool { return b.Copied == 2 })
}

// relayWhile forwards connections to an address while up is set, and otherwise closes them.
func relayWhile(t *testing.T, up *atomic.Bool, to string) (address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		if !up.Load() {
			return
		}
		service, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer service.Close()
		go func() { _, _ = io.Copy(client, service) }()
		_, _ = io.Copy(service, client)
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go relay(client)
		}
	}()
	return l.Addr().String()
}

func TestDoctorReportsAnLDAPOutageUntilItEnds(t *testing.T) {
	t.Parallel()
	_, plain, ca := directorytest.Start(t)
	var up atomic.Bool
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"password": "search-secret", "ldap.yaml": fmt.Sprintf(`{url: "ldap://%s", ca-file: %q,
		bind-dn: "cn=searcher,dc=example,dc=net", bind-password-file: %q,
		user-base: "ou=people,dc=example,dc=net", group-base: "ou=groups,dc=example,dc=net",
		roles: [{group: "cn=staff,ou=groups,dc=example,dc=net", role: "arn:aws:iam::123456789012:role/staff"}]}`,
		relayWhile(t, &up, strings.TrimPrefix(plain, "ldap://")), ca, filepath.Join(dir, "password"))})
	s := start(t, 1, "--ldap-file", filepath.Join(dir, "ldap.yaml"))
	s.awaitDoctorCode("LDAP_FAILING", false)

	resp, err := s.client.PostForm(s.url(), url.Values{
		"Action": {"AssumeRoleWithLDAPIdentity"}, "Version": {"2011-06-15"}, "LDAPUsername": {"ann"}, "LDAPPassword": {"ann-secret"}})
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, string(body), "IDPCommunicationError")
	wantText(t, s.awaitDoctorCode("LDAP_FAILING", true), "the LDAP server is unreachable")

	up.Store(true) // No further sign-in is needed.
	s.awaitDoctorCode("LDAP_FAILING", false)
}
