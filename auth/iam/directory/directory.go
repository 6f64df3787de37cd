// Package directory authenticates users against an LDAP directory, such as OpenLDAP or Active
// Directory, and maps their groups to a role. It does not handle accounts or issue sessions.
//
// Suggested reading order: config.go (the --ldap-file format), directory.go (sign-in), username.go
// (the user name that policies see).
//
// # Invariants
//
//   - Passwords never appear in logs or errors.
//   - An empty password is always rejected, although directories accept it as an anonymous bind.
//   - User input is escaped in filters, and a name that matches several entries is rejected.
package directory

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

const (
	responseTimeout = 5 * time.Second // timeout for each LDAP response
	maxSignIns      = 16              // concurrent sign-ins
	maxName         = 256             // bytes
	// maxGroups is the maximum number of a user's groups that are considered.
	maxGroups = 1000
)

// Directory is an LDAP client. It is safe for concurrent use and opens a new connection for each
// sign-in.
type Directory struct {
	*Config
	slots chan struct{}
}

// New returns a Directory for a configuration. It does not connect until a user signs in.
func New(c *Config) *Directory { return &Directory{c, make(chan struct{}, maxSignIns)} }

// Person is an authenticated user.
type Person struct {
	DN   string
	Name string // the user name as the directory stores it, which can differ from the typed one
	Role string // ARN
}

// SignIn authenticates a user. It returns a Denied error if the credentials are wrong or the user
// has no role, and an Unavailable error if the directory cannot be queried.
//
// Before checking the password, SignIn asks the callback may whether another attempt is allowed. It
// passes the user's DN rather than the name, because one user can have several names.
func (d *Directory) SignIn(ctx context.Context, name, password string, may func(dn string) bool) (*Person, error) {
	const op = "directory.SignIn"
	if name == "" || len(name) > maxName || password == "" || strings.ContainsRune(name, 0) {
		return nil, errs.E(op, errs.Denied, "the user name or password is missing or too long")
	}
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
	c, err := d.connect()
	if err != nil {
		return nil, unavailable(op, "the LDAP server is unreachable", err)
	}
	defer c.Close() //nolint:errcheck // nothing was written
	if err := d.bind(c); err != nil {
		return nil, unavailable(op, "cannot sign in to the LDAP server with the account set in bind-dn", err)
	}
	found, err := d.findUser(c, name)
	switch {
	case err != nil:
		return nil, unavailable(op, "the LDAP user search failed", err)
	case len(found) != 1:
		return nil, errs.E(op, errs.Denied, "the user name does not match exactly one LDAP entry")
	}
	p := &Person{DN: found[0].DN}
	if !may(p.DN) {
		return nil, errs.E(op, errs.Denied, "too many failed sign-in attempts")
	}
	if err := c.Bind(p.DN, password); ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultConstraintViolation, ldap.LDAPResultInsufficientAccessRights) {
		return nil, &errs.Error{Op: op, Kind: errs.Denied, Msg: "the password is incorrect, or the LDAP server denied the sign-in", Err: err}
	} else if err != nil {
		return nil, unavailable(op, "the LDAP password check failed", err)
	}
	if d.BindDN != "" { // Otherwise the searches run as the user.
		if err := d.bind(c); err != nil {
			return nil, unavailable(op, "cannot sign in to the LDAP server with the account set in bind-dn", err)
		}
	}
	if p.Name, err = d.userName(c, found[0], name); err != nil {
		return nil, err
	}
	var groups []*ldap.Entry
	if d.GroupBase != "" {
		if groups, err = search(c, d.GroupBase, fill(d.GroupFilter, p.Name, p.DN), maxGroups, noAttributes); err != nil {
			return nil, unavailable(op, "the LDAP group search failed", err)
		}
	}
	if p.Role = d.role(groups); p.Role == "" {
		return nil, errs.E(op, errs.Denied, "none of the user's groups is mapped to a role")
	}
	return p, nil
}

func unavailable(op, text string, err error) error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: text, Err: err}
}

func (d *Directory) connect() (*ldap.Conn, error) {
	trust, err := d.trust()
	if err != nil {
		return nil, err
	}
	c, err := ldap.DialURL(d.URL, ldap.DialWithDialer(&net.Dialer{Timeout: responseTimeout}), ldap.DialWithTLSConfig(trust))
	if err != nil {
		return nil, err
	}
	c.SetTimeout(responseTimeout)
	if strings.HasPrefix(d.URL, "ldap://") && !d.Plain {
		if err := c.StartTLS(trust); err != nil {
			c.Close() //nolint:errcheck // see err
			return nil, err
		}
	}
	return c, nil
}

// bind authenticates the connection as the search account, if one is configured.
func (d *Directory) bind(c *ldap.Conn) error {
	if d.BindDN == "" {
		return nil
	}
	raw, err := secretfile.ReadText(d.BindPasswordFile)
	if err != nil {
		return err
	}
	// A password can begin or end with spaces, so try the line as written before trimming them.
	line, trimmed := strings.TrimRight(string(raw), "\r\n"), secretfile.Parse(raw)
	err = c.Bind(d.BindDN, line)
	if trimmed != line && ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials) {
		err = c.Bind(d.BindDN, trimmed)
	}
	return err
}

// noAttributes requests only the DNs of entries (RFC 4511, section 4.5.1.8).
const noAttributes = "1.1"

// search returns at most the given number of entries that match a filter.
func search(c *ldap.Conn, base, filter string, most int, attributes ...string) ([]*ldap.Entry, error) {
	found, err := c.Search(ldap.NewSearchRequest(base, ldap.ScopeWholeSubtree, ldap.NeverDerefAliases, most, int(responseTimeout/time.Second), false, filter, attributes, nil))
	if err != nil && !ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded) {
		return nil, err
	}
	if found == nil {
		return nil, nil
	}
	return found.Entries, nil
}

// role returns the first role that matches one of the groups, or "" if none does.
func (d *Directory) role(groups []*ldap.Entry) string {
	for _, g := range d.Roles {
		if g.group == nil {
			return g.Role
		}
		for _, e := range groups {
			if have, err := ldap.ParseDN(e.DN); err == nil && have.EqualFold(g.group) {
				return g.Role
			}
		}
	}
	return ""
}
