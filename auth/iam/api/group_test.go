package api

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
)

func TestGroups(t *testing.T) {
	w := newWorld(t)
	made := w.must("CreateGroup", "GroupName", "Dev", "Path", "/a/")
	if made.one("Group.Arn") != "arn:aws:iam::"+iamtest.Operator+":group/a/Dev" {
		t.Errorf("CreateGroup returned %+v, want the ARN of the group /a/Dev", made.fields)
	}
	w.as(root, "CreateGroup", "GroupName", "dev").refused("EntityAlreadyExists", "the same name in another case")
	for _, name := range []string{"cat", "Bob", "ann"} {
		w.make("User", name)
		w.must("AddUserToGroup", "GroupName", "dev", "UserName", name)
	}
	// Adding a member twice succeeds.
	w.must("AddUserToGroup", "GroupName", "dev", "UserName", "ann")
	members := func(form ...string) (names []string) {
		for marker := ""; ; {
			ask := append([]string{"GroupName", "dev"}, form...)
			if marker != "" {
				ask = append(ask, "Marker", marker)
			}
			got := w.must("GetGroup", ask...)
			names = append(names, got.all("Users.member.UserName")...)
			if marker = got.one("Marker"); marker == "" {
				return names
			}
		}
	}
	for _, form := range [][]string{nil, {"MaxItems", "1"}} {
		if got := members(form...); !slices.Equal(got, []string{"ann", "Bob", "cat"}) {
			t.Errorf("%v: the members are %v, want ann, Bob and cat", form, got)
		}
	}
	w.must("UpdateGroup", "GroupName", "dev", "NewGroupName", "ops", "NewPath", "/b/")
	if in := w.must(
		"ListGroupsForUser",
		"UserName",
		"ann",
	); in.one("Groups.member.Arn") != "arn:aws:iam::"+iamtest.Operator+":group/b/ops" ||
		in.one("Groups.member.GroupId") != made.one("Group.GroupId") {
		t.Errorf("ann's groups are %+v, want the renamed group /b/ops", in.fields)
	}
	w.as(root, "DeleteGroup", "GroupName", "ops").refused("DeleteConflict", "a group with members")
	for _, name := range []string{"cat", "Bob", "ann"} {
		w.must("RemoveUserFromGroup", "GroupName", "ops", "UserName", name)
	}
	w.as(root, "RemoveUserFromGroup", "GroupName", "ops", "UserName", "ann").refused("NoSuchEntity", "removed twice")
	w.as(root, "AddUserToGroup", "GroupName", "ops", "UserName", "nobody").refused("NoSuchEntity", "adding a missing user")
	w.must("DeleteGroup", "GroupName", "ops")
	w.as(root, "AddUserToGroup", "GroupName", "ops", "UserName", "ann").refused("NoSuchEntity", "added to a deleted group")
}

func TestAUserIsInTenGroupsAtMost(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	for i := range 11 {
		w.make("Group", fmt.Sprint("g", i))
	}
	for i := range 10 {
		w.must("AddUserToGroup", "GroupName", fmt.Sprint("g", i), "UserName", "ann")
	}
	w.as(root, "AddUserToGroup", "GroupName", "g10", "UserName", "ann").refused("LimitExceeded", "the eleventh")
	w.must("AddUserToGroup", "GroupName", "g3", "UserName", "ann") // already a member
}

// DeleteGroup races with AddUserToGroup. In either order, no user remains in a deleted group or is
// dropped from an existing one.
func TestDeleteGroupRacesWithAddUser(t *testing.T) {
	for _, c := range []struct {
		name, before     string // the collection whose write triggers the other request
		deletes          bool   // whether the interleaved request is the deletion
		outer, in, inner string
	}{
		{"deleted before the user's document has it", "iam-user-" + iamtest.Operator, true, "NoSuchEntity", "", ""},
		{"deleted before the group's document is written", "iam-group-" + iamtest.Operator, true, "", "dev", "DeleteConflict"},
		{"added before the group is deleted", "iam-group-" + iamtest.Operator, false, "DeleteConflict", "dev", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.make("User", "ann")
			w.make("Group", "dev")
			add := func() *reply { return w.as(root, "AddUserToGroup", "GroupName", "dev", "UserName", "ann") }
			remove := func() *reply { return w.as(root, "DeleteGroup", "GroupName", "dev") }
			outer, inner := add, remove
			if !c.deletes {
				outer, inner = remove, add
			}
			done := false
			w.docs.Before = func(d cluster.Document) error {
				if d.Collection == c.before && !done {
					done = true
					inner().refused(c.inner, "the one that comes in between")
				}
				return nil
			}
			outer().refused(c.outer, "the one that was first")
			if !done {
				t.Fatal("test setup: the concurrent change did not run")
			}
			if in := w.must("ListGroupsForUser", "UserName", "ann").one("Groups.member.GroupName"); in != c.in {
				t.Errorf("ann is in %q, want %q", in, c.in)
			}
			if u, _ := w.store.Users.Get(iamtest.Operator, "ann"); c.in == "" && len(u.Groups) != 0 {
				t.Errorf("ann's document references the groups %v, want none", u.Groups)
			}
		})
	}
}

func TestRecreatedGroupInheritsNothing(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("Group", "dev")
	w.must("AddUserToGroup", "GroupName", "dev", "UserName", "ann")
	// Simulate a process that removed ann from the group and deleted the group, but crashed before
	// it updated ann's document.
	g, err := w.store.Groups.Get(iamtest.Operator, "dev")
	if err != nil {
		t.Fatal(err)
	}
	d, _ := w.docs.Now().Document("iam-group-"+iamtest.Operator, g.ID)
	if err := w.docs.DeleteDocument(t.Context(), d.Collection, d.Key, d.Revision); err != nil {
		t.Fatal(err)
	}
	w.make("Group", "dev")
	w.must("PutGroupPolicy", "GroupName", "dev", "PolicyName", "p", "PolicyDocument", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:*","Resource":"*"}}`)
	w.as(w.user("ann"), "ListUsers").refused("AccessDenied", "a right of the new group")
	w.must("DeleteUser", "UserName", "ann")
}
