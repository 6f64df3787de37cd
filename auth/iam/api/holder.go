package api

import (
	"errors"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// holders describes a kind of entity that can have policies: users, groups or roles.
type holders[T any] struct {
	kind       string // as in ARNs
	inline     policy.Kind
	identities func(*iam.Store) *iam.Holders[T]
	parts      func(*T) (e *iam.Entity, g *iam.Grants, boundary string)
}

var (
	users = holders[iam.User]{"user", policy.UserInline, func(s *iam.Store) *iam.Holders[iam.User] { return &s.Users },
		func(u *iam.User) (*iam.Entity, *iam.Grants, string) { return &u.Entity, &u.Grants, u.Boundary }}
	groups = holders[iam.Group]{"group", policy.GroupInline, func(s *iam.Store) *iam.Holders[iam.Group] { return &s.Groups },
		func(g *iam.Group) (*iam.Entity, *iam.Grants, string) { return &g.Entity, &g.Grants, "" }}
	roles = holders[iam.Role]{"role", policy.RoleInline, func(s *iam.Store) *iam.Holders[iam.Role] { return &s.Roles },
		func(r *iam.Role) (*iam.Entity, *iam.Grants, string) { return &r.Entity, &r.Grants, r.Boundary }}
)

// allow authorizes the operation on the entity v. name is the name that the caller used, and
// appears in denials. The entity's tags and permissions boundary are provided as condition keys;
// entries in more take precedence over them.
func (h holders[T]) allow(c *call, v *T, name string, more keys) error {
	e, _, boundary := h.parts(v)
	all := resourceTags(e.Tags)
	if boundary != "" {
		all["iam:PermissionsBoundary"] = []string{c.policyARN(boundary)}
	}
	maps.Copy(all, more)
	return named(c, c.allow(iam.ARN(c.account(), h.kind, e), all), h.kind, name)
}

// named rewrites a denial to show the name that the caller sent instead of the ARN, whose path
// would reveal that the entity exists.
func named(c *call, err error, kind, name string) error {
	if errors.Is(err, awsquery.AccessDenied.Errorf("")) {
		return awsquery.AccessDenied.Errorf("User: %s is not authorized to perform: %s:%s on resource: %s %s", c.sender(), c.service, c.name, kind, name)
	}
	return err
}

// absent converts an error from a Book into the error for the caller. Only an authorized caller
// learns that the entity does not exist.
func (h holders[T]) absent(c *call, err error, name string, more keys) error {
	if !errs.Is(err, errs.NotFound) {
		return err
	}
	if err := c.allow("arn:aws:iam::"+c.account()+":"+h.kind+"/"+name, more); err != nil {
		return named(c, err, h.kind, name)
	}
	return noSuch(err, h.kind, name)
}

// get returns the named entity and authorizes the operation on it.
func (h holders[T]) get(c *call, name string) (*T, error) {
	v, err := h.identities(c.store()).Get(c.account(), name)
	if err != nil {
		return nil, h.absent(c, err, name, nil)
	}
	return v, h.allow(c, v, name, nil)
}

// change applies f to the named entity. It authorizes against the exact state being changed, so
// that a concurrent change of tags or boundaries cannot bypass a condition.
func (h holders[T]) change(c *call, name string, more keys, f func(*T) error) (*T, error) {
	v, err := h.identities(c.store()).Change(c.ctx, c.account(), name, func(v *T) error {
		if err := h.allow(c, v, name, more); err != nil {
			return err
		}
		return f(v)
	})
	if err != nil {
		return nil, h.absent(c, err, name, more)
	}
	return v, nil
}

// remove deletes the named entity unless f returns an error. References to deleted managed policies
// are hidden from f, because they cannot be detached.
func (h holders[T]) remove(c *call, name string, f func(*T) error) error {
	err := h.identities(c.store()).Delete(c.ctx, c.account(), name, func(v *T) error {
		if err := h.allow(c, v, name, nil); err != nil {
			return err
		}
		there := *v
		_, g, _ := h.parts(&there)
		g.Attached = slices.DeleteFunc(slices.Clone(g.Attached), func(ref string) bool {
			_, err := c.refer(ref)
			return errs.Is(err, errs.NotFound)
		})
		return f(&there)
	})
	return h.absent(c, err, name, nil)
}
