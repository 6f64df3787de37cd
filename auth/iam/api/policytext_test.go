package api_test

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/policy"
)

func TestUnknownActionsAreAcceptedInAnAllow(t *testing.T) {
	s := newShop(t)
	root, ann := s.root(iamtest.Operator), s.user("ann", "")
	role := s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"s3:*"`, "*"))
	bob := s.user("bob", allow(`"*"`, "*"))
	const managed = "arn:aws:iam::" + iamtest.Operator + ":policy/m"
	s.ask(root, "iam", "CreateGroup", "GroupName", "g")
	s.ask(root, "iam", "CreatePolicy", "PolicyName", "m", "PolicyDocument", allow(`"s3:PutObject"`, "*"))
	send := func(text string) (all []told) {
		for _, form := range [][]string{
			{"iam", "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument"},
			{"iam", "PutGroupPolicy", "GroupName", "g", "PolicyName", "p", "PolicyDocument"},
			{"iam", "PutRolePolicy", "RoleName", "r", "PolicyName", "q", "PolicyDocument"},
			{"iam", "CreatePolicy", "PolicyName", "n", "PolicyDocument"},
			{"iam", "CreatePolicyVersion", "PolicyArn", managed, "SetAsDefault", "true", "PolicyDocument"},
			{"sts", "GetFederationToken", "Name", "guest", "Policy"},
			{"sts", "AssumeRole", "RoleArn", role, "RoleSessionName", "session", "Policy"},
		} {
			all = append(all, s.ask(bob, form[0], form[1], append(form[2:], text)...))
		}
		return all
	}
	text := allow(`["s3:GetObject","s3:HeadBucket","s3:CopyObject","s3:Head*","s4:PutObject"]`, "*")
	validated := s.ask(root, "iam", "GetContextKeysForCustomPolicy", "PolicyInputList.member.1", text)
	s.want("validating it", validated.code, "")
	for _, bad := range []string{
		strings.Replace(text, "Allow", "Deny", 1), strings.Replace(text, "Action", "NotAction", 1), allow(`"HeadBucket"`, "*"), allow(`"s3:Get Object"`, "*"),
	} {
		for _, a := range send(bad) {
			s.want(bad, a.code, "MalformedPolicyDocument")
		}
	}
	all := send(text)
	for _, a := range all {
		s.want("storing it: "+a.values["Message"], a.code, "")
	}
	s.want("attaching it", s.ask(root, "iam", "AttachUserPolicy", "UserName", "ann", "PolicyArn", managed).code, "")
	s.want("a user's real action", s.may(ann, "s3:GetObject", "b/k"), "")
	s.want("a user's other action", s.may(ann, "s3:PutObject", "b/k"), "AccessDenied")
	for _, session := range all[len(all)-2:] {
		s.want("a session's real action", s.may(session.credentials(), "s3:GetObject", "b/k"), "")
		s.want("a session's other action", s.may(session.credentials(), "s3:PutObject", "b/k"), "AccessDenied")
	}
	simulated := s.ask(root, "iam", "SimulatePrincipalPolicy",
		"PolicySourceArn", "arn:aws:iam::"+iamtest.Operator+":user/ann", "ActionNames.member.1", "s3:GetObject")
	s.want("a simulation", simulated.values["EvalDecision"], "allowed")

	for kind, statement := range map[policy.Kind]string{
		policy.Bucket: `"Action":"s3:HeadBucket","Resource":"*"`, policy.Trust: `"Action":"sts:AssumeRol"`,
	} {
		if _, err := policy.ParseLenient(kind, `{"Statement":{"Effect":"Allow","Principal":"*",`+statement+`}}`); err == nil {
			t.Errorf("a %s policy accepts an unknown action", kind)
		}
	}
}
