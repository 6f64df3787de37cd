package api_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestUsersSignInByTheirPasswords(t *testing.T) {
	var log bytes.Buffer
	s := newShop(t, func(c *api.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	key := s.user("ann", allow(`"s3:GetObject"`, "*"))
	s.user("bob", allow(`"s3:*"`, "*"))
	root := s.root(iamtest.Operator)
	set := func(action string, form ...string) {
		t.Helper()
		s.want(action, s.ask(root, "iam", action, append([]string{"UserName", "ann"}, form...)...).code, "")
	}
	sign := func(name, password string, form ...string) told {
		return s.ask(auth.Credentials{}, "sts", "GetSessionTokenByPassword", append([]string{"UserName", name, "Password", password}, form...)...)
	}
	s.want("without a login profile", sign("ann", "Open-Sesame").code, "AccessDenied")
	set("CreateLoginProfile", "Password", "Open-Sesame", "PasswordResetRequired", "true")
	s.want("a password that has to be changed", sign("ann", "Open-Sesame").code, "PasswordChangeRequired")
	s.want("the same password again", sign("ann", "Open-Sesame", "NewPassword", "Open-Sesame").code, "PasswordChangeRequired")
	s.want("a weak password", sign("ann", "Open-Sesame", "NewPassword", "sesame").code, "PasswordPolicyViolation")
	s.want("a change with a wrong password", sign("ann", "Closed-Sesame", "NewPassword", "Another-One").code, "AccessDenied")
	ann := sign("ann", "Open-Sesame", "NewPassword", "Another-One").credentials()
	s.want("an allowed action", s.may(ann, "s3:GetObject", "home/k"), "")
	s.want("a denied action", s.may(ann, "s3:PutObject", "home/k"), "AccessDenied")
	s.want("reading the caller's own user", s.ask(ann, "iam", "GetUser").code, "AccessDenied") // no policy allows it
	s.want("the same with a session from an access key",
		s.ask(s.session(key, "GetSessionToken"), "iam", "GetUser").code, "InvalidClientTokenId")
	s.want("a session that extends itself", s.ask(ann, "sts", "GetSessionToken").code, "AccessDenied")
	s.want("the previous password", sign("ann", "Open-Sesame").code, "AccessDenied")
	s.want("changing a password that needs no change", sign("ann", "Another-One", "NewPassword", "Third-Time").code, "")
	s.want("ann's last sign-in time", s.ask(root, "iam", "GetUser", "UserName", "ann").values["PasswordLastUsed"], "2026-05-06T07:08:09Z")
	s.want("bob's last sign-in time", s.ask(root, "iam", "GetUser", "UserName", "bob").values["PasswordLastUsed"], "")
	s.now = s.now.Add(4 * time.Minute)
	s.want("the password is still valid", sign("ann", "Another-One", "Account", iamtest.Operator).code, "")
	s.want("a sign-in four minutes later", s.ask(root, "iam", "ListUsers").values["PasswordLastUsed"], "2026-05-06T07:08:09Z")
	s.now = s.now.Add(time.Minute)
	sign("ann", "Another-One")
	s.want("a sign-in after five minutes", s.ask(root, "iam", "ListUsers").values["PasswordLastUsed"], "2026-05-06T07:13:09Z")
	s.want("another account", sign("ann", "Another-One", "Account", "000000000001").code, "AccessDenied")
	s.want("a user without a password", sign("bob", "Another-One").code, "AccessDenied")

	set("UpdateLoginProfile", "Password", "From-Above")
	s.want("a session from the previous password", s.may(ann, "s3:GetObject", "home/k"), "InvalidToken")
	ann = sign("ann", "From-Above").credentials()
	set("DeleteLoginProfile")
	s.want("a session without its login profile", s.may(ann, "s3:GetObject", "home/k"), "InvalidToken")

	set("CreateLoginProfile", "Password", "Open-Sesame")
	for range 10 {
		sign("ann", "Guess-Guess")
	}
	s.want("the right password after too many wrong ones", sign("ann", "Open-Sesame").code, "Throttling")
	s.now = s.now.Add(time.Minute)
	s.want("a minute later", sign("ann", "Open-Sesame").code, "")
	if text := log.String(); strings.Contains(text, "Sesame") || strings.Contains(text, "Guess-") {
		t.Errorf("the log has a password: %s", text)
	}
}
