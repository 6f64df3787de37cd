package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
)

const (
	policyPrefix = "arn:aws:iam::" + iamtest.Operator + ":policy/"
	readOnly     = "arn:aws:iam::aws:policy/ReadOnlyAccess"
)

func TestManagedPoliciesHaveVersions(t *testing.T) {
	w := newWorld(t)
	made := w.must("CreatePolicy", "PolicyName", "Reader", "Path", "/team/", "Description", "reads", "PolicyDocument", readAll, "Tags.member.1.Key", "a", "Tags.member.1.Value", "b")
	const arn = policyPrefix + "team/Reader"
	if made.one("Policy.Arn") != arn || made.one("Policy.DefaultVersionId") != "v1" || made.one("Policy.AttachmentCount") != "0" || made.one("Policy.PermissionsBoundaryUsageCount") != "0" ||
		made.one("Policy.IsAttachable") != "true" || made.one("Policy.Tags.member.Key") != "a" {
		t.Errorf("CreatePolicy returned unexpected fields: %+v", made.fields)
	}
	w.as(root, "CreatePolicy", "PolicyName", "rEADER", "PolicyDocument", readAll).refused("EntityAlreadyExists", "the same name in another case")
	w.as(root, "CreatePolicy", "PolicyName", "bad", "PolicyDocument", trustEC2).refused("MalformedPolicyDocument", "a policy with a principal")

	for i := 2; i <= 5; i++ {
		v := w.must("CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", readAll, "SetAsDefault", fmt.Sprint(i == 3))
		if v.one("PolicyVersion.VersionId") != fmt.Sprintf("v%d", i) || v.one("PolicyVersion.IsDefaultVersion") != fmt.Sprint(i == 3) || v.has("PolicyVersion.Document") {
			t.Errorf("creating version %d returned unexpected fields: %+v", i, v.fields)
		}
	}
	w.as(root, "CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", readAll).refused("LimitExceeded", "a sixth version")
	w.as(root, "DeletePolicyVersion", "PolicyArn", arn, "VersionId", "v3").refused("DeleteConflict", "the version in force")
	w.as(root, "DeletePolicyVersion", "PolicyArn", arn, "VersionId", "v9").refused("NoSuchEntity", "a missing version")
	w.must("DeletePolicyVersion", "PolicyArn", arn, "VersionId", "v5")
	changed := strings.Replace(readAll, "Get", "Put", 1)
	if v := w.must("CreatePolicyVersion", "PolicyArn", arn, "PolicyDocument", changed); v.one("PolicyVersion.VersionId") != "v6" {
		t.Errorf("the new version is %+v, want v6, because version numbers are never reused", v.fields)
	}
	if v := w.must("ListPolicyVersions", "PolicyArn", arn); !slices.Equal(v.all("Versions.member.VersionId"), []string{"v6", "v4", "v3", "v2", "v1"}) {
		t.Errorf("the versions are %+v, want v6, v4, v3, v2 and v1", v.fields)
	}
	v := w.must("GetPolicyVersion", "PolicyArn", arn, "VersionId", "v6")
	if text, _ := url.PathUnescape(v.one("PolicyVersion.Document")); text != changed || v.one("PolicyVersion.IsDefaultVersion") != "false" {
		t.Errorf("v6: %+v", v.fields)
	}
	w.must("SetDefaultPolicyVersion", "PolicyArn", arn, "VersionId", "v6")
	if p := w.must("GetPolicy", "PolicyArn", arn); p.one("Policy.DefaultVersionId") != "v6" || p.one("Policy.Description") != "reads" {
		t.Errorf("the policy is %+v, want the default version v6 and its description", p.fields)
	}
	w.as(root, "DeletePolicy", "PolicyArn", arn).refused("DeleteConflict", "a policy with versions")
	for _, id := range []string{"v1", "v2", "v3", "v4"} {
		w.must("DeletePolicyVersion", "PolicyArn", arn, "VersionId", id)
	}
	w.must("DeletePolicy", "PolicyArn", arn)
	w.as(root, "GetPolicy", "PolicyArn", arn).refused("NoSuchEntity", "a deleted policy")
	if a := w.as(root, "DeletePolicy", "PolicyArn", arn); a.code != "NoSuchEntity" || a.text != "Policy "+arn+" was not found." {
		t.Errorf("deleting a deleted policy returned %s %s, want NoSuchEntity", a.code, a.text)
	}
}

