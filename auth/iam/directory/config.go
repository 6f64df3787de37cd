package directory

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"strings"

	"github.com/go-ldap/ldap/v3"
	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/decodeerr"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Config is the LDAP configuration file. It locates the directory and maps groups to roles.
type Config struct {
	URL    string `yaml:"url"`     // ldaps://HOST[:PORT], or ldap://HOST[:PORT] with StartTLS
	Plain  bool   `yaml:"plain"`   // ldap:// without StartTLS; passwords are sent unencrypted
	CAFile string `yaml:"ca-file"` // PEM; if empty, the system's CAs are used

	// BindDN is the service account used for searches. If it is empty, no service account is used.
	BindDN           string `yaml:"bind-dn"`
	BindPasswordFile string `yaml:"bind-password-file"`

	UserBase    string `yaml:"user-base"`
	UserFilter  string `yaml:"user-filter"` // %s is the entered user name
	GroupBase   string `yaml:"group-base"`
	GroupFilter string `yaml:"group-filter"` // %d is the user's DN, %s the user name

	Roles []Grant `yaml:"roles"` // the first match is used
}

// Grant gives the members of a group a role.
type Grant struct {
	Group string `yaml:"group"` // DN, or * for all users
	Role  string `yaml:"role"`  // ARN

	group *ldap.DN // nil matches all users
}

// Read reads and validates the configuration file.
func Read(name string) (*Config, error) {
	raw, err := secretfile.ReadText(name)
	if err != nil {
		return nil, &errs.Error{Op: "directory.Read", Kind: errs.Invalid, Msg: "cannot read --ldap-file " + name, Err: err}
	}
	c, err := parse(raw)
	if err != nil {
		return nil, errs.E("directory.Read", errs.Invalid, name+": "+errs.Public(err))
	}
	return c, nil
}

func parse(raw []byte) (*Config, error) {
	bad := func(format string, args ...any) (*Config, error) {
		return nil, errs.E("directory.Read", errs.Invalid, fmt.Sprintf(format, args...))
	}
	c := &Config{UserFilter: "(uid=%s)", GroupFilter: "(&(objectClass=groupOfNames)(member=%d))"}
	d := yaml.NewDecoder(bytes.NewReader(raw))
	d.KnownFields(true)
	if err := d.Decode(c); err != nil {
		return bad("%s", decodeerr.Text(err))
	}
	u, err := url.Parse(c.URL)
	if err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
		return bad("url %q must have the form ldaps://HOST or ldap://HOST", c.URL)
	}
	if c.Plain && u.Scheme == "ldaps" {
		return bad("the setting 'plain' applies only to ldap:// URLs, but the URL is %s", c.URL)
	}
	if (c.BindDN == "") != (c.BindPasswordFile == "") {
		return bad("bind-dn and bind-password-file must be set together")
	}
	// Active Directory also binds by user@domain, DOMAIN\user, display name, GUID, SID and more
	// ([MS-ADTS] 5.1.1.1.1), so only a name that looks like a DN has to parse as one.
	if _, err := ldap.ParseDN(c.BindDN); err != nil && strings.Contains(c.BindDN, "=") {
		return bad(`bind-dn %q is not a valid DN; use a DN, or user@domain or DOMAIN\user with Active Directory`, c.BindDN)
	}
	for name, dn := range map[string]string{"user-base": c.UserBase, "group-base": c.GroupBase} {
		if _, err := ldap.ParseDN(dn); err != nil || dn == "" && name == "user-base" {
			return bad("%s %q is not a valid DN; expected a value such as ou=people,dc=example,dc=net", name, dn)
		}
	}
	for name, filter := range map[string]string{"user-filter": c.UserFilter, "group-filter": c.GroupFilter} {
		if _, err := ldap.CompileFilter(fill(filter, "x", "cn=x")); err != nil {
			return bad("%s %q is not a valid LDAP filter; expected a value such as (uid=%%s)", name, filter)
		}
	}
	if !strings.Contains(c.UserFilter, "%s") {
		return bad("user-filter %q must contain %%s, the placeholder for the user name", c.UserFilter)
	}
	if len(c.Roles) == 0 {
		return bad("the 'roles' list is empty: map at least one group to a role")
	}
	for i := range c.Roles {
		g := &c.Roles[i]
		if !strings.HasPrefix(g.Role, "arn:aws:iam::") || !strings.Contains(g.Role, ":role/") {
			return bad("role %q is not a role ARN; expected a value such as arn:aws:iam::123456789012:role/staff", g.Role)
		}
		if g.Group == "*" {
			continue
		}
		if c.GroupBase == "" {
			return bad("the setting 'group-base' is required, because a role is mapped to the group %q", g.Group)
		}
		if g.group, err = ldap.ParseDN(g.Group); err != nil || g.Group == "" {
			return bad("group %q must be * or a DN, such as cn=staff,ou=groups,dc=example,dc=net", g.Group)
		}
	}
	return c, nil
}

// fill substitutes a name and a DN into a filter, escaping them to prevent filter injection.
func fill(filter, name, dn string) string {
	return strings.NewReplacer("%s", ldap.EscapeFilter(name), "%d", ldap.EscapeFilter(dn)).Replace(filter)
}

// trust returns the TLS configuration that verifies the directory's certificate.
func (c *Config) trust() (*tls.Config, error) {
	u, err := url.Parse(c.URL)
	if err != nil {
		return nil, err
	}
	t := &tls.Config{ServerName: u.Hostname(), MinVersion: tls.VersionTLS12}
	if c.CAFile == "" {
		return t, nil
	}
	raw, err := secretfile.ReadText(c.CAFile)
	if err != nil {
		return nil, &errs.Error{Op: "directory", Kind: errs.Invalid, Msg: "cannot read the LDAP ca-file", Err: err}
	}
	if t.RootCAs = x509.NewCertPool(); !t.RootCAs.AppendCertsFromPEM(raw) {
		return nil, errs.E("directory", errs.Invalid, "the LDAP ca-file contains no PEM certificate: "+c.CAFile)
	}
	return t, nil
}
