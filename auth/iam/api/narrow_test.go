package api_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

func (s *shop) identityOf(k auth.Credentials) *auth.Identity {
	s.t.Helper()
	_, id, ok := s.store.Secret(s.t.Context(), auth.KeyClaim{AccessKeyID: k.AccessKeyID, SessionToken: k.SessionToken})
	if !ok {
		s.t.Fatalf("the credentials %s are not valid", k)
	}
	return &id
}

func TestNarrowedSessionsNeverExceedTheirCaller(t *testing.T) {
	s := newShop(t)
	const onlyObjects = `{"Version":"2012-10-17","Statement":{"Effect":"Deny","NotAction":["s3:GetObject","s3:PutObject"],"Resource":"*"}}`
	ann, reader := s.user("ann", allow(`"*"`, "*")), allow(`"s3:GetObject"`, "*")
	role := s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"*"`, "*"))
	for name, caller := range map[string]auth.Credentials{
		"key":                  ann,
		"role":                 s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "DurationSeconds", "900"),
		"role with a policy":   s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "Policy", reader),
		"guest with a policy":  s.session(ann, "GetFederationToken", "Name", "guest", "Policy", reader),
		"guest without policy": s.session(ann, "GetFederationToken", "Name", "guest"),
	} {
		parent := s.identityOf(caller)
		made, err := s.store.NewNarrowedSession(parent, []string{onlyObjects}, time.Hour)
		s.must(err)
		if parent.Session != nil && made.Expires.After(parent.Session.Expires) {
			t.Errorf("%s: the credentials outlast their caller", name)
		}
		for _, action := range []auth.Action{"s3:GetObject", "s3:PutObject", "s3:DeleteObject"} {
			may := func(id *auth.Identity) bool {
				resource := auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: id.AccountID}
				return s.store.Decide(t.Context(), &auth.AccessRequest{Identity: id, Action: action, Resource: resource}) == nil
			}
			if got, want := may(s.identityOf(made.Credentials)), may(parent) && action != "s3:DeleteObject"; got != want {
				t.Errorf("%s: %s is allowed: %v, want %v", name, action, got, want)
			}
		}
		if s.ask(made.Credentials, "sts", "AssumeRole", "RoleArn", role, "RoleSessionName", "job").code == "" ||
			s.ask(made.Credentials, "sts", "GetSessionToken").code == "" || s.ask(made.Credentials, "iam", "CreateAccessKey", "UserName", "ann").code == "" {
			t.Errorf("%s: the credentials can obtain wider ones", name)
		}
	}
}

func TestBearerTokensHaveOneAudienceAndExpire(t *testing.T) {
	s := newShop(t)
	id := s.identityOf(s.user("ann", allow(`"*"`, "*")))
	valid := func(audience, token string) bool {
		_, err := s.store.BearerIdentity(t.Context(), s.store, audience, token)
		return !errs.Is(err, errs.Denied)
	}
	token, _, err := s.store.NewBearerToken(id, "one", time.Hour)
	if s.must(err); !valid("one", token) || valid("two", token) {
		t.Error("the token must be valid for its audience only")
	}
	if s.now = s.now.Add(time.Hour); valid("one", token) {
		t.Error("the token is valid after an hour")
	}
	token, _, err = s.store.NewBearerToken(id, "one", time.Hour)
	s.must(err)
	s.now = s.now.Add(time.Second)
	if s.must(s.store.EndSessionsOf(t.Context(), id.Account, "ann", "")); valid("one", token) {
		t.Error("the token has survived the revocation of its user's sessions")
	}
}