func TestAWSManagedPolicies(t *testing.T) {
	w := newWorld(t)
	if p := w.must("GetPolicy", "PolicyArn", readOnly); p.one("Policy.Arn") != readOnly || p.one("Policy.PolicyId") == "" {
		t.Errorf("policy: %+v", p.fields)
	}
	w.must("GetPolicyVersion", "PolicyArn", readOnly, "VersionId", "v1")
	for _, action := range []string{"DeletePolicy", "CreatePolicyVersion", "SetDefaultPolicyVersion", "DeletePolicyVersion", "TagPolicy"} {
		w.as(root, action, "PolicyArn", readOnly, "PolicyDocument", readAll, "VersionId", "v1", "Tags.member.1.Key", "a", "Tags.member.1.Value", "b").refused("AccessDenied", action)
	}
	w.must("CreatePolicy", "PolicyName", "ReadOnlyAccess", "PolicyDocument", readAll)
	names := func(form ...string) (list []string) {
		for range 20 {
			a := w.must("ListPolicies", form...)
			list = append(list, a.all("Policies.member.Arn")...)
			if a.one("IsTruncated") == "false" {
				break
			}
			if i := slices.Index(form, "Marker"); i >= 0 {
				form = slices.Delete(slices.Clone(form), i, i+2)
			}
			form = append(form, "Marker", a.one("Marker"))
		}
		return list
	}
	all := names()
	if !slices.Contains(all, readOnly) || !slices.Contains(all, policyPrefix+"ReadOnlyAccess") || len(all) < 5 {
		t.Errorf("the policies are %v, want the AWS managed ones and the account's own", all)
	}
	if one := names("MaxItems", "1"); !slices.Equal(one, all) {
		t.Errorf("pages of one policy contain %v, want %v", one, all)
	}
	if own := names("Scope", "Local"); !slices.Equal(own, []string{policyPrefix + "ReadOnlyAccess"}) {
		t.Errorf("Scope=Local lists %v, want only the account's policy", own)
	}
	if aws := names("Scope", "AWS"); len(aws) != len(all)-1 {
		t.Errorf("Scope=AWS lists %v, want all but the account's policy", aws)
	}
	if used := names("OnlyAttached", "true"); used != nil {
		t.Errorf("OnlyAttached lists %v, want none", used)
	}
	w.make("User", "ann")
	w.must("PutUserPermissionsBoundary", "UserName", "ann", "PermissionsBoundary", readOnly)
	if used := names("PolicyUsageFilter", "PermissionsPolicy"); used != nil {
		t.Errorf("the filter PermissionsPolicy lists %v, want none", used)
	}
	if used := names("PolicyUsageFilter", "PermissionsBoundary"); !slices.Equal(used, []string{readOnly}) {
		t.Errorf("the filter PermissionsBoundary lists %v, want only the boundary", used)
	}
}

func TestManagedPoliciesAreAttached(t *testing.T) {
	for _, kind := range []string{"User", "Group", "Role"} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			holder := []string{kind + "Name", "it"}
			with := func(more ...string) []string { return slices.Concat(holder, more) }
			const own = policyPrefix + "own"
			w.must("CreatePolicy", "PolicyName", "own", "PolicyDocument", readAll)
			w.as(root, "Attach"+kind+"Policy", with("PolicyArn", own)...).refused("NoSuchEntity", "to nobody")
			w.as(root, "ListAttached"+kind+"Policies", holder...).refused("NoSuchEntity", "of nobody")
			w.make(kind, "it")
			w.as(root, "Detach"+kind+"Policy", with("PolicyArn", own)...).refused("NoSuchEntity", "a policy that is not attached")
			if a := w.as(root, "Attach"+kind+"Policy", with("PolicyArn", "a-name-that-is-no-arn")...); a.code != "ValidationError" || a.text != "Invalid ARN:  Could not be parsed!" {
				t.Errorf("attaching an invalid ARN returned %s %s, want ValidationError", a.code, a.text)
			}
			if a := w.as(root, "Attach"+kind+"Policy", with("PolicyArn", own+"1")...); a.code != "NoSuchEntity" || a.text != "Policy "+own+"1 does not exist or is not attachable." {
				t.Errorf("attaching a missing policy returned %s %s, want NoSuchEntity", a.code, a.text)
			}
			for _, arn := range []string{readOnly, own, own} {
				w.must("Attach"+kind+"Policy", with("PolicyArn", arn)...)
			}
			if list := w.must("ListAttached"+kind+"Policies", holder...); !slices.Equal(list.all("AttachedPolicies.member.PolicyArn"), []string{own, readOnly}) ||
				!slices.Equal(list.all("AttachedPolicies.member.PolicyName"), []string{"own", "ReadOnlyAccess"}) {
				t.Errorf("the attached policies are %+v, want own and ReadOnlyAccess", list.fields)
			}
			if p := w.must("GetPolicy", "PolicyArn", own); p.one("Policy.AttachmentCount") != "1" {
				t.Errorf("policy: %+v", p.fields)
			}
			path := "Policy" + kind + "s.member." + kind + "Name"
			if who := w.must("ListEntitiesForPolicy", "PolicyArn", own); !slices.Equal(who.all(path), []string{"it"}) {
				t.Errorf("ListEntitiesForPolicy returned %+v, want only the test's identity", who.fields)
			}
			if who := w.must("ListEntitiesForPolicy", "PolicyArn", own, "PolicyUsageFilter", "PermissionsBoundary"); who.has(path) {
				t.Errorf("the identities with the policy as their boundary are %+v, want none", who.fields)
			}
			w.as(root, "DeletePolicy", "PolicyArn", own).refused("DeleteConflict", "a policy that is attached")
			w.must("Detach"+kind+"Policy", with("PolicyArn", own)...)
			w.must("DeletePolicy", "PolicyArn", own)
			if list := w.must("ListAttached"+kind+"Policies", holder...); !slices.Equal(list.all("AttachedPolicies.member.PolicyArn"), []string{readOnly}) {
				t.Errorf("attached: %+v", list.fields)
			}
		})
	}
}

