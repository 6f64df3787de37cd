package directory

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/directory/directorytest"
	"github.com/ostraka/ostraka/internal/errs"
)

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func anybody(string) (func(bool), error) { return func(bool) {}, nil }

func TestSignIn(t *testing.T) {
	tls, plain, ca := directorytest.Start(t)
	password := filepath.Join(t.TempDir(), "password")
	write(t, password, "\ufeffsearch-secret \r\n")
	const admins, staff = "arn:aws:iam::123456789012:role/admins", "arn:aws:iam::123456789012:role/staff"
	file := func(url, more string) *Directory {
		t.Helper()
		c, err := parse([]byte(fmt.Sprintf(`url: %s
ca-file: %s
bind-dn: cn=searcher,dc=example,dc=net
bind-password-file: %s
user-base: ou=people,dc=example,dc=net
group-base: ou=groups,dc=example,dc=net
roles:
  - {group: "CN=admins, ou=groups,dc=example,dc=net", role: %s}
  - {group: "cn=staff,ou=groups,dc=example,dc=net", role: %s}
%s`, url, ca, password, admins, staff, more)))
		if err != nil {
			t.Fatal(err)
		}
		return New(c)
	}
	d := file(tls, "")
	for _, c := range []struct {
		name, user, password string
		role                 string // the expected role, or "" if the sign-in must fail
	}{
		{"in two groups, of which the first of the file counts", "ann", "ann-secret", admins},
		{"a name of characters that filters have", "bob (x)*", "bob-secret", staff},
		{"a wrong password", "ann", "bob-secret", ""},
		{"no password", "ann", "", ""},
		{"nobody", "zoe", "ann-secret", ""},
		{"no name", "", "ann-secret", ""},
		{"a filter for a name", "*", "ann-secret", ""},
		{"a part of a filter for a name", "ann)(uid=*", "ann-secret", ""},
		{"no group with a role", "eve", "eve-secret", ""},
	} {
		p, err := d.SignIn(t.Context(), c.user, c.password, anybody)
		switch {
		case c.role == "" && !errs.Is(err, errs.Denied):
			t.Errorf("%s: got %+v, %v", c.name, p, err)
		case c.role != "" && (err != nil || p.Role != c.role):
			t.Errorf("%s: got %+v, %v, want %s", c.name, p, err, c.role)
		}
		if err != nil && c.password != "" && strings.Contains(err.Error(), c.password) {
			t.Errorf("%s: the password is in the error: %v", c.name, err)
		}
	}
	if p, err := file(plain, "").SignIn(t.Context(), "ann", "ann-secret", anybody); err != nil || p.DN != "uid=ann,ou=people,dc=example,dc=net" {
		t.Errorf("with StartTLS: got %+v, %v; want ann", p, err)
	}
	if _, err := file(plain, "plain: true").SignIn(t.Context(), "ann", "ann-secret", anybody); err != nil {
		t.Errorf("without encryption: %v", err)
	}
	if p, err := file(tls, "user-filter: (mail=%s)").SignIn(t.Context(), "shared@example.net", "ann-secret", anybody); !errs.Is(err, errs.Denied) {
		t.Errorf("a name that matches two users: got %+v, %v; want Denied", p, err)
	}
	var asked []string
	for _, name := range []string{"ann", "ANN"} { // The correct password is not even tried.
		p, err := d.SignIn(t.Context(), name, "ann-secret", func(dn string) (func(bool), error) {
			asked = append(asked, dn)
			return nil, errs.E("test", errs.Denied, "too many attempts")
		})
		if !errs.Is(err, errs.Denied) {
			t.Errorf("%s, after too many wrong passwords: got %+v, %v", name, p, err)
		}
	}
	if len(asked) != 2 || asked[0] != "uid=ann,ou=people,dc=example,dc=net" || asked[0] != asked[1] {
		t.Errorf("the attempts are counted for %q, want ann's DN twice", asked)
	}
	other, _ := directorytest.Certificate(t, t.TempDir())
	stranger := file(tls, "")
	stranger.CAFile = other
	if p, err := stranger.SignIn(t.Context(), "ann", "ann-secret", anybody); !errs.Is(err, errs.Unavailable) {
		t.Errorf("a directory with an untrusted certificate: got %+v, %v; want Unavailable", p, err)
	}
	write(t, password, "wrong")
	if _, err := d.SignIn(t.Context(), "ann", "ann-secret", anybody); !errs.Is(err, errs.Unavailable) {
		t.Errorf("a wrong password for the search account returned %v, want Unavailable", err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for range maxSignIns {
		d.slots <- struct{}{}
	}
	if _, err := d.SignIn(gone, "ann", "ann-secret", anybody); err == nil {
		t.Error("a sign-in beyond the concurrency limit succeeded")
	}
}

const sample = `url: ldaps://ldap.example.net
user-base: ou=people,dc=example,dc=net
group-base: ou=groups,dc=example,dc=net
roles:
  - group: cn=staff,ou=groups,dc=example,dc=net
    role: arn:aws:iam::123456789012:role/staff
`

func TestInvalidConfigurationIsRejectedWithItsReason(t *testing.T) {
	for _, good := range []string{sample, "\ufeff" + strings.ReplaceAll(sample, "\n", "\r\n"), strings.Replace(sample, "group: cn=staff,ou=groups,dc=example,dc=net", `group: "*"`, 1)} {
		if _, err := parse([]byte(good)); err != nil {
			t.Errorf("%q: %v", good, err)
		}
	}
	for _, c := range []struct{ from, to, want string }{
		{"url: ldaps", "url: https", "must have the form ldaps"},
		{"url: ", "plain: true\nurl: ", "'plain' applies only to ldap://"},
		{"url: ", "colour: red\nurl: ", "colour"},
		{"url: ", "bind-dn: cn=a\nurl: ", "must be set together"},
		{"user-base: ou=people,dc=example,dc=net\n", "", "user-base"},
		{"group-base: ou=groups,dc=example,dc=net\n", "", "'group-base' is required"},
		{"url: ", "user-filter: (uid=ann)\nurl: ", "must contain %s"},
		{"url: ", "user-filter: (uid=%s\nurl: ", "not a valid LDAP filter"},
		{"group: cn=staff,ou=groups,dc=example,dc=net", "group: staff", "must be * or a DN"},
		{"role/staff", "user/staff", "not a role ARN"},
		{"roles:\n  - group: cn=staff,ou=groups,dc=example,dc=net\n    role: arn:aws:iam::123456789012:role/staff\n", "", "'roles' list is empty"},
	} {
		text := strings.Replace(sample, c.from, c.to, 1)
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(errs.Public(err), c.want) {
			t.Errorf("%s in place of %s: got %v, want %q", c.to, c.from, err, c.want)
		}
	}
	if _, err := Read(filepath.Join(t.TempDir(), "none")); !errs.Is(err, errs.Invalid) {
		t.Errorf("reading a missing file returned %v, want Invalid", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parse([]byte(text)); err == nil && (len(c.Roles) == 0 || c.URL == "" || c.UserBase == "") {
			t.Errorf("an incomplete configuration was accepted: %+v", c)
		}
	})
}
