package api

import (
	"time"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/policy"
)

// defaultSession is a role's default maximum session duration.
const defaultSession = time.Hour

// trust sets a role's trust policy and binds its principals to their current unique IDs, so that an
// entity that later reuses a name is not trusted.
func (c *call) trust(r *iam.Role, text string) error {
	text = c.accountsByID(c.account(), text)
	p, err := policy.Parse(policy.Trust, text)
	if err != nil {
		return err
	}
	r.Trust = text
	r.TrustBound, err = c.store().Bindings(p)
	return err
}

// newRole formats a role for CreateRole, formatRole for list responses, and detailedRole for
// GetRole.
func (c *call) newRole(r *iam.Role) iamapi.Role {
	trust := r.TrustText(c.store().NameNow)
	return iamapi.Role{Path: r.Path, RoleName: r.Name, RoleId: r.ID, Arn: iam.ARN(c.account(), "role", &r.Entity), CreateDate: r.Created,
		AssumeRolePolicyDocument: &trust, PermissionsBoundary: c.boundary(r.Boundary), Tags: tagsOf(r.Tags)}
}

func (c *call) formatRole(r *iam.Role) iamapi.Role {
	shown := c.newRole(r)
	seconds := int(r.MaxSession / time.Second)
	shown.MaxSessionDuration, shown.PermissionsBoundary, shown.Tags = &seconds, nil, nil
	if r.Description != "" {
		shown.Description = &r.Description
	}
	return shown
}

func (c *call) detailedRole(r *iam.Role) iamapi.Role {
	shown := c.formatRole(r)
	shown.PermissionsBoundary, shown.Tags, shown.RoleLastUsed = c.boundary(r.Boundary), tagsOf(r.Tags), &iamapi.RoleLastUsed{}
	return shown
}

func createRole(c *call, q *iamapi.CreateRoleRequest) (*iamapi.CreateRoleResponse, error) {
	r := &iam.Role{Entity: iam.Entity{Name: q.RoleName, Path: "/"}, MaxSession: defaultSession}
	if q.Path != nil {
		r.Path = *q.Path
	}
	if err := c.allowCreate(iam.ARN(c.account(), "role", &r.Entity), "iam:TagRole", q.Tags, q.PermissionsBoundary); err != nil {
		return nil, err
	}
	if err := checkQuota(c.store().Roles.Count(c.account()), maxRoles, "RolesPerAccount"); err != nil {
		return nil, err
	}
	if err := c.trust(r, q.AssumeRolePolicyDocument); err != nil {
		return nil, err
	}
	if q.Description != nil {
		r.Description = *q.Description
	}
	if q.MaxSessionDuration != nil {
		r.MaxSession = time.Duration(*q.MaxSessionDuration) * time.Second
	}
	var err error
	if r.Tags, err = newTags(nil, q.Tags); err != nil {
		return nil, err
	}
	if q.PermissionsBoundary != nil {
		if r.Boundary, err = c.policyRef(*q.PermissionsBoundary); err != nil {
			return nil, err
		}
	}
	made, err := c.store().Roles.Create(c.ctx, c.account(), r)
	if err != nil {
		return nil, err
	}
	return &iamapi.CreateRoleResponse{Role: c.newRole(made)}, nil
}

func getRole(c *call, q *iamapi.GetRoleRequest) (*iamapi.GetRoleResponse, error) {
	r, err := roles.get(c, q.RoleName)
	if err != nil {
		return nil, err
	}
	return &iamapi.GetRoleResponse{Role: c.detailedRole(r)}, nil
}

func listRoles(c *call, q *iamapi.ListRolesRequest) (*iamapi.ListRolesResponse, error) {
	if err := c.allow("arn:aws:iam::"+c.account()+":role/", nil); err != nil {
		return nil, err
	}
	w := newWindow("", q.Marker, q.MaxItems)
	all, err := readWindow(c, &c.store().Roles.Book, w, func(r *iam.Role) bool { return hasPath(r.Path, q.PathPrefix) })
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := page(all, func(r *iam.Role) string { return r.Name }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListRolesResponse{IsTruncated: truncated, Marker: next}
	for _, x := range part {
		r.Roles = append(r.Roles, c.formatRole(x))
	}
	return r, nil
}

func updateRole(c *call, q *iamapi.UpdateRoleRequest) (*iamapi.UpdateRoleResponse, error) {
	_, err := roles.change(c, q.RoleName, nil, func(r *iam.Role) error {
		if q.Description != nil {
			r.Description = *q.Description
		}
		if q.MaxSessionDuration != nil {
			r.MaxSession = time.Duration(*q.MaxSessionDuration) * time.Second
		}
		return nil
	})
	return &iamapi.UpdateRoleResponse{}, err
}

func updateRoleDescription(c *call, q *iamapi.UpdateRoleDescriptionRequest) (*iamapi.UpdateRoleDescriptionResponse, error) {
	r, err := roles.change(c, q.RoleName, nil, func(r *iam.Role) error {
		r.Description = q.Description
		return nil
	})
	if err != nil {
		return nil, err
	}
	shown := c.detailedRole(r)
	return &iamapi.UpdateRoleDescriptionResponse{Role: &shown}, nil
}

func updateAssumeRolePolicy(c *call, q *iamapi.UpdateAssumeRolePolicyRequest) error {
	_, err := roles.change(c, q.RoleName, nil, func(r *iam.Role) error { return c.trust(r, q.PolicyDocument) })
	return err
}

func deleteRole(c *call, q *iamapi.DeleteRoleRequest) error {
	return roles.remove(c, q.RoleName, func(r *iam.Role) error { return unused(&r.Grants) })
}

// unused returns a DeleteConflict error if an entity still has policies.
func unused(g *iam.Grants) error {
	switch {
	case len(g.Attached) > 0:
		return iamapi.DeleteConflict.Errorf("Cannot delete entity, must detach all policies first.")
	case len(g.Inline) > 0:
		return iamapi.DeleteConflict.Errorf("Cannot delete entity, must delete policies first.")
	}
	return nil
}

func tagRole(c *call, q *iamapi.TagRoleRequest) error {
	_, err := roles.change(c, q.RoleName, requestTags(q.Tags), func(r *iam.Role) (err error) {
		r.Tags, err = newTags(r.Tags, q.Tags)
		return err
	})
	return err
}

func untagRole(c *call, q *iamapi.UntagRoleRequest) error {
	_, err := roles.change(c, q.RoleName, keys{"aws:TagKeys": q.TagKeys}, func(r *iam.Role) error {
		r.Tags = withoutTags(r.Tags, q.TagKeys)
		return nil
	})
	return err
}

func listRoleTags(c *call, q *iamapi.ListRoleTagsRequest) (*iamapi.ListRoleTagsResponse, error) {
	r, err := roles.get(c, q.RoleName)
	if err != nil {
		return nil, err
	}
	part, truncated, next, err := tagPage(r.Tags, q.Marker, q.MaxItems)
	return &iamapi.ListRoleTagsResponse{Tags: part, IsTruncated: truncated, Marker: next}, err
}

// listInstanceProfilesForRole returns an empty list, because there are no instances.
func listInstanceProfilesForRole(c *call, q *iamapi.ListInstanceProfilesForRoleRequest) (*iamapi.ListInstanceProfilesForRoleResponse, error) {
	if _, err := roles.get(c, q.RoleName); err != nil {
		return nil, err
	}
	return &iamapi.ListInstanceProfilesForRoleResponse{}, nil
}
