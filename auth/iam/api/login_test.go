package api

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
)

func (w *world) opens(name, password string) bool {
	_, err := w.store.CheckPassword(iamtest.Operator, name, password)
	return err == nil
}

func TestLoginProfiles(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.as(root, "GetLoginProfile", "UserName", "ann").refused("NoSuchEntity", "no profile yet")
	w.as(root, "UpdateLoginProfile", "UserName", "ann", "Password", "Open-Sesame").refused("NoSuchEntity", "no profile yet")
	w.as(root, "CreateLoginProfile", "UserName", "ann", "Password", "sesame").refused("PasswordPolicyViolation", "a weak password")
	w.must("CreateLoginProfile", "UserName", "ann", "Password", "Open-Sesame", "PasswordResetRequired", "true")
	w.as(root, "CreateLoginProfile", "UserName", "ann", "Password", "Open-Sesame").refused("EntityAlreadyExists", "a second profile")
	if got := w.must("GetLoginProfile", "UserName", "ann"); got.one("LoginProfile.PasswordResetRequired") != "true" || got.one("LoginProfile.UserName") != "ann" {
		t.Errorf("GetLoginProfile returned %+v, want ann's profile with a required reset", got.fields)
	}
	if !w.opens("ann", "Open-Sesame") {
		t.Error("the password is rejected")
	}
	w.must("UpdateLoginProfile", "UserName", "ann", "Password", "Another-One", "PasswordResetRequired", "false")
	if w.opens("ann", "Open-Sesame") || !w.opens("ann", "Another-One") {
		t.Error("the old password is accepted, or the new one is rejected")
	}
	w.must("UpdateLoginProfile", "UserName", "ann", "PasswordResetRequired", "true")
	if !w.opens("ann", "Another-One") {
		t.Error("the password changed")
	}
	w.must("DeleteLoginProfile", "UserName", "ann")
	w.as(root, "DeleteLoginProfile", "UserName", "ann").refused("NoSuchEntity", "deleted twice")
	if w.opens("ann", "Another-One") {
		t.Error("the password of a deleted login profile is accepted")
	}
	for d := range w.docs.Now().Documents("secret-iam-password-" + iamtest.Operator) {
		t.Errorf("a password hash is still stored: %s", d.Value)
	}
}

func TestChangePassword(t *testing.T) {
	w := newWorld(t)
	w.must("CreateUser", "UserName", "ann", "Path", "/dev/")
	w.must("CreateLoginProfile", "UserName", "ann", "Password", "Open-Sesame", "PasswordResetRequired", "true")
	ann := w.user("ann")
	change := func(from, to string) *reply {
		return w.as(ann, "ChangePassword", "OldPassword", from, "NewPassword", to)
	}
	change("Open-Sesame", "Another-One").refused("AccessDenied", "no policy allows it")
	w.must("UpdateAccountPasswordPolicy", "AllowUsersToChangePassword", "true", "MinimumPasswordLength", "9", "PasswordReusePrevention", "2")
	change("wrong", "Another-One").refused("AccessDenied", "a wrong old password")
	change("Open-Sesame", "short").refused("PasswordPolicyViolation", "a short one")
	change("Open-Sesame", "Open-Sesame").refused("PasswordPolicyViolation", "the same one")
	change("Open-Sesame", "Another-One").refused("", "changed")
	change("Another-One", "Open-Sesame").refused("PasswordPolicyViolation", "the one before")
	if !w.opens("ann", "Another-One") || w.opens("ann", "Open-Sesame") {
		t.Error("the old password is accepted, or the new one is rejected")
	}
	if got := w.must("GetLoginProfile", "UserName", "ann"); got.one("LoginProfile.PasswordResetRequired") != "false" {
		t.Errorf("the login profile is %+v, want no required reset", got.fields)
	}
	w.as(root, "ChangePassword", "OldPassword", "x", "NewPassword", "Another-One").refused("InvalidUserType", "the root user")
	w.as(ann, "UpdateLoginProfile", "UserName", "ann", "Password", "Another-Two").refused("AccessDenied", "the caller's own profile without the old password")

	// An administrator sets a new password during the change, so the old password that the user
	// supplied is no longer valid.
	w.docs.Before = func(d cluster.Document) error {
		if strings.HasPrefix(d.Collection, "secret-iam-password") {
			w.docs.Before = nil
			w.must("UpdateLoginProfile", "UserName", "ann", "Password", "From-Above")
		}
		return nil
	}
	change("Another-One", "From-Below").refused("EntityTemporarilyUnmodifiable", "overtaken")
	if !w.opens("ann", "From-Above") {
		t.Error("the password that the administrator set is rejected")
	}
}

func TestPasswordPolicyOfAnAccount(t *testing.T) {
	w := newWorld(t)
	w.as(root, "GetAccountPasswordPolicy").refused("NoSuchEntity", "no password policy is set")
	w.as(root, "DeleteAccountPasswordPolicy").refused("NoSuchEntity", "no password policy is set")
	w.must("UpdateAccountPasswordPolicy", "MinimumPasswordLength", "12", "RequireSymbols", "true", "MaxPasswordAge", "90", "HardExpiry", "true")
	if got := w.must(
		"GetAccountPasswordPolicy",
	); got.one("PasswordPolicy.MinimumPasswordLength") != "12" || got.one("PasswordPolicy.ExpirePasswords") != "true" || got.one("PasswordPolicy.HardExpiry") != "true" ||
		got.has("PasswordPolicy.PasswordReusePrevention") {
		t.Errorf("the password policy is %+v, want the values that were set", got.fields)
	}
	w.must("UpdateAccountPasswordPolicy")
	if got := w.must(
		"GetAccountPasswordPolicy",
	); got.one("PasswordPolicy.MinimumPasswordLength") != "6" || got.one("PasswordPolicy.ExpirePasswords") != "false" ||
		got.one("PasswordPolicy.RequireSymbols") != "false" {
		t.Errorf("the password policy without parameters is %+v, want the defaults", got.fields)
	}
	other := w.account("other")
	w.as(other, "GetAccountPasswordPolicy").refused("NoSuchEntity", "the policy of another account")
	w.must("DeleteAccountPasswordPolicy")
	w.as(root, "GetAccountPasswordPolicy").refused("NoSuchEntity", "deleted")
}
