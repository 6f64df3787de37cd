package api

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

const readAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}`

const trustEC2 = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ec2.amazonaws.com"},"Action":"sts:AssumeRole"}]}`

// The inline policy operations behave the same for users, groups and roles.
func TestInlinePolicies(t *testing.T) {
	for _, kind := range []string{"User", "Group", "Role"} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			holder := []string{kind + "Name", "it"}
			with := func(more ...string) []string { return slices.Concat(holder, more) }
			for _, action := range []string{"Get", "Delete", "Put"} {
				a := w.as(root, action+kind+"Policy", with("PolicyName", "p", "PolicyDocument", readAll)...)
				a.refused("NoSuchEntity", action+" for a missing identity")
				if want := "The " + strings.ToLower(kind) + " with name it cannot be found."; a.text != want {
					t.Errorf("%s: %s", action, a.text)
				}
			}
			w.make(kind, "it")
			w.as(root, "Get"+kind+"Policy", with("PolicyName", "p")...).refused("NoSuchEntity", "a missing policy")
			w.as(root, "Delete"+kind+"Policy", with("PolicyName", "p")...).refused("NoSuchEntity", "a missing policy")

			spaced := " " + readAll
			w.as(root, "Put"+kind+"Policy", with("PolicyName", "p", "PolicyDocument", spaced)...).refused("MalformedPolicyDocument", "a policy that begins with a space")
			w.as(root, "Put"+kind+"Policy", with("PolicyName", "p", "PolicyDocument", `{"Version"`)...).refused("MalformedPolicyDocument", "no JSON")
			for _, name := range []string{"p", "P", "a"} {
				w.must("Put"+kind+"Policy", with("PolicyName", name, "PolicyDocument", readAll)...)
			}
			changed := strings.Replace(readAll, "Get", "Put", 1)
			w.must("Put"+kind+"Policy", with("PolicyName", "p", "PolicyDocument", changed)...)
			got := w.must("Get"+kind+"Policy", with("PolicyName", "p")...)
			if text, err := url.PathUnescape(got.one("PolicyDocument")); err != nil || text != changed || got.one("PolicyName") != "p" || got.one(kind+"Name") != "it" {
				t.Errorf("got %+v", got.fields)
			}
			list := w.must("List"+kind+"Policies", holder...)
			if names := list.all("PolicyNames.member"); !slices.Equal(names, []string{"P", "a", "p"}) || list.one("IsTruncated") != "false" {
				t.Errorf("the policy list is %+v, want P, a and p on one page", list.fields)
			}
			var names []string
			marker := []string{}
			for range 4 {
				list := w.must("List"+kind+"Policies", with(append(marker, "MaxItems", "1")...)...)
				names = append(names, list.all("PolicyNames.member")...)
				if list.one("IsTruncated") == "false" {
					break
				}
				marker = []string{"Marker", list.one("Marker")}
			}
			if !slices.Equal(names, []string{"P", "a", "p"}) {
				t.Errorf("the pages contain %v, want P, a and p", names)
			}
			w.as(root, "Delete"+kind, holder...).refused("DeleteConflict", "deleting an identity that has policies")
			for _, name := range names {
				w.must("Delete"+kind+"Policy", with("PolicyName", name)...)
			}
			if list := w.must("List"+kind+"Policies", holder...); len(list.all("PolicyNames.member")) > 0 {
				t.Errorf("after deleting all policies, the list is %+v, want it empty", list.fields)
			}
		})
	}
}

// make creates a user, group or role.
func (w *world) make(kind, name string) {
	w.t.Helper()
	switch kind {
	case "User":
		w.must("CreateUser", "UserName", name)
	case "Role":
		w.must("CreateRole", "RoleName", name, "AssumeRolePolicyDocument", trustEC2)
	case "Group":
		if _, err := w.store.Groups.Create(w.t.Context(), iamtest.Operator, &iam.Group{Entity: iam.Entity{Name: name}}); err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestInlinePoliciesOfOneUserShareALimit(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	long := func(n int) string {
		return strings.Replace(readAll, `"*"`, `["arn:aws:s3:::`+strings.Repeat("a", n)+`"]`, 1)
	}
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "one", "PolicyDocument", long(1000))
	w.as(root, "PutUserPolicy", "UserName", "ann", "PolicyName", "two", "PolicyDocument", long(1000)).refused("LimitExceeded", "2,000 characters and their frames")
	// A policy with the same name replaces the old policy, so their sizes are not added.
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "one", "PolicyDocument", long(1800))
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "one", "PolicyDocument", readAll)
	// White space does not count toward the limit.
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "two", "PolicyDocument", long(1500)+strings.Repeat(" ", 3000))
}

// The caller may manage only users that have a certain permissions boundary. It must not be able to
// change its own policies or those of any other user without that boundary.
func TestPoliciesCanBePutOnlyWithinTheBoundaryThatAConditionDemands(t *testing.T) {
	w := newWorld(t)
	const boundary = "arn:aws:iam::aws:policy/AmazonS3FullAccess"
	w.make("User", "lead")
	w.make("User", "free")
	w.must("CreateUser", "UserName", "bound", "PermissionsBoundary", boundary)
	w.must("CreateUser", "UserName", "other", "PermissionsBoundary", "arn:aws:iam::aws:policy/AdministratorAccess")
	w.must("PutUserPolicy", "UserName", "lead", "PolicyName", "lead", "PolicyDocument", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",
		"Action":["iam:CreateUser","iam:PutUserPolicy","iam:DeleteUserPolicy"],"Resource":"*","Condition":{"StringEquals":{"iam:PermissionsBoundary":"`+boundary+`"}}}]}`)
	lead := w.user("lead")
	everything := strings.Replace(readAll, "s3:GetObject", "*", 1)
	for who, code := range map[string]string{"lead": "AccessDenied", "free": "AccessDenied", "other": "AccessDenied", "nobody": "AccessDenied", "bound": ""} {
		w.as(lead, "PutUserPolicy", "UserName", who, "PolicyName", "p", "PolicyDocument", everything).refused(code, "a policy for "+who)
	}
	w.as(lead, "DeleteUserPolicy", "UserName", "lead", "PolicyName", "lead").refused("AccessDenied", "deleting the caller's own policy")
	w.as(lead, "CreateUser", "UserName", "new").refused("AccessDenied", "a user without boundary")
	w.as(lead, "CreateUser", "UserName", "new", "PermissionsBoundary", boundary).refused("", "a user with the boundary")
}
