package api_test

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

// An ARN without an account refers to the caller's account, and policies see the full ARN.
func TestARNsWithoutAccount(t *testing.T) {
	const none, first = "arn:aws:iam:::", "arn:aws:iam::" + iamtest.Operator + ":"
	trust := func(who string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":` + who + `,"Action":["sts:AssumeRole","sts:AssumeRoleWithWebIdentity"]}]}`
	}
	everyone := trust(`{"AWS":["` + none + `user/ann","` + none + `user/bob"],"Federated":"` + none + `oidc-provider/id.example.com"}`)
	for _, open := range []bool{true, false} {
		s := newShop(t, func(c *api.Config) { c.OpenAccounts = open })
		or := func(refused string) string {
			if open {
				return ""
			}
			return refused
		}
		ann := s.user("ann", "")
		bob := s.user("bob", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"sts:AssumeRole","Resource":"`+first+`role/r"}]}`)
		root := s.root(iamtest.Operator)
		s.want("a role that trusts them", s.ask(root, "iam", "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", everyone).code, or("MalformedPolicyDocument"))
		if !open {
			s.role("r", `{"AWS":"`+first+`user/ann"}`, `"sts:AssumeRole"`, `{}`, "")
		}
		assume := []string{"RoleArn", none + "role/r", "RoleSessionName", "session"}
		s.want("a trusted principal", s.ask(ann, "sts", "AssumeRole", assume...).code, or("AccessDenied"))
		s.want("a principal whose policy denies the role", s.ask(bob, "sts", "AssumeRole", assume...).code, "AccessDenied")
		s.want("an action that ann is allowed",
			s.ask(root, "iam", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", allow(`"iam:GetUser"`, none+"user/ann")).code, "")
		s.want("herself", s.ask(ann, "iam", "GetUser").code, or("AccessDenied"))
		s.want("somebody else", s.ask(ann, "iam", "GetUser", "UserName", "bob").code, "AccessDenied")
		s.want("a provider", s.ask(root, "iam", "CreateOpenIDConnectProvider", "Url", "https://id.example.com").code, "")
		provider := []string{"OpenIDConnectProviderArn", none + "oidc-provider/id.example.com"}
		s.want("reading the provider", s.ask(root, "iam", "GetOpenIDConnectProvider", provider...).code, or("NoSuchEntity"))

		other, err := s.store.CreateAccount(t.Context(), "other")
		s.must(err)
		s.want("the provider for another account", s.ask(s.root(other.ID), "iam", "GetOpenIDConnectProvider", provider...).code, "NoSuchEntity")
		s.want("deleting the provider", s.ask(root, "iam", "DeleteOpenIDConnectProvider", provider...).code, or("NoSuchEntity"))
		if role := s.ask(root, "iam", "GetRole", "RoleName", "r").values; open && (role["Arn"] != first+"role/r" || strings.Contains(role["AssumeRolePolicyDocument"], none)) {
			t.Errorf("the role is %v, want the first account's ARN and no placeholder in its trust policy", role)
		}
	}
}
