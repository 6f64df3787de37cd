package api_test

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/policy"
)

// absentKeys lists the condition keys of features that are not implemented, such as organizations,
// VPCs and MFA devices. These keys are never set, just as on AWS when the features are not in use.
var absentKeys = strings.Fields(`
aws:PrincipalOrgID aws:PrincipalOrgPaths aws:ResourceOrgID aws:ResourceOrgPaths aws:SourceOrgID aws:SourceOrgPaths aws:AssumedRoot
aws:SourceVpc aws:SourceVpcArn aws:SourceVpce aws:VpceAccount aws:VpceOrgID aws:VpceOrgPaths aws:VpcSourceIp
aws:Ec2InstanceSourceVpc aws:Ec2InstanceSourcePrivateIPv4 aws:ChatbotSourceArn aws:SourceOwner aws:MultiFactorAuthAge
aws:CalledVia aws:CalledViaFirst aws:CalledViaLast
iam:AccountPropertyNamespaces iam:AssociatedResourceArn iam:AWSServiceName iam:DelegationDuration iam:DelegationRequestOwner
iam:FIDO-certification iam:FIDO-FIPS-140-2-certification iam:FIDO-FIPS-140-3-certification iam:RegisterSecurityKey
iam:NotificationChannel iam:OrganizationsPolicyId iam:PassedToService iam:RoleTemplateARN iam:TemplateArn
iam:ServiceSpecificCredentialAgeDays iam:ServiceSpecificCredentialServiceName
sts:AWSServiceName sts:IdentityTokenAudience sts:RequestContext/ sts:RequestContextProviders sts:RoleAuthorizedByIdp
sts:SigningAlgorithm sts:TaskPolicyArn`)

// serviceKeys lists the condition keys that are set only when the server delivers access logs and
// inventories. These keys and the S3-specific keys are tested in package s3api.
var serviceKeys = strings.Fields(`aws:SourceArn aws:SourceAccount aws:PrincipalServiceName aws:PrincipalServiceNamesList`)

