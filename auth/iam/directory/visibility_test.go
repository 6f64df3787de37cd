package directory

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/directory/directorytest"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestALaterRoleRequiresThatEarlierGroupsAreVisible(t *testing.T) {
	url, _, ca := directorytest.Start(t)
	password := filepath.Join(t.TempDir(), "password")
	write(t, password, "search-secret")

	for group, visible := range map[string]bool{
		"cn=staff,ou=groups,dc=example,dc=net":    true,
		"cn=renamed,ou=groups,dc=example,dc=net":  false,
		"cn=hidden,ou=groups,dc=example,dc=net":   false,
		"cn=discreet,ou=groups,dc=example,dc=net": false,
		"cn=searcher,dc=example,dc=net":           false, // outside group-base
	} {
		c, err := parse(fmt.Appendf(nil, `url: %s
ca-file: %s
bind-dn: cn=searcher,dc=example,dc=net
bind-password-file: %s
user-base: ou=people,dc=example,dc=net
group-base: ou=groups,dc=example,dc=net
roles:
  - {group: "cn=admins,ou=groups,dc=example,dc=net", role: "arn:aws:iam::123456789012:role/admins"}
  - {group: %q, role: "arn:aws:iam::123456789012:role/restricted"}
  - {group: "*", role: "arn:aws:iam::123456789012:role/everyone"}
`, url, ca, password, group))
		if err != nil {
			t.Fatal(err)
		}
		d := New(c)

		p, err := d.SignIn(t.Context(), "eve", "eve-secret", anybody)
		if visible {
			if err != nil || !strings.HasSuffix(p.Role, "/everyone") || d.probe(t.Context()) != nil {
				t.Errorf("%s: got %+v, %v; want the last role, and no problem", group, p, err)
			}
			continue
		}
		if !errs.Is(err, errs.Unavailable) || strings.Contains(errs.Public(err), group) {
			t.Errorf("%s: got %+v, %v; want Unavailable, without the group in the public message", group, p, err)
		}

		if _, err := d.SignIn(t.Context(), "ann", "ann-secret", anybody); err != nil {
			t.Errorf("%s: a member of an earlier group cannot sign in: %v", group, err)
		}
		if !strings.Contains(d.Problem(), group) || d.probe(t.Context()) == nil {
			t.Errorf("%s: the problem is %q, want it to name the group and to outlast a probe", group, d.Problem())
		}
	}
}

func TestWithoutASearchAccountEarlierGroupsMustBeVisibleToTheUser(t *testing.T) {
	url, _, ca := directorytest.StartReadable(t)
	for group, visible := range map[string]bool{"staff": true, "renamed": false, "hidden": false, "discreet": false} {
		c, err := parse(fmt.Appendf(nil, `url: %s
ca-file: %s
user-base: ou=people,dc=example,dc=net
group-base: ou=groups,dc=example,dc=net
roles:
  - {group: "cn=%s,ou=groups,dc=example,dc=net", role: "arn:aws:iam::123456789012:role/restricted"}
  - {group: "*", role: "arn:aws:iam::123456789012:role/everyone"}
`, url, ca, group))
		if err != nil {
			t.Fatal(err)
		}
		d := New(c)

		p, err := d.SignIn(t.Context(), "eve", "eve-secret", anybody)
		switch {
		case visible && (err != nil || !strings.HasSuffix(p.Role, "/everyone")):
			t.Errorf("%s: got %+v, %v; want the last role", group, p, err)
		case !visible && (!errs.Is(err, errs.Unavailable) || !strings.Contains(d.Problem(), "cn="+group)):
			t.Errorf("%s: got %+v, %v and the problem %q; want Unavailable, and the group's name", group, p, err, d.Problem())
		}
	}
}
