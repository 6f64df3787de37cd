package api

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

func attachPolicy[T any](c *call, h holders[T], holder, arn string) error {
	more, found := keys{"iam:PolicyARN": {arn}}, false
	err := h.identities(c.store()).Attach(c.ctx, c.account(), holder, func(v *T) (string, error) {
		found = true
		if err := h.allow(c, v, holder, more); err != nil {
			return "", err
		}
		ref, err := c.policyRef(arn)
		if _, g, _ := h.parts(v); err == nil && !slices.Contains(g.Attached, ref) {
			err = checkQuota(len(g.Attached), maxAttached, "PoliciesPer"+strings.ToUpper(h.kind[:1])+h.kind[1:])
		}
		return ref, err
	})
	if found && errs.Is(err, errs.NotFound) {
		return notAttachable(arn) // The policy was deleted concurrently.
	}
	return h.absent(c, err, holder, more)
}

func detachPolicy[T any](c *call, h holders[T], holder, arn string) error {
	_, err := h.change(c, holder, keys{"iam:PolicyARN": {arn}}, func(v *T) error {
		p, err := c.lookUp(arn)
		if err != nil {
			return err
		}
		if _, g, _ := h.parts(v); !g.Detach(p.ref) {
			return notFound(arn)
		}
		return nil
	})
	return err
}

// listAttached returns a page of the managed policies attached to a user, group or role, sorted by
// name.
func listAttached[T any](c *call, h holders[T], holder string, path, marker *string, most *int) (list []iamapi.AttachedPolicy, truncated bool, next *string, err error) {
	v, err := h.get(c, holder)
	if err != nil {
		return nil, false, nil, err
	}
	_, g, _ := h.parts(v)
	all, err := c.attached(g)
	if err != nil {
		return nil, false, nil, err
	}
	all = under(all, func(p owned) string { return p.Path }, path)
	part, truncated, next, err := pageBy(all, owned.key, marker, most)
	list = []iamapi.AttachedPolicy{}
	for _, p := range part {
		list = append(list, iamapi.AttachedPolicy{PolicyName: &p.Name, PolicyArn: &p.arn})
	}
	return list, truncated, next, err
}

// attached returns the attached managed policies that still exist, sorted by name.
func (c *call) attached(g *iam.Grants) (list []owned, err error) {
	for _, ref := range g.Attached {
		p, err := c.refer(ref)
		if err == nil {
			list = append(list, p)
		} else if !errs.Is(err, errs.NotFound) {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b owned) int { return strings.Compare(a.key(), b.key()) })
	return list, nil
}

func attachUserPolicy(c *call, q *iamapi.AttachUserPolicyRequest) error {
	return attachPolicy(c, users, q.UserName, q.PolicyArn)
}

func attachGroupPolicy(c *call, q *iamapi.AttachGroupPolicyRequest) error {
	return attachPolicy(c, groups, q.GroupName, q.PolicyArn)
}

func attachRolePolicy(c *call, q *iamapi.AttachRolePolicyRequest) error {
	return attachPolicy(c, roles, q.RoleName, q.PolicyArn)
}

func detachUserPolicy(c *call, q *iamapi.DetachUserPolicyRequest) error {
	return detachPolicy(c, users, q.UserName, q.PolicyArn)
}

func detachGroupPolicy(c *call, q *iamapi.DetachGroupPolicyRequest) error {
	return detachPolicy(c, groups, q.GroupName, q.PolicyArn)
}

func detachRolePolicy(c *call, q *iamapi.DetachRolePolicyRequest) error {
	return detachPolicy(c, roles, q.RoleName, q.PolicyArn)
}

func listAttachedUserPolicies(c *call, q *iamapi.ListAttachedUserPoliciesRequest) (*iamapi.ListAttachedUserPoliciesResponse, error) {
	list, truncated, next, err := listAttached(c, users, q.UserName, q.PathPrefix, q.Marker, q.MaxItems)
	return &iamapi.ListAttachedUserPoliciesResponse{AttachedPolicies: list, IsTruncated: truncated, Marker: next}, err
}

