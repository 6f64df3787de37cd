// Package directory authenticates users against an LDAP directory, such as OpenLDAP or Active
// Directory, and maps their groups to a role. It does not handle accounts or issue sessions.
//
// Suggested reading order: config.go (the --ldap-file format), directory.go (sign-in), username.go
// (the user name that policies see), health.go (outages).
//
// # Invariants
//
//   - Passwords never appear in logs or errors.
//   - An empty password is always rejected, although directories accept it as an anonymous bind.
//   - User input is escaped in filters, and a name that matches several entries is rejected.
//   - A role is chosen only from the complete list of a user's groups. Every group that is listed
//     before the role's must be visible (visibility.go).
package directory

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/secretfile"
)

const (
	responseTimeout  = 5 * time.Second     // timeout for each LDAP response
	handshakeTimeout = 2 * responseTimeout // timeout for negotiating TLS
	maxSignIns       = 16                  // concurrent sign-ins
	maxName          = 256                 // bytes
	// maxGroups is the largest number of groups with which a user can sign in.
	maxGroups     = 10000
	groupsPerPage = 100
)

// Directory is an LDAP client. It is safe for concurrent use and opens a new connection for each
// sign-in.
type Directory struct {
	*Config
	slots  chan struct{}
	dial   outbound.DialFunc          // replaced in tests
	outage atomic.Pointer[errs.Error] // nil unless the last request to the directory has failed
}

// New returns a Directory for a configuration. It does not connect until a user signs in.
func New(c *Config) *Directory {
	return &Directory{Config: c, slots: make(chan struct{}, maxSignIns)}
}

// Person is an authenticated user.
type Person struct {
	DN   string
	Name string // the user name as the directory stores it, which can differ from the typed one
	Role string // ARN
}

// Admit decides whether a password may be tried for a user, and can wait for the user's other attempts.
// It receives the DN rather than the name, because one user can have several names. Unless it returns an
// error, finish is called once, with whether the attempt counts as failed.
type Admit func(dn string) (finish func(failed bool), err error)

const op = "directory.SignIn"

// SignIn authenticates a user. It returns a Denied error if the credentials are wrong or the user
// has no role, and an Unavailable error if the directory cannot be queried. It returns an error of admit
// unchanged.
func (d *Directory) SignIn(ctx context.Context, name, password string, admit Admit) (*Person, error) {
	if name == "" || len(name) > maxName || password == "" || strings.ContainsRune(name, 0) {
		return nil, errs.E(op, errs.Denied, "the user name or password is missing or too long")
	}
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
	p, err := d.signIn(ctx, name, password, admit)
	// A hidden group does not affect every user, so only a probe can show that it is visible again.
	if ctx.Err() == nil && !d.hasHiddenGroup() {
		d.observe(err)
	}
	return p, err
}

// open returns a connection that is ready for searches.
func (d *Directory) open(ctx context.Context) (*ldap.Conn, error) {
	c, err := d.connect(ctx)
	if err != nil {
		return nil, unavailable("the LDAP server is unreachable", err)
	}
	if err := d.bind(c); err != nil {
		_ = c.Close() // The error of the bind is the cause.
		return nil, unavailable(searchAccountFailed, err)
	}
	return c, nil
}

const (
	searchAccountFailed = "cannot sign in to the LDAP server with the account set in bind-dn"
	groupSearchFailed   = "the LDAP group search failed"
)

func (d *Directory) signIn(ctx context.Context, name, password string, admit Admit) (*Person, error) {
	c, err := d.open(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	user, err := d.findUser(c, name)
	switch {
	case err != nil:
		return nil, err
	case user == nil:
		return nil, errs.E(op, errs.Denied, "the user name does not match exactly one LDAP entry")
	}
	p := &Person{DN: user.DN}
	if err := checkPassword(c, p.DN, password, admit); err != nil {
		return nil, err
	}
	if d.BindDN != "" { // Otherwise the searches run as the user.
		if err := d.bind(c); err != nil {
			return nil, unavailable(searchAccountFailed, err)
		}
	}
	if p.Name, err = d.userName(c, user, name); err != nil {
		return nil, err
	}

	var groups []*ldap.Entry
	if d.Roles[0].group != nil { // Otherwise all users get the first role.
		groups, err = d.findGroups(c, p)
	}
	switch {
	case errors.Is(err, errTruncated):
		return nil, errs.E(op, errs.Unavailable, "the LDAP server returned only some of the user's groups, so the role is unknown: "+
			"narrow group-base or group-filter, or raise the server's size limit")
	case err != nil:
		return nil, unavailable(groupSearchFailed, err)
	}

	match := d.firstMatch(groups)
	if match < 0 {
		return nil, errs.E(op, errs.Denied, "none of the user's groups is mapped to a role")
	}
	if err := d.checkVisible(c, p, d.Roles[:match]); err != nil {
		return nil, err
	}
	p.Role = d.Roles[match].Role
	return p, nil
}

// checkPassword binds as the user. The attempt counts as failed unless the password was never sent, or the
// directory has accepted it or has answered that it is unavailable. A timeout counts, because a directory may
// delay only its answers to wrong passwords.
func checkPassword(c *ldap.Conn, dn, password string, admit Admit) error {
	const checkFailed = "the LDAP password check failed"
	finish, err := admit(dn)
	if err != nil {
		return err
	}
	if c.IsClosing() {
		finish(false)
		return unavailable(checkFailed, net.ErrClosed)
	}
	err = c.Bind(dn, password)
	finish(err != nil && !ldap.IsErrorAnyOf(err, ldap.LDAPResultBusy, ldap.LDAPResultUnavailable))
	switch {
	case err == nil:
		return nil
	case ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultUnwillingToPerform, ldap.LDAPResultInappropriateAuthentication,
		ldap.LDAPResultConstraintViolation, ldap.LDAPResultInsufficientAccessRights):
		return &errs.Error{Op: op, Kind: errs.Denied, Msg: "the password is incorrect, or the LDAP server denied the sign-in", Err: err}
	}
	return unavailable(checkFailed, err)
}