func TestBoundaries(t *testing.T) {
	for _, kind := range []string{"User", "Role"} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			const arn = policyPrefix + "limit"
			holder := []string{kind + "Name", "it"}
			w.make(kind, "it")
			put := append(slices.Clone(holder), "PermissionsBoundary", arn)
			w.as(root, "Put"+kind+"PermissionsBoundary", put...).refused("NoSuchEntity", "a missing policy")
			w.must("CreatePolicy", "PolicyName", "limit", "PolicyDocument", readAll)
			w.must("Put"+kind+"PermissionsBoundary", put...)
			if it := w.must("Get"+kind, holder...); it.one(kind+".PermissionsBoundary.PermissionsBoundaryArn") != arn || it.one(kind+".PermissionsBoundary.PermissionsBoundaryType") != "Policy" {
				t.Errorf("the identity is %+v, want it to have the boundary", it.fields)
			}
			if p := w.must("GetPolicy", "PolicyArn", arn); p.one("Policy.PermissionsBoundaryUsageCount") != "1" || p.one("Policy.AttachmentCount") != "0" {
				t.Errorf("policy: %+v", p.fields)
			}
			w.as(root, "DeletePolicy", "PolicyArn", arn).refused("DeleteConflict", "a policy that is a boundary")
			w.must("Delete"+kind+"PermissionsBoundary", holder...)
			if it := w.must("Get"+kind, holder...); it.has(kind + ".PermissionsBoundary") {
				t.Errorf("the identity is %+v, want no boundary", it.fields)
			}
			w.must("DeletePolicy", "PolicyArn", arn)
		})
	}
}

// A new default version takes effect immediately for every entity that has the policy.
func TestNewDefaultVersionTakesEffectImmediately(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	allow := func(action string) string { return strings.Replace(readAll, "s3:GetObject", action, 1) }
	w.must("CreatePolicy", "PolicyName", "p", "PolicyDocument", allow("iam:ListUsers"))
	w.must("AttachUserPolicy", "UserName", "ann", "PolicyArn", policyPrefix+"p")
	ann := w.user("ann")
	w.as(ann, "ListUsers").refused("", "the policy allows it")
	w.must("CreatePolicyVersion", "PolicyArn", policyPrefix+"p", "PolicyDocument", allow("iam:ListRoles"))
	w.as(ann, "ListUsers").refused("", "the new version is not in force")
	w.must("SetDefaultPolicyVersion", "PolicyArn", policyPrefix+"p", "VersionId", "v2")
	w.as(ann, "ListUsers").refused("AccessDenied", "the new version does not allow it")
	w.as(ann, "ListRoles").refused("", "the new version allows it")
	w.must("DetachUserPolicy", "UserName", "ann", "PolicyArn", policyPrefix+"p")
	w.as(ann, "ListRoles").refused("AccessDenied", "nothing allows it")
}

// A caller that may attach only certain policies cannot attach any others.
func TestAttachingIsAllowedByPolicy(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument",
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:AttachUserPolicy","Resource":"*","Condition":{"ArnEquals":{"iam:PolicyARN":"`+readOnly+`"}}}]}`)
	ann := w.user("ann")
	w.as(ann, "AttachUserPolicy", "UserName", "ann", "PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess").refused("AccessDenied", "everything, for oneself")
	w.as(ann, "AttachUserPolicy", "UserName", "ann", "PolicyArn", policyPrefix+"none").refused("AccessDenied", "a missing policy")
	w.as(ann, "AttachUserPolicy", "UserName", "ann", "PolicyArn", readOnly).refused("", "the one that is allowed")
}
