package api

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

func TestUsers(t *testing.T) {
	w := newWorld(t)
	made := w.must("CreateUser", "UserName", "Ann", "Path", "/dev/", "Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	if made.one("User.Arn") != "arn:aws:iam::"+iamtest.Operator+":user/dev/Ann" || made.one("User.Tags.member.Value") != "blue" || !made.has("User.CreateDate") {
		t.Errorf("CreateUser returned unexpected fields: %+v", made.fields)
	}
	w.as(root, "CreateUser", "UserName", "aNN").refused("EntityAlreadyExists", "the same name in another case")
	if got := w.must("GetUser", "UserName", "ann"); got.one("User.UserId") != made.one("User.UserId") {
		t.Errorf("GetUser returned %+v, want the ID of the created user", got.fields)
	}

	w.must("TagUser", "UserName", "ann", "Tags.member.1.Key", "Team", "Tags.member.1.Value", "red", "Tags.member.2.Key", "app", "Tags.member.2.Value", "")
	if tags := w.must("ListUserTags", "UserName", "ann"); !slices.Equal(tags.all("Tags.member.Key"), []string{"app", "Team"}) || !slices.Equal(tags.all("Tags.member.Value"), []string{"", "red"}) {
		t.Errorf("tags: %+v", tags.fields)
	}
	w.must("UntagUser", "UserName", "ann", "TagKeys.member.1", "TEAM")
	if tags := w.must("ListUserTags", "UserName", "ann"); !slices.Equal(tags.all("Tags.member.Key"), []string{"app"}) {
		t.Errorf("tags: %+v", tags.fields)
	}

	w.must("UpdateUser", "UserName", "ann", "NewUserName", "bea", "NewPath", "/ops/")
	if got := w.must("GetUser", "UserName", "bea"); got.one("User.UserId") != made.one("User.UserId") || got.one("User.Path") != "/ops/" {
		t.Errorf("the renamed user is %+v, want the same ID and the path /ops/", got.fields)
	}
	w.as(root, "GetUser", "UserName", "ann").refused("NoSuchEntity", "the old name")
	w.make("User", "cat")
	w.as(root, "UpdateUser", "UserName", "cat", "NewUserName", "Bea").refused("EntityAlreadyExists", "renamed to a name that is taken")
	w.as(root, "UpdateUser", "UserName", "nobody", "NewUserName", "x").refused("NoSuchEntity", "renaming a missing user")
	w.must("DeleteUser", "UserName", "bea")
	w.as(root, "DeleteUser", "UserName", "bea").refused("NoSuchEntity", "deleted twice")
}

func TestDeleteUserRequiresDeletingItsResources(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("Group", "dev")
	for _, has := range [][2][]string{
		{{"PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", readAll}, {"DeleteUserPolicy", "UserName", "ann", "PolicyName", "p"}},
		{{"AddUserToGroup", "UserName", "ann", "GroupName", "dev"}, {"RemoveUserFromGroup", "UserName", "ann", "GroupName", "dev"}},
		{{"CreateLoginProfile", "UserName", "ann", "Password", "Open-Sesame"}, {"DeleteLoginProfile", "UserName", "ann"}},
	} {
		w.must(has[0][0], has[0][1:]...)
		w.as(root, "DeleteUser", "UserName", "ann").refused("DeleteConflict", has[0][0])
		w.must(has[1][0], has[1][1:]...)
	}
	key := w.must("CreateAccessKey", "UserName", "ann").one("AccessKey.AccessKeyId")
	w.as(root, "DeleteUser", "UserName", "ann").refused("DeleteConflict", "an access key")
	w.must("DeleteAccessKey", "UserName", "ann", "AccessKeyId", key)
	w.must("DeleteUser", "UserName", "ann")
}

// A caller that may manage only the users under one path cannot move users into or out of that
// path.
func TestPathRestrictsUserManagement(t *testing.T) {
	w := newWorld(t)
	w.make("User", "admin")
	w.must("CreateUser", "UserName", "dev", "Path", "/dev/")
	w.must("CreateUser", "UserName", "boss", "Path", "/ops/")
	w.must("PutUserPolicy", "UserName", "admin", "PolicyName", "p", "PolicyDocument", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"arn:aws:iam::*:user/dev/*"}}`)
	admin := w.user("admin")
	w.as(admin, "UpdateUser", "UserName", "dev", "NewUserName", "dev2").refused("", "renamed within the path")
	w.as(admin, "UpdateUser", "UserName", "dev2", "NewPath", "/ops/").refused("AccessDenied", "moved out")
	w.as(admin, "UpdateUser", "UserName", "boss", "NewPath", "/dev/").refused("AccessDenied", "moved in")
	w.as(admin, "CreateAccessKey", "UserName", "boss").refused("AccessDenied", "a key of another user")
	w.as(admin, "CreateAccessKey", "UserName", "dev2").refused("", "a key of a user that it manages")
	w.as(admin, "GetUser").refused("AccessDenied", "itself, which is not under the path")
}

func TestGetUserDescribesTheRootUser(t *testing.T) {
	w := newWorld(t)
	got := w.must("GetUser")
	if got.one("User.Arn") != "arn:aws:iam::"+iamtest.Operator+":root" || got.one("User.UserId") != iamtest.Operator {
		t.Errorf("GetUser returned %+v, want the root user", got.fields)
	}
	other := w.account("other")
	if got := w.as(other, "GetUser"); !got.has("User.CreateDate") || got.one("User.Arn") != "arn:aws:iam::"+other.Account+":root" {
		t.Errorf("GetUser in another account returned %+v, want its root user", got.fields)
	}
}

func TestAccountsAreIsolated(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("Group", "dev")
	other := w.account("other")
	for _, ask := range [][]string{
		{"GetUser", "UserName", "ann"}, {"DeleteUser", "UserName", "ann"}, {"CreateAccessKey", "UserName", "ann"}, {"GetGroup", "GroupName", "dev"},
		{"PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", readAll}, {"CreateLoginProfile", "UserName", "ann", "Password", "Open-Sesame"},
	} {
		w.as(other, ask[0], ask[1:]...).refused("NoSuchEntity", ask[0])
	}
	if list := w.as(other, "ListUsers"); list.has("Users.member") {
		t.Errorf("another account lists the users %+v, want none", list.fields)
	}
	if list := w.as(other, "ListGroups"); list.has("Groups.member") {
		t.Errorf("another account lists the groups %+v, want none", list.fields)
	}
}
