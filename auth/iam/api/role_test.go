package api

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestRoles(t *testing.T) {
	w := newWorld(t)
	const boundary = "arn:aws:iam::aws:policy/ReadOnlyAccess"
	made := w.must("CreateRole", "RoleName", "Deploy", "Path", "/ci/", "AssumeRolePolicyDocument", trustEC2, "Description", "puts it there",
		"MaxSessionDuration", "7200", "PermissionsBoundary", boundary, "Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	if arn := made.one("Role.Arn"); arn != "arn:aws:iam::"+iamtest.Operator+":role/ci/Deploy" {
		t.Errorf("the role's ARN is %s, want role/ci/Deploy", arn)
	}
	if made.has("Role.Description") || made.has("Role.MaxSessionDuration") || made.has("Role.RoleLastUsed") || made.one("Role.Tags.member.Key") != "team" {
		t.Errorf("CreateRole returned unexpected fields: %+v", made.fields)
	}
	w.as(root, "CreateRole", "RoleName", "dEPLOY", "AssumeRolePolicyDocument", trustEC2).refused("EntityAlreadyExists", "the same name in another case")

	check := func(when, description, seconds string) {
		t.Helper()
		got := w.must("GetRole", "RoleName", "deploy")
		text, _ := url.PathUnescape(got.one("Role.AssumeRolePolicyDocument"))
		if got.one("Role.Description") != description || got.one("Role.MaxSessionDuration") != seconds || !got.has("Role.RoleLastUsed") || text != trustEC2 ||
			got.one("Role.PermissionsBoundary.PermissionsBoundaryArn") != boundary || got.one("Role.RoleId") != made.one("Role.RoleId") {
			t.Errorf("%s: %+v", when, got.fields)
		}
	}
	check("created", "puts it there", "7200")
	w.must("UpdateRole", "RoleName", "Deploy", "MaxSessionDuration", "3600")
	check("an update of the duration keeps the other fields", "puts it there", "3600")
	w.must("UpdateRole", "RoleName", "Deploy", "Description", "")
	check("without description", "", "3600")
	if r := w.must("UpdateRoleDescription", "RoleName", "Deploy", "Description", "new"); r.one("Role.Description") != "new" {
		t.Errorf("UpdateRoleDescription returned %+v, want the new description", r.fields)
	}

	w.make("Role", "other")
	if list := w.must("ListRoles"); !slices.Equal(list.all("Roles.member.RoleName"), []string{"Deploy", "other"}) || list.has("Roles.member.Tags") || list.has("Roles.member.PermissionsBoundary") {
		t.Errorf("list: %+v", list.fields)
	}
	if list := w.must("ListRoles", "PathPrefix", "/ci"); !slices.Equal(list.all("Roles.member.RoleName"), []string{"Deploy"}) {
		t.Errorf("the roles under /ci are %+v, want only Deploy", list.fields)
	}
	if w.must("ListInstanceProfilesForRole", "RoleName", "other").has("InstanceProfiles.member") {
		t.Error("the role has instance profiles, want none")
	}
	w.as(root, "ListInstanceProfilesForRole", "RoleName", "nobody").refused("NoSuchEntity", "instance profiles of a missing role")

	w.must("TagRole", "RoleName", "deploy", "Tags.member.1.Key", "Team", "Tags.member.1.Value", "red", "Tags.member.2.Key", "app", "Tags.member.2.Value", "")
	if tags := w.must("ListRoleTags", "RoleName", "deploy"); !slices.Equal(tags.all("Tags.member.Key"), []string{"app", "Team"}) || !slices.Equal(tags.all("Tags.member.Value"), []string{"", "red"}) {
		t.Errorf("tags: %+v", tags.fields)
	}
	w.must("UntagRole", "RoleName", "deploy", "TagKeys.member.1", "TEAM", "TagKeys.member.2", "none")
	if tags := w.must("ListRoleTags", "RoleName", "deploy"); !slices.Equal(tags.all("Tags.member.Key"), []string{"app"}) {
		t.Errorf("tags: %+v", tags.fields)
	}

	w.must("DeleteRole", "RoleName", "deploy")
	w.as(root, "GetRole", "RoleName", "deploy").refused("NoSuchEntity", "a deleted role")
	w.as(root, "DeleteRole", "RoleName", "deploy").refused("NoSuchEntity", "a deleted role")
}

// A role trusts the user that had the name when the policy was stored, not a later user of that
// name.
func TestTrustPolicyIsBoundToUniqueIDs(t *testing.T) {
	w := newWorld(t)
	const arn = "arn:aws:iam::" + iamtest.Operator + ":user/ann"
	trust := strings.Replace(trustEC2, `"Service":"ec2.amazonaws.com"`, `"AWS":"`+arn+`"`, 1)
	w.as(root, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", trust).refused("MalformedPolicyDocument",
		"a role that trusts a missing principal")
	w.make("User", "ann")
	w.must("CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", trust)
	trusts := func() string {
		r, err := w.store.Roles.Get(iamtest.Operator, "r")
		if err != nil {
			t.Fatal(err)
		}
		return r.TrustBound[0].ID
	}
	first := w.user("ann").UniqueID
	if trusts() != first {
		t.Errorf("the role trusts %s, want %s", trusts(), first)
	}
	shown := func(user string) {
		t.Helper()
		text, _ := url.PathUnescape(w.must("GetRole", "RoleName", "r").one("Role.AssumeRolePolicyDocument"))
		if want := strings.Replace(trust, arn, user, 1); text != want {
			t.Errorf("the trust policy is shown as %s, want %s", text, want)
		}
	}
	shown(arn)
	w.must("UpdateUser", "UserName", "ann", "NewUserName", "anna", "NewPath", "/ops/")
	shown("arn:aws:iam::" + iamtest.Operator + ":user/ops/anna")
	w.must("DeleteUser", "UserName", "anna")
	w.make("User", "ann")
	if trusts() != first {
		t.Error("the role trusts a new user with the same name")
	}
	shown(first)
	w.must("UpdateAssumeRolePolicy", "RoleName", "r", "PolicyDocument", trust)
	if trusts() != w.user("ann").UniqueID {
		t.Error("after the policy was stored again, the role still trusts the deleted user")
	}
	w.as(root, "UpdateAssumeRolePolicy", "RoleName", "r", "PolicyDocument", readAll).refused("MalformedPolicyDocument", "a policy without principal")
}

func TestDenialsDoNotRevealEntities(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.must("CreateRole", "RoleName", "r", "Path", "/hidden/", "AssumeRolePolicyDocument", trustEC2)
	ann := w.user("ann")
	there, absent := w.as(ann, "GetRole", "RoleName", "r"), w.as(ann, "GetRole", "RoleName", "s")
	there.refused("AccessDenied", "an existing role")
	absent.refused("AccessDenied", "a missing role")
	if strings.ReplaceAll(there.text, "role r", "role s") != absent.text {
		t.Errorf("the errors for an existing and a missing role differ: %q and %q", there.text, absent.text)
	}
	w.as(ann, "DeleteRole", "RoleName", "s").refused("AccessDenied", "delete a missing role")
	w.as(ann, "ListRoles").refused("AccessDenied", "list roles")
}
