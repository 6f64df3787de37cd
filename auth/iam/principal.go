package iam

import (
	"strings"
	"sync"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// principals caches resolved principals until any document changes, so that requests do not
// allocate.
type principals struct {
	mark any

	mu   sync.RWMutex // guards kept
	kept map[principalKey]*policy.Principal
}

// maxPrincipals is the size at which the cache is cleared.
const maxPrincipals = 8192

// principalKey identifies a principal. Each session is a separate principal, because it has its own
// policies. So is each service account.
type principalKey struct{ account, id, session string }

var anonymousPrincipal = &policy.Principal{Type: policy.Anonymous}

// Principal returns the caller with all currently applicable policies. It fails if the caller has
// been deleted or a policy that might contain a Deny cannot be read. The request must then be
// denied.
func (s *Store) Principal(id *auth.Identity) (*policy.Principal, error) {
	if id.Anonymous || id.AccountID == "" {
		return anonymousPrincipal, nil
	}
	if id.Root != (id.UniqueID == "") {
		return nil, errs.E("iam", errs.Denied, "the identity is not a user, a role or the root user")
	}
	key := principalKey{id.AccountID, id.UniqueID, ""}
	if id.Session != nil || id.ServiceAccount {
		key.session = id.AccessKeyID
	}
	from := s.docs.Snapshot()
	all := s.principals.Load()
	if mark := from.DocumentsMark(); all == nil || all.mark != mark {
		all = &principals{mark: mark, kept: map[principalKey]*policy.Principal{}}
		s.principals.Store(all)
	}
	all.mu.RLock()
	p := all.kept[key]
	all.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	p, err := s.resolve(from, id)
	if err != nil {
		return nil, err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.kept) >= maxPrincipals {
		clear(all.kept)
	}
	all.kept[key] = p
	return p, nil
}

// resolve builds a principal from a single snapshot, so that it cannot miss a Deny that is being
// moved from a group to a user.
func (s *Store) resolve(from Snapshot, id *auth.Identity) (*policy.Principal, error) {
	account, err := s.Canonical(id.AccountID)
	if err != nil {
		return nil, err
	}
	if !account.Closed.IsZero() {
		return nil, errs.E("iam", errs.Denied, "the account is closed")
	}
	p := &policy.Principal{Type: policy.User, Account: account.ID, CanonicalID: account.Canonical, UniqueID: id.UniqueID, ARN: id.UserARN, UserID: id.UniqueID}
	role := strings.HasPrefix(id.UniqueID, rolePrefix)
	switch {
	case id.Root && id.UniqueID == "":
		p.Type, p.ARN, p.UserID = policy.Root, RootARN(account.ID), account.ID
	case role && id.Session == nil:
		return nil, errs.E("iam", errs.Denied, "a role can use only temporary credentials")
	case role:
		r, err := s.Roles.byID(from, account.ID, id.UniqueID)
		if err == nil {
			err = r.revocations().check(id)
		}
		if err != nil {
			return nil, err
		}
		p.Type, p.Issuer, p.Tags = policy.AssumedRole, ARN(account.ID, "role", &r.Entity), r.Tags
		err = s.addPolicies(from, p, account.ID, r.Boundary, &r.Grants)
		if err != nil {
			return nil, err
		}
	default:
		u, err := s.Users.byID(from, account.ID, id.UniqueID)
		if err == nil {
			err = u.revocations().check(id)
		}
		if err == nil {
			err = u.restrict(p, id)
		}
		if err != nil {
			return nil, err
		}
		p.ARN, p.UserName, p.Tags = ARN(account.ID, "user", &u.Entity), u.Name, u.Tags
		grants := []*Grants{&u.Grants}
		for _, g := range u.Groups {
			// Skip the name check, so that a group that is being renamed still applies.
			group, _, err := s.Groups.stored(from, account.ID, g)
			if errs.Is(err, errs.NotFound) {
				continue // deleted
			} else if err != nil {
				return nil, err
			}
			if !group.Disabled {
				grants = append(grants, &group.Grants)
			}
		}
		if err := s.addPolicies(from, p, account.ID, u.Boundary, grants...); err != nil {
			return nil, err
		}
		if account.PasswordPolicy != nil && account.PasswordPolicy.OwnChange {
			p.Identity = append(p.Identity, ownPassword())
		}
	}
	if id.Session != nil {
		err = s.applySession(from, p, id)
	}
	return p, err
}

// addPolicies adds identity-based policies and a permissions boundary to p.
func (s *Store) addPolicies(from Snapshot, p *policy.Principal, account, boundary string, grants ...*Grants) error {
	for _, g := range grants {
		for i, c := range g.compiled {
			if c == nil {
				return errs.E("iam", errs.Corrupt, "the inline policy "+g.Inline[i].Name+" can no longer be parsed")
			}
			p.Identity = append(p.Identity, c)
		}
		for _, ref := range g.Attached {
			c, err := s.managed(from, account, ref)
			if errs.Is(err, errs.NotFound) {
				continue // deleted
			} else if err != nil {
				return err
			}
			p.Identity = append(p.Identity, c)
		}
	}
	if boundary == "" {
		return nil
	}
	c, err := s.managed(from, account, boundary)
	p.Boundary = c
	return err // A deleted boundary is an error, because ignoring it would widen access.
}

// managed returns the default version of a managed policy, given its unique ID or, for a built-in
// policy, its ARN.
func (s *Store) managed(from Snapshot, account, ref string) (*policy.Policy, error) {
	if b := provided(ref); b != nil {
		return b.compiled, nil
	}
	m, err := s.Policies.byID(from, account, ref)
	if err != nil {
		return nil, err
	}
	if m.compiled == nil {
		return nil, errs.E("iam", errs.Corrupt, "the managed policy "+m.Name+" can no longer be parsed")
	}
	return m.compiled, nil
}
