package api_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/policy"
)

func TestSessionsEndWithTheirSecret(t *testing.T) {
	s := newShop(t)
	ctx, ann := t.Context(), s.user("ann", allow(`"sts:*"`, "*"))
	u, err := s.store.Users.Get(iamtest.Operator, "ann")
	s.must(err)
	set := func(key, secret string) auth.Credentials {
		s.now = s.now.Add(time.Second)
		s.must(s.store.GiveKey(ctx, iamtest.Operator, u.ID, key, secret, false))
		return auth.Credentials{AccessKeyID: key, Secret: secret}
	}
	role := s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"sts:*"`, "*"))
	issue := func(key auth.Credentials) map[string]auth.Credentials {
		assume := func(by auth.Credentials) auth.Credentials {
			return s.session(by, "AssumeRole", "RoleArn", role, "RoleSessionName", "job")
		}
		all := map[string]auth.Credentials{
			"session": s.session(key, "GetSessionToken"), "role": assume(key),
			"federated": s.session(key, "GetFederationToken", "Name", "guest"),
		}
		all["role of a session"], all["chained role"] = assume(all["session"]), assume(all["role"])
		old, err := s.store.NewSession(iamtest.Operator, u.ID, auth.Session{Type: policy.User, By: key.AccessKeyID}, time.Hour)
		s.must(err)
		all["earlier release"], all["role of an earlier release's session"] = old.Credentials, assume(old.Credentials)
		return all
	}
	expect := func(when string, sessions map[string]auth.Credentials, code string) {
		t.Helper()
		for name, c := range sessions {
			s.want(when+": "+name, s.ask(c, "sts", "GetCallerIdentity").code, code)
		}
	}
	const revoked = "InvalidClientTokenId"
	other, first := issue(ann), issue(set("second-key", "the first secret"))
	set("second-key", "the first secret")
	expect("after setting the same secret", first, "")
	second := issue(set("second-key", "the second secret"))
	expect("after setting a new secret", first, revoked)
	expect("with the new secret", second, "")
	set("second-key", "the first secret")
	expect("after setting the old secret again", first, revoked)
	expect("with another key", other, "")

	// An earlier release replaces a secret without recording the time.
	s.must(s.store.ForgetSecret(ctx, ann.AccessKeyID))
	s.must(s.store.KeepSecret(ctx, iamtest.Operator, u.ID, ann.AccessKeyID, "set by an earlier release"))
	delete(other, "earlier release")
	delete(other, "role of an earlier release's session")
	expect("after an earlier release has set a new secret", other, revoked)
}