func listAttachedGroupPolicies(c *call, q *iamapi.ListAttachedGroupPoliciesRequest) (*iamapi.ListAttachedGroupPoliciesResponse, error) {
	list, truncated, next, err := listAttached(c, groups, q.GroupName, q.PathPrefix, q.Marker, q.MaxItems)
	return &iamapi.ListAttachedGroupPoliciesResponse{AttachedPolicies: list, IsTruncated: truncated, Marker: next}, err
}

func listAttachedRolePolicies(c *call, q *iamapi.ListAttachedRolePoliciesRequest) (*iamapi.ListAttachedRolePoliciesResponse, error) {
	list, truncated, next, err := listAttached(c, roles, q.RoleName, q.PathPrefix, q.Marker, q.MaxItems)
	return &iamapi.ListAttachedRolePoliciesResponse{AttachedPolicies: list, IsTruncated: truncated, Marker: next}, err
}

// entity is a user, group or role that uses a policy.
type entity struct{ kind, name, id string }

func (e entity) key() string { return e.kind + " " + strings.ToLower(e.name) }

// entitiesUsing returns the entities that use a policy as a permissions policy, a permissions
// boundary, or both.
func entitiesUsing[T any](c *call, h holders[T], ref string, q *iamapi.ListEntitiesForPolicyRequest) (list []entity, err error) {
	usage := func(kind string) bool { return q.PolicyUsageFilter == nil || *q.PolicyUsageFilter == kind }
	permission, boundary := usage("PermissionsPolicy"), usage("PermissionsBoundary")
	all, err := readWindow(c, &h.identities(c.store()).Book, newWindow(h.kind+" ", q.Marker, q.MaxItems), func(v *T) bool {
		e, g, b := h.parts(v)
		return hasPath(e.Path, q.PathPrefix) && (permission && slices.Contains(g.Attached, ref) || boundary && b == ref)
	})
	for _, v := range all {
		e, _, _ := h.parts(v)
		list = append(list, entity{h.kind, e.Name, e.ID})
	}
	return list, err
}

func listEntitiesForPolicy(c *call, q *iamapi.ListEntitiesForPolicyRequest) (*iamapi.ListEntitiesForPolicyResponse, error) {
	p, err := c.managed(q.PolicyArn)
	if err != nil {
		return nil, err
	}
	var all []entity
	for kind, find := range map[string]func() ([]entity, error){
		"User":  func() ([]entity, error) { return entitiesUsing(c, users, p.ref, q) },
		"Group": func() ([]entity, error) { return entitiesUsing(c, groups, p.ref, q) },
		"Role":  func() ([]entity, error) { return entitiesUsing(c, roles, p.ref, q) },
	} {
		if q.EntityFilter != nil && *q.EntityFilter != kind {
			continue
		}
		some, err := find()
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b entity) int { return strings.Compare(a.key(), b.key()) })
	part, truncated, next, err := pageBy(all, entity.key, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListEntitiesForPolicyResponse{PolicyGroups: []iamapi.PolicyGroup{}, PolicyUsers: []iamapi.PolicyUser{}, PolicyRoles: []iamapi.PolicyRole{},
		IsTruncated: truncated, Marker: next}
	for _, e := range part {
		switch e.kind {
		case "user":
			r.PolicyUsers = append(r.PolicyUsers, iamapi.PolicyUser{UserName: &e.name, UserId: &e.id})
		case "group":
			r.PolicyGroups = append(r.PolicyGroups, iamapi.PolicyGroup{GroupName: &e.name, GroupId: &e.id})
		case "role":
			r.PolicyRoles = append(r.PolicyRoles, iamapi.PolicyRole{RoleName: &e.name, RoleId: &e.id})
		}
	}
	return r, nil
}
