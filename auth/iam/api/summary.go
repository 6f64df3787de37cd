package api

import (
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/policy"
)

// getAccountSummary returns the account's entity counts and quotas, omitting entity types that do
// not apply to an object store.
// https://docs.aws.amazon.com/IAM/latest/APIReference/API_GetAccountSummary.html
func getAccountSummary(c *call, _ *struct{}) (*iamapi.GetAccountSummaryResponse, error) {
	if err := c.allowAccount(); err != nil {
		return nil, err
	}
	s, account := c.store(), c.account()
	a, err := s.Account(account)
	if err != nil {
		return nil, err
	}
	versions := 0
	policies, err := s.Policies.All(account)
	for _, p := range policies {
		versions += len(p.Versions)
	}
	rootKeys := 0
	if len(a.Keys) > 0 || account == s.Operator().ID {
		rootKeys = 1
	}
	return &iamapi.GetAccountSummaryResponse{SummaryMap: map[string]int{
		"Users":                             s.Users.Count(account),
		"UsersQuota":                        maxUsers,
		"Groups":                            s.Groups.Count(account),
		"GroupsQuota":                       maxGroups,
		"Roles":                             s.Roles.Count(account),
		"RolesQuota":                        maxRoles,
		"Policies":                          len(policies),
		"PoliciesQuota":                     maxPolicies,
		"PolicyVersionsInUse":               versions,
		"Providers":                         s.Providers.Count(account),
		"MFADevices":                        0,
		"MFADevicesInUse":                   0,
		"AccountMFAEnabled":                 0,
		"AccountAccessKeysPresent":          rootKeys,
		"AccountSigningCertificatesPresent": 0,

		"AccessKeysPerUserQuota":        maxKeys,
		"AttachedPoliciesPerUserQuota":  maxAttached,
		"AttachedPoliciesPerGroupQuota": maxAttached,
		"AttachedPoliciesPerRoleQuota":  maxAttached,
		"VersionsPerPolicyQuota":        iam.MaxVersions,
		"GroupsPerUserQuota":            maxMembership,
		"UserPolicySizeQuota":           policy.UserInline.MaxSize(),
		"GroupPolicySizeQuota":          policy.GroupInline.MaxSize(),
		"RolePolicySizeQuota":           policy.RoleInline.MaxSize(),
		"PolicySizeQuota":               policy.Managed.MaxSize(),
		"AssumeRolePolicySizeQuota":     policy.Trust.MaxSize(),
	}}, err
}
