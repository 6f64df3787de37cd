package directory

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/ostraka/ostraka/internal/errs"
)

// nameComparison matches a part of user-filter that compares an attribute with the typed name. Its
// groups are the attribute and the text before and after %s, as in (mail=%s@example.net).
var nameComparison = regexp.MustCompile(`\(([\w.;-]+)[^()=]*=([^()]*?)%s([^()]*)\)`)

// maxNames limits how many names of one user are checked for uniqueness.
const maxNames = 16

// findUser returns the entry that matches a name, with the attributes that hold its names. It returns nil
// unless exactly one entry matches.
func (d *Directory) findUser(c *ldap.Conn, name string) (*ldap.Entry, error) {
	var attributes []string
	for _, m := range nameComparison.FindAllStringSubmatch(d.UserFilter, -1) {
		attributes = append(attributes, m[1])
	}
	found, err := search(c, d.UserBase, fill(d.UserFilter, name, ""), 2, attributes)
	switch {
	case errors.Is(err, errTruncated), err == nil && len(found.Entries) != 1:
		return nil, nil
	case err != nil:
		return nil, unavailable("the LDAP user search failed", err)
	}
	return found.Entries[0], nil
}

// userName returns the name that identifies a user in policies: the first of the user's stored
// names that matches no other entry. The name that the user typed is unsuitable. Directories ignore
// case and surrounding spaces, and a filter can accept aliases, so a user could evade a Deny by
// typing a variant.
func (d *Directory) userName(c *ldap.Conn, user *ldap.Entry, typed string) (string, error) {
	names := storedNames(d.UserFilter, user)
	if len(names) == 0 {
		return "", errs.E(op, errs.Unavailable, "the LDAP directory did not return the user's name: allow the bind-dn account to read the name attribute used in user-filter")
	}
	for _, name := range names[:min(len(names), maxNames)] {
		if name == typed {
			return name, nil // The first search showed that it is unique.
		}
		found, err := d.findUser(c, name)
		if err != nil {
			return "", err
		}
		if found != nil && found.DN == user.DN {
			return name, nil
		}
	}
	return "", errs.E(op, errs.Denied, "the user has no unique name in the LDAP directory")
}

// storedNames returns the names under which a filter finds a user, ordered by the position of their
// attribute in the filter. Among the values of one attribute, the one in the user's RDN comes first
// and the others are sorted, because directories return them in no defined order.
func storedNames(filter string, user *ldap.Entry) (names []string) {
	var rdn []*ldap.AttributeTypeAndValue
	if dn, err := ldap.ParseDN(user.DN); err == nil && len(dn.RDNs) > 0 {
		rdn = dn.RDNs[0].Attributes
	}
	for _, m := range nameComparison.FindAllStringSubmatch(filter, -1) {
		attribute, prefix, suffix := m[1], strings.Trim(m[2], "*"), strings.Trim(m[3], "*")
		first := len(names)
		for _, value := range slices.Sorted(slices.Values(user.GetEqualFoldAttributeValues(attribute))) {
			from, to := len(prefix), len(value)-len(suffix)
			if from >= to || !strings.EqualFold(value[:from], prefix) || !strings.EqualFold(value[to:], suffix) {
				continue
			}
			at := len(names)
			if slices.ContainsFunc(rdn, func(a *ldap.AttributeTypeAndValue) bool { return strings.EqualFold(a.Value, value) }) {
				at = first
			}
			names = slices.Insert(names, at, value[from:to])
		}
	}
	return names
}