func TestEveryConditionKeyCanDenyARequest(t *testing.T) {
	s := newShop(t, func(c *api.Config) { c.SignIns, c.Region = people{"bob": "secret"}, "eu-west-1" })
	const account, ann = iamtest.Operator, "arn:aws:iam::" + iamtest.Operator + ":user/ann"
	const ldap, managed = "arn:aws:iam::" + account + ":ldap-provider/default", "arn:aws:iam::aws:policy/AdministratorAccess"
	root, user := s.root(account), s.user("ann", allow(`"*"`, "*"))
	role := s.role("staff", `{"AWS":"`+account+`","Federated":"`+ldap+`"}`, `"sts:*"`, `{}`, "")
	s.ask(root, "iam", "TagUser", "UserName", "ann", "Tags.member.1.Key", "team", "Tags.member.1.Value", "a")
	assume := []string{"RoleArn", role, "RoleSessionName", "job", "ExternalId", "external", "SourceIdentity", "source",
		"Tags.member.1.Key", "team", "Tags.member.1.Value", "b", "TransitiveTagKeys.member.1", "team"}
	signIn := []string{"LDAPUsername", "bob@example.net", "LDAPPassword", "secret"}
	session, bob := s.session(user, "AssumeRole", assume...), s.session(auth.Credentials{}, "AssumeRoleWithLDAPIdentity", signIn...)

	type request func() (code string)
	ask := func(k auth.Credentials, service, action string, form ...string) request {
		return func() string { return s.ask(k, service, action, form...).code }
	}
	control := func() string {
		r := httptest.NewRequest("DELETE", "https://store"+api.PublicAccessPath, nil)
		r.Header.Set(api.AccountHeader, account)
		r.Header.Set("User-Agent", "tool")
		r.Header.Set("Referer", "page")
		s.must(auth.SignRequest(r, user, "us-east-1", "s3", auth.HashPayload(nil), s.now))
		w := httptest.NewRecorder()
		s.api.ServeHTTP(w, r)
		return map[int]string{204: "", 403: "AccessDenied", 400: "bad request", 500: "failure"}[w.Code]
	}
	get, assumeRole := ask(user, "iam", "GetUser"), ask(user, "sts", "AssumeRole", assume...)
	tag := ask(user, "iam", "TagRole", "RoleName", "staff", "Tags.member.1.Key", "team", "Tags.member.1.Value", "c")
	inSession, asBob := ask(session, "iam", "ListUsers"), ask(bob, "iam", "ListUsers")
	byLDAP := ask(auth.Credentials{}, "sts", "AssumeRoleWithLDAPIdentity", signIn...)

	// deny adds a Deny statement with the given condition to the user's policy, the role's policy
	// and the role's trust policy.
	deny := func(condition string) {
		text := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},` +
			`{"Effect":"Deny","Action":"*","Resource":"*","Condition":` + condition + `}]}`
		_, err := s.store.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { return u.PutInline(policy.UserInline, "p", text) })
		s.must(err)
		_, err = s.store.Roles.Change(t.Context(), account, "staff", func(r *iam.Role) error {
			r.Trust = strings.ReplaceAll(text, `"Action":"*","Resource":"*"`, `"Action":"sts:*","Principal":{"AWS":"`+account+`","Federated":"`+ldap+`"}`)
			return r.PutInline(policy.RoleInline, "p", text)
		})
		s.must(err)
	}
	tested := slices.Concat(absentKeys, serviceKeys)
	for _, c := range []struct {
		key, value string // The value is a pattern.
		send       request
	}{
		{"aws:PrincipalArn", ann, get}, {"aws:PrincipalAccount", account, get}, {"aws:PrincipalType", "User", get},
		{"aws:userid", "AIDA*", get}, {"aws:username", "ann", get}, {"aws:PrincipalTag/team", "a", get},
		{"aws:PrincipalIsAWSService", "false", get}, {"aws:ViaAWSService", "false", get}, {"aws:ResourceAccount", account, get},
		{"aws:CurrentTime", "2026-05-06T07:08:09Z", get}, {"aws:EpochTime", fmt.Sprint(s.now.Unix()), get},
		{"aws:SourceIp", "192.0.2.1", get}, {"aws:SecureTransport", "false", get}, {"aws:UserAgent", "tool", control}, {"aws:Referer", "page", control},
		{"aws:RequestedRegion", "us-east-1", get}, {"aws:RequestedRegion", "eu-west-1", assumeRole}, {"aws:RequestedRegion", "eu-west-1", control},
		{"aws:ResourceTag/team", "a", get}, {"iam:ResourceTag/team", "a", get}, {"aws:RequestTag/team", "c", tag}, {"aws:TagKeys", "team", tag},
		{"iam:PolicyARN", managed, ask(user, "iam", "AttachRolePolicy", "RoleName", "staff", "PolicyArn", managed)},
		{"iam:PermissionsBoundary", managed, ask(user, "iam", "PutRolePermissionsBoundary", "RoleName", "staff", "PermissionsBoundary", managed)},
		{"sts:RoleSessionName", "job", assumeRole}, {"sts:ExternalId", "external", assumeRole}, {"sts:SourceIdentity", "source", assumeRole},
		{"sts:TransitiveTagKeys", "team", assumeRole}, {"sts:DurationSeconds", "3600", assumeRole}, {"sts:DurationSeconds", "3600", byLDAP},
		{"sts:DurationSeconds", "900", ask(user, "sts", "GetFederationToken", "Name", "guest", "DurationSeconds", "900")},
		{"aws:SourceIdentity", "source", inSession}, {"aws:TokenIssueTime", "2026-05-06T07:08:09Z", inSession},
		{"aws:MultiFactorAuthPresent", "false", inSession}, {"aws:FederatedProvider", ldap, asBob},
		{"ldap:user", "uid=bob", asBob}, {"ldap:username", "bob", asBob}, {"ldap:user", "uid=bob", byLDAP}, {"ldap:username", "bob", byLDAP},
		{"s3:authType", "REST-HEADER", control}, {"s3:signatureversion", "AWS4-HMAC-SHA256", control}, {"s3:signatureAge", "0", control},
		{"s3:TlsVersion", "1.2", control}, {"s3:x-amz-content-sha256", auth.HashPayload(nil), control},
	} {
		tested = append(tested, strings.TrimSuffix(c.key, "team"))
		for value, want := range map[string]string{c.value: "AccessDenied", "other": ""} {
			deny(fmt.Sprintf(`{"StringLike":{%q:%q}}`, c.key, value))
			s.want("a Deny if "+c.key+" is "+value, c.send(), want)
		}
	}
	for _, key := range absentKeys {
		deny(fmt.Sprintf(`{"StringNotEquals":{%q:"trusted"}}`, strings.Replace(key, "/", "/team", 1)))
		s.want("a Deny unless the request has "+key, get(), "AccessDenied")
	}
	for _, key := range policy.ConditionKeys() {
		if !strings.HasPrefix(key, "s3:") && !slices.Contains(tested, key) {
			t.Errorf("policies accept %s, but no test shows that it can deny a request", key)
		}
	}
}
