package api_test

import (
	"testing"

	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestAssumeRoleWithoutARole(t *testing.T) {
	minio := false
	s := newShop(t, func(c *api.Config) {
		c.MinIO = func() bool { return minio }
		c.TranslateSessionPolicy = func(text string) ([]string, error) { return []string{text}, nil }
	})
	ann, root := s.user("ann", allow(`"s3:GetObject"`, "*")), s.root(iamtest.Operator)
	placeholder := []string{"RoleArn", "arn:xxx:xxx:xxx:xxxx", "RoleSessionName", "upload"}
	s.want("no role outside the mode", s.ask(ann, "sts", "AssumeRole").code, "ValidationError")
	if s.ask(ann, "sts", "AssumeRole", placeholder...).code == "" {
		t.Error("a placeholder was accepted outside the mode")
	}

	minio = true
	for _, form := range [][]string{nil, placeholder, {"DurationSeconds", "604800"}, {"RoleArn", "arn:aws:iam::999999999999:role/any"}} {
		session := s.session(ann, "AssumeRole", form...)
		s.want("the caller's permission", s.may(session, "s3:GetObject", "b/k"), s.may(ann, "s3:GetObject", "b/k"))
		s.want("a permission that the caller lacks", s.may(session, "s3:PutObject", "b/k"), s.may(ann, "s3:PutObject", "b/k"))
	}
	allowed, denied := s.may(ann, "s3:GetObject", "b/k"), s.may(ann, "s3:PutObject", "b/k")
	if allowed == denied {
		t.Fatalf("reading and writing are both %q", allowed)
	}
	policy := []string{"Policy", allow(`"s3:*"`, "arn:aws:s3:::b/in/*")}
	ofAnn, ofRoot := s.session(ann, "AssumeRole", policy...), s.session(root, "AssumeRole", policy...)
	s.want("within the session policy", s.may(ofAnn, "s3:GetObject", "b/in/k"), allowed)
	s.want("outside the session policy", s.may(ofAnn, "s3:GetObject", "b/k"), denied)
	s.want("only in the session policy", s.may(ofAnn, "s3:PutObject", "b/in/k"), denied)
	s.want("root within the session policy", s.may(ofRoot, "s3:PutObject", "b/in/k"), allowed)
	s.want("root outside the session policy", s.may(ofRoot, "s3:PutObject", "b/k"), denied)
	s.want("a session that drops its policy", s.ask(ofAnn, "sts", "AssumeRole").code, "AccessDenied")
	missing := []string{"RoleArn", "arn:aws:iam::" + iamtest.Operator + ":role/deleted", "RoleSessionName", "upload"}
	s.want("a role that does not exist", s.ask(ann, "sts", "AssumeRole", missing...).code, "AccessDenied")
	s.want("creating a role", s.ask(root, "iam", "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument",
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}`).code, "")
	for _, arn := range []string{"arn:aws:iam::999999999999:role/reader", "arn:aws:iam::" + iamtest.Operator + ":roles/reader"} {
		s.want("an existing role as "+arn, s.ask(ann, "sts", "AssumeRole", "RoleArn", arn, "RoleSessionName", "upload").code, "AccessDenied")
	}
}
