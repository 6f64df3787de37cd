package api

import (
	"errors"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// Permissions boundaries of users and roles.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/access_policies_boundaries.html

// policyRef resolves the ARN of a managed policy that is about to be attached. It returns the
// reference that is stored in the entity's document; see iam.Grants.
func (c *call) policyRef(arn string) (string, error) {
	p, err := c.lookUp(arn)
	if errors.Is(err, iamapi.NoSuchEntity.Errorf("")) {
		err = notAttachable(arn)
	}
	return p.ref, err
}

func notAttachable(arn string) error {
	return iamapi.NoSuchEntity.Errorf("Policy %s does not exist or is not attachable.", arn)
}

// policyARN is the inverse of policyRef. If the policy has been deleted, it returns ref.
func (c *call) policyARN(ref string) string {
	if p, err := c.refer(ref); err == nil {
		return p.arn
	}
	return ref
}

func (c *call) boundary(ref string) *iamapi.AttachedPermissionsBoundary {
	if ref == "" {
		return nil
	}
	kind, arn := "Policy", c.policyARN(ref)
	return &iamapi.AttachedPermissionsBoundary{PermissionsBoundaryType: &kind, PermissionsBoundaryArn: &arn}
}

// bound sets the policy with the given ARN as the permissions boundary of a user or role.
func bound[T any](c *call, h holders[T], holder, arn string) error {
	more, found := keys{"iam:PermissionsBoundary": {arn}}, false
	err := h.identities(c.store()).Bound(c.ctx, c.account(), holder, func(v *T) (string, error) {
		found = true
		if err := h.allow(c, v, holder, more); err != nil {
			return "", err
		}
		return c.policyRef(arn)
	})
	if found && errs.Is(err, errs.NotFound) {
		return notAttachable(arn) // The policy was deleted concurrently.
	}
	return h.absent(c, err, holder, more)
}

func deleteBoundary[T any](c *call, h holders[T], holder string) error {
	err := h.identities(c.store()).Bound(c.ctx, c.account(), holder, func(v *T) (string, error) {
		if err := h.allow(c, v, holder, nil); err != nil {
			return "", err
		}
		if _, _, boundary := h.parts(v); boundary == "" {
			return "", iamapi.NoSuchEntity.Errorf("The %s with name %s has no permissions boundary.", h.kind, holder)
		}
		return "", nil
	})
	return h.absent(c, err, holder, nil)
}

func putUserPermissionsBoundary(c *call, q *iamapi.PutUserPermissionsBoundaryRequest) error {
	return bound(c, users, q.UserName, q.PermissionsBoundary)
}

func putRolePermissionsBoundary(c *call, q *iamapi.PutRolePermissionsBoundaryRequest) error {
	return bound(c, roles, q.RoleName, q.PermissionsBoundary)
}

func deleteUserPermissionsBoundary(c *call, q *iamapi.DeleteUserPermissionsBoundaryRequest) error {
	return deleteBoundary(c, users, q.UserName)
}

func deleteRolePermissionsBoundary(c *call, q *iamapi.DeleteRolePermissionsBoundaryRequest) error {
	return deleteBoundary(c, roles, q.RoleName)
}
