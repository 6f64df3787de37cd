package api

import (
	"net/url"
	"slices"
	"testing"
)

func TestAuthorizationDetailsOfAnAccount(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"bob", "Ann"} {
		w.make("User", name)
	}
	w.make("Group", "dev")
	w.make("Role", "deploy")
	w.must("AddUserToGroup", "GroupName", "dev", "UserName", "ann")
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "own", "PolicyDocument", readAll)
	own := w.must("CreatePolicy", "PolicyName", "reads", "PolicyDocument", readAll).one("Policy.Arn")
	w.must("AttachGroupPolicy", "GroupName", "dev", "PolicyArn", own)
	w.must("AttachRolePolicy", "RoleName", "deploy", "PolicyArn", "arn:aws:iam::aws:policy/ReadOnlyAccess")

	got := w.must("GetAccountAuthorizationDetails")
	for path, want := range map[string][]string{
		"UserDetailList.member.UserName":                                  {"Ann", "bob"},
		"UserDetailList.member.GroupList.member":                          {"dev"},
		"UserDetailList.member.UserPolicyList.member.PolicyName":          {"own"},
		"GroupDetailList.member.AttachedManagedPolicies.member.PolicyArn": {own},
		"RoleDetailList.member.AttachedManagedPolicies.member.PolicyName": {"ReadOnlyAccess"},
		"Policies.member.PolicyName":                                      {"ReadOnlyAccess", "reads"},
		"Policies.member.AttachmentCount":                                 {"1", "1"},
	} {
		if have := got.all(path); !slices.Equal(have, want) {
			t.Errorf("%s: %q, want %q", path, have, want)
		}
	}
	if text, _ := url.PathUnescape(got.one("UserDetailList.member.UserPolicyList.member.PolicyDocument")); text != readAll {
		t.Errorf("ann's inline policy is %s, want the one that was stored", text)
	}
	if text, _ := url.PathUnescape(got.all("Policies.member.PolicyVersionList.member.Document")[1]); text != readAll {
		t.Errorf("the managed policy is %s, want the one that was stored", text)
	}

	if got := w.must("GetAccountAuthorizationDetails", "Filter.member.1", "Group", "Filter.member.2", "LocalManagedPolicy"); got.has("UserDetailList.member") || got.has("RoleDetailList.member") ||
		!got.has("GroupDetailList.member") || !slices.Equal(got.all("Policies.member.PolicyName"), []string{"reads"}) {
		t.Errorf("filtering by groups and policies returned other entries: %+v", got.fields)
	}
	seen, marker := 0, []string(nil)
	for range 10 {
		got := w.must("GetAccountAuthorizationDetails", append([]string{"MaxItems", "1"}, marker...)...)
		seen += len(
			got.all("UserDetailList.member.UserName"),
		) + len(
			got.all("GroupDetailList.member.GroupName"),
		) + len(
			got.all("RoleDetailList.member.RoleName"),
		) + len(
			got.all("Policies.member.PolicyName"),
		)
		if got.one("IsTruncated") != "true" {
			break
		}
		marker = []string{"Marker", got.one("Marker")}
	}
	if seen != 6 {
		t.Errorf("the pages contain %d entries, want 6", seen)
	}
	w.as(w.user("ann"), "GetAccountAuthorizationDetails").refused("AccessDenied", "a user without rights")
}
