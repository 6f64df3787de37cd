package directory

import (
	"errors"
	"fmt"
	"slices"

	"github.com/go-ldap/ldap/v3"
)

// errHiddenGroup means that the group search cannot show whether a user belongs to a listed group.
var errHiddenGroup = errors.New("is not under group-base, or bind-dn (without it, the user) cannot evaluate every attribute of group-filter for it")

// checkVisible returns an Unavailable error unless c can see the group of each mapping. A search omits a
// group that was renamed or is unreadable, and its members would then get a later, possibly broader role. A
// group that only its members can see looks the same to other users, so it requires a search account.
func (d *Directory) checkVisible(c *ldap.Conn, p *Person, mappings []Grant) error {
	// If access control prevents the evaluation of a filter, its result is Undefined, and so is its
	// negation (RFC 4511, section 4.5.1.7). Every other entry matches one of the two.
	filter := fill(d.GroupFilter, p.Name, p.DN)
	decidable := fmt.Sprintf("(|%s(!%[1]s))", filter)

	for _, m := range mappings {
		visible, err := d.isVisible(c, m.group, decidable)
		if err != nil {
			return unavailable(groupSearchFailed, err)
		}
		if !visible {
			return unavailable("the user's role is unknown", fmt.Errorf("the group %s %w", m.Group, errHiddenGroup))
		}
	}
	return nil
}

// isVisible reports whether a group is in the scope of the group search, and matches a filter.
func (d *Directory) isVisible(c *ldap.Conn, group *ldap.DN, filter string) (bool, error) {
	base, err := ldap.ParseDN(d.GroupBase)
	if err != nil {
		return false, err
	}
	if !base.EqualFold(group) && !base.AncestorOfFold(group) {
		return false, nil
	}

	request := ldap.NewSearchRequest(group.String(), ldap.ScopeBaseObject, ldap.NeverDerefAliases, 1, 0, false, filter, []string{noAttributes}, nil)
	found, err := c.Search(request)
	if ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultInsufficientAccessRights) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return len(found.Entries) > 0, nil
}

// skippable returns the mappings that a sign-in can pass over on its way to a later one.
func (d *Directory) skippable() []Grant {
	if everyone := slices.IndexFunc(d.Roles, func(m Grant) bool { return m.group == nil }); everyone >= 0 {
		return d.Roles[:everyone]
	}
	return d.Roles[:len(d.Roles)-1]
}