// unavailable returns the error for a request to the directory that has failed.
func unavailable(text string, err error) error {
	return &errs.Error{Op: op, Kind: errs.Unavailable, Msg: text, Err: err}
}

// connect opens a connection, and negotiates TLS.
func (d *Directory) connect(ctx context.Context) (*ldap.Conn, error) {
	trust, err := d.trust()
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(d.URL)
	if err != nil {
		return nil, err
	}
	implicitTLS := u.Scheme == "ldaps"
	port := ldap.DefaultLdapPort
	if implicitTLS {
		port = ldap.DefaultLdapsPort
	}

	dialing, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	raw, err := d.dial.Connect(dialing, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return nil, err
	}
	// The library's timeout does not cover TLS handshakes. If setting a deadline fails, so does the I/O.
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	defer func() { _ = raw.SetDeadline(time.Time{}) }()

	conn := raw
	if implicitTLS {
		encrypted := tls.Client(raw, trust)
		if err := encrypted.HandshakeContext(ctx); err != nil {
			_ = raw.Close() // The handshake's error is the cause.
			return nil, err
		}
		conn = encrypted
	}
	c := ldap.NewConn(conn, implicitTLS)
	c.SetTimeout(responseTimeout)
	c.Start()
	if !implicitTLS && !d.Plain {
		if err := c.StartTLS(trust); err != nil {
			_ = c.Close() // The error of StartTLS is the cause.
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
	line := strings.TrimRight(string(raw), "\r\n")
	trimmed := strings.TrimSpace(line)
	err = c.Bind(d.BindDN, line)
	if trimmed != line && ldap.IsErrorWithCode(err, ldap.LDAPResultInvalidCredentials) {
		err = c.Bind(d.BindDN, trimmed)
	}
	return err
}

// noAttributes requests only the DNs of entries (RFC 4511, section 4.5.1.8).
const noAttributes = "1.1"

// errTruncated means that the directory has returned only some of the entries that match a filter.
var errTruncated = errors.New("the directory has truncated the result")

// search returns the entries that match a filter. If there are more than most, or more than the directory's
// own limit, it returns errTruncated.
func search(c *ldap.Conn, base, filter string, most int, attributes []string, controls ...ldap.Control) (*ldap.SearchResult, error) {
	seconds := int(responseTimeout / time.Second)
	q := ldap.NewSearchRequest(base, ldap.ScopeWholeSubtree, ldap.NeverDerefAliases, most, seconds, false, filter, attributes, controls)
	q.EnforceSizeLimit = true
	found, err := c.Search(q)
	if errors.Is(err, ldap.ErrSizeLimitExceeded) || ldap.IsErrorWithCode(err, ldap.LDAPResultSizeLimitExceeded) {
		return nil, errTruncated
	}
	return found, err
}

// findGroups returns all groups of a user. It never returns a part of them, because a missing group could
// select a broader role.
func (d *Directory) findGroups(c *ldap.Conn, p *Person) ([]*ldap.Entry, error) {
	filter := fill(d.GroupFilter, p.Name, p.DN)
	attributes := []string{noAttributes}
	// Page only if necessary, because some directories reject paged searches.
	found, err := search(c, d.GroupBase, filter, maxGroups, attributes)
	if err == nil {
		return found.Entries, nil
	}
	if !errors.Is(err, errTruncated) {
		return nil, err
	}

	var groups []*ldap.Entry
	paging := ldap.NewControlPaging(groupsPerPage) // RFC 2696
	for range maxGroups / groupsPerPage {
		found, err = search(c, d.GroupBase, filter, maxGroups, attributes, paging)
		if ldap.IsErrorWithCode(err, ldap.LDAPResultAdminLimitExceeded) { // OpenLDAP restricts paging.
			break
		}
		if err != nil {
			return nil, err
		}
		groups = append(groups, found.Entries...)
		next, _ := ldap.FindControl(found.Controls, ldap.ControlTypePaging).(*ldap.ControlPaging)
		if next == nil || len(next.Cookie) == 0 {
			return groups, nil
		}
		paging.SetCookie(next.Cookie)
	}
	return nil, errTruncated
}

// firstMatch returns the index of the first role that matches one of the groups, or -1 if none does.
func (d *Directory) firstMatch(groups []*ldap.Entry) int {
	for i, g := range d.Roles {
		if g.group == nil {
			return i
		}
		for _, e := range groups {
			if have, err := ldap.ParseDN(e.DN); err == nil && have.EqualFold(g.group) {
				return i
			}
		}
	}
	return -1
}
