package api

import (
	"context"
	"strings"

	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/policy"
)

// unchargedPrefixes lists the name prefixes of the operations that are exempt from account limits.
// Each of these operations can revoke access or replace a leaked credential, and adds only a small,
// bounded amount of data to an entity.
var unchargedPrefixes = []string{
	"Delete", "Detach", "Remove", "Untag",
	"Attach", "AddUserToGroup", "PutUserPermissionsBoundary", "PutRolePermissionsBoundary", "SetDefaultPolicyVersion",
	"CreateAccessKey", "UpdateAccessKey", "ChangePassword", "UpdateLoginProfile", "UpdateAccountPasswordPolicy",
}

// charged returns a context that counts the operation's changes against the limits of the caller's
// account, unless the operation is exempt.
func (c *call) charged(request any) context.Context {
	if c.service != iamService.Name {
		return c.ctx
	}
	for _, prefix := range unchargedPrefixes {
		if strings.HasPrefix(c.name, prefix) {
			return c.ctx
		}
	}
	return cluster.WithCharge(c.ctx, cluster.Charge{Owner: c.id.AccountID, Restricts: policy.Restricts(policyOf(request))})
}

// policyOf returns the policy that a request stores, or "" if it stores none.
func policyOf(request any) string {
	switch q := request.(type) {
	case *iamapi.PutUserPolicyRequest:
		return q.PolicyDocument
	case *iamapi.PutGroupPolicyRequest:
		return q.PolicyDocument
	case *iamapi.PutRolePolicyRequest:
		return q.PolicyDocument
	case *iamapi.CreatePolicyRequest:
		return q.PolicyDocument
	case *iamapi.CreatePolicyVersionRequest:
		return q.PolicyDocument
	case *iamapi.UpdateAssumeRolePolicyRequest:
		return q.PolicyDocument
	}
	return ""
}
