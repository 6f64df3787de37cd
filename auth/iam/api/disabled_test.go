package api

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

const allowAllOfS3 = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`

func TestDisabledUsersAndServiceAccountsAreShown(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("Group", "team")
	w.must("AddUserToGroup", "GroupName", "team", "UserName", "ann")
	w.must("PutGroupPolicy", "GroupName", "team", "PolicyName", "all", "PolicyDocument", allowAllOfS3)
	ann := w.user("ann").UniqueID
	for _, k := range []iam.AccessKey{
		{ID: "ann"},
		{ID: "expired", Service: &iam.ServiceAccount{Expires: time.Unix(1e9, 0).UTC()}},
		{ID: "service", Service: &iam.ServiceAccount{Name: "backup", Policy: allowAllOfS3}},
	} {
		if err := w.store.PutKey(t.Context(), iamtest.Operator, ann, k, "secret-of-"+k.ID); err != nil {
			t.Fatal(err)
		}
	}
	want := func(r *reply, path string, values ...string) {
		t.Helper()
		if got := r.all(path); !slices.Equal(got, values) {
			t.Errorf("%s is %q, want %q", path, got, values)
		}
	}
	wantDecision := func(decision string) {
		t.Helper()
		want(w.must("SimulatePrincipalPolicy", "PolicySourceArn", arnPrefix+"user/ann", "ActionNames.member.1", "s3:GetObject"),
			"EvaluationResults.member.EvalDecision", decision)
	}
	const key = "AccessKeyMetadata.member."
	keys := w.must("ListAccessKeys", "UserName", "ann")
	want(keys, key+"Status", "Active", "Inactive", "Active")
	want(keys, key+"ServiceAccount.Name", "backup")
	want(keys, key+"ServiceAccount.Restricted", "false", "true")
	want(keys, key+"ServiceAccount.Expiration", "2001-09-09T01:46:40Z")
	want(w.must("GetUser", "UserName", "ann"), "User.Disabled")
	wantDecision("allowed")
	w.as(root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", "expired", "Status", "Active").refused("InvalidInput", "activating an expired key")

	team := w.must("GetGroup", "GroupName", "team").one("Group.GroupId")
	if _, err := w.store.Groups.ChangeByID(t.Context(), iamtest.Operator, team, func(g *iam.Group) error { g.Disabled = true; return nil }); err != nil {
		t.Fatal(err)
	}
	want(w.must("ListGroups"), "Groups.member.Disabled", "true")
	wantDecision("implicitDeny")

	if _, err := w.store.Users.ChangeByID(t.Context(), iamtest.Operator, ann, func(u *iam.User) error { u.Disabled = true; return nil }); err != nil {
		t.Fatal(err)
	}
	want(w.must("GetUser", "UserName", "ann"), "User.Disabled", "true")
	want(w.must("ListUsers"), "Users.member.Disabled", "true")
	want(w.must("GetAccountAuthorizationDetails"), "UserDetailList.member.Disabled", "true")
	want(w.must("ListAccessKeys", "UserName", "ann"), key+"Status", "Inactive", "Inactive", "Inactive")
	wantDecision("explicitDeny")
	w.as(root, "UpdateAccessKey", "UserName", "ann", "AccessKeyId", "ann", "Status", "Active").refused("InvalidInput", "activating a disabled user's key")
	w.must("UpdateAccessKey", "UserName", "ann", "AccessKeyId", "ann", "Status", "Inactive")
}

func TestUpdateUserDisablesAndEnablesAUser(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("User", "bob")
	allow := func(actions string) {
		w.must("PutUserPolicy", "UserName", "bob", "PolicyName", "users", "PolicyDocument",
			`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":[`+actions+`],"Resource":"*"}]}`)
	}
	disable := func(name string, more ...string) *reply {
		return w.as(w.user("bob"), "UpdateUser", append([]string{"UserName", name, "Disabled", "true"}, more...)...)
	}
	want := func(disabled bool) {
		t.Helper()
		if got := w.must("GetUser", "UserName", "ann").has("User.Disabled"); got != disabled {
			t.Fatalf("the user is disabled: %t, want %t", got, disabled)
		}
	}
	for _, action := range []string{`"iam:UpdateUser"`, `"iam:UpdateAccessKey"`} {
		allow(action)
		disable("ann").refused("AccessDenied", "disabling a user with only "+action)
	}
	allow(`"iam:UpdateUser","iam:UpdateAccessKey"`)
	disable("bob").refused("InvalidInput", "disabling the caller")
	disable("ann", "NewUserName", "anna").refused("InvalidInput", "disabling and renaming together")
	want(false)
	disable("ann")
	want(true)
	w.must("UpdateUser", "UserName", "ann", "NewPath", "/former/")
	want(true)
	w.must("UpdateUser", "UserName", "ann", "Disabled", "false")
	want(false)
}
