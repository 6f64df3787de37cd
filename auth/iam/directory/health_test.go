package directory

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/directory/directorytest"
)

func TestProbeIncludesTheGroupSearch(t *testing.T) {
	url, _, ca := directorytest.Start(t)
	password := filepath.Join(t.TempDir(), "password")
	write(t, password, "search-secret")
	for unit, fails := range map[string]bool{"groups": false, "renamed": true} {
		c, err := parse(fmt.Appendf(nil, `{url: %q, ca-file: %q, bind-dn: "cn=searcher,dc=example,dc=net", bind-password-file: %q,
			user-base: "ou=people,dc=example,dc=net", group-base: "ou=%s,dc=example,dc=net",
			roles: [{group: cn=staff, role: "arn:aws:iam::1:role/staff"}]}`, url, ca, password, unit))
		if err != nil {
			t.Fatal(err)
		}
		d := New(c)
		d.observe(d.probe(t.Context()))
		if problem := d.Problem(); (problem != "") != fails || fails && !strings.Contains(problem, groupSearchFailed) {
			t.Errorf("with ou=%s, the problem is %q", unit, problem)
		}
	}
}
