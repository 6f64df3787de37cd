package declare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
)

// onBuckets returns a policy about all objects of some buckets.
func onBuckets(effect string, buckets ...string) string {
	resources := `"arn:aws:s3:::` + strings.Join(buckets, `/*","arn:aws:s3:::`) + `/*"`
	return `{"Version":"2012-10-17","Statement":[{"Effect":"` + effect + `","Action":"s3:*","Resource":[` + resources + `]}]}`
}

func TestFailedRunRevokesButDoesNotGrant(t *testing.T) {
	shared := fmt.Sprintf("policies: {a: {document: %s}, b: {document: %s}, no-a: {document: %s}}\n",
		onBuckets("Allow", "a"), onBuckets("Allow", "b"), onBuckets("Deny", "a")) +
		"groups: {a: {policies: [a]}, b: {policies: [b]}, no-a: {policies: [no-a]}}\n"
	inline := func(buckets ...string) string { return "inline: {i: " + onBuckets("Allow", buckets...) + "}" }
	for name, c := range map[string]struct{ stored, declared, readable string }{
		"attach and detach":   {"policies: [a]", "policies: [b, missing]", ""},
		"later failure":       {"policies: [a]", "policies: [a, b], groups: [missing]", "a"},
		"boundary fails":      {"policies: [a]", "policies: [b], boundary: missing", ""},
		"boundary is removed": {"policies: [a, b], boundary: a", "boundary: none, groups: [missing]", "a"},
		"boundary is added":   {"policies: [a, b]", "boundary: a, groups: [missing]", "a"},
		"denial is attached":  {"policies: [a, b]", "policies: [a, b, no-a, missing]", "b"},
		"denial is detached":  {"policies: [a, no-a]", "policies: [a, missing]", ""},
		"groups":              {"groups: [a]", "groups: [b, missing]", ""},
		"denying group":       {"groups: [a, no-a]", "groups: [a, missing]", ""},
		"inline is changed":   {inline("a", "b"), inline("b", "c") + ", groups: [missing]", "b"},
		"inline is removed":   {inline("a"), "inline: {}, groups: [missing]", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.apply(shared+"users: {ann: {keys: {KEY1: 'env:BUILD_SECRET'}, "+c.stored+"}}", Options{})
			file := "users: {ann: {" + c.declared + "}, bob: {policies: [b], keys: {KEY2: 'env:BUILD_SECRET'}}}"
			dry := lines(w.try(file, Options{DryRun: true}))
			got := lines(w.try(file, Options{}))
			if dry != got || !strings.Contains(got, "missing") {
				t.Errorf("the dry run reported\n%sand the run, which must name the cause,\n%s", dry, got)
			}
			w.checkKeys(got, map[string]bool{
				"KEY1 s3:GetObject a/k": c.readable == "a",
				"KEY1 s3:GetObject b/k": c.readable == "b",
				"KEY1 s3:GetObject c/k": false,
				"KEY2 s3:GetObject b/k": true, // bob does not depend on the failure.
			})
			if again := w.try(file, Options{}); again.Failed != len(again.Changes) {
				t.Errorf("the second run changed\n%s", lines(again))
			}
		})
	}
}

func TestPolicyWhoseUpdateFailsIsNotAttached(t *testing.T) {
	w := newWorld(t)
	w.apply(validPolicy+"\n"+keyFile(""), Options{})
	r := w.try(failingPolicy+"\nusers: {ann: {policies: [limits]}}", Options{})
	w.checkKeys(lines(r), map[string]bool{"KEY1 s3:GetObject a/k": false})
}

func TestFailedRunDeactivatesAndRestrictsKeys(t *testing.T) {
	w := newWorld(t)
	file := func(user string, buckets ...string) string {
		return "users: {ann: {" + user + ", keys: {KEY1: {secret: 'env:BUILD_SECRET', service-account: {policy: " + onBuckets("Allow", buckets...) + "}}}}}"
	}
	w.apply(file("policies: [AdministratorAccess]", "a", "b"), Options{})
	r := w.try(file("boundary: missing", "b", "c"), Options{})
	w.checkKeys(lines(r), map[string]bool{"KEY1 s3:GetObject a/k": false, "KEY1 s3:GetObject b/k": true, "KEY1 s3:GetObject c/k": false})

	r = w.try(keyFile("inactive: true, service-account: {name: "+strings.Repeat("x", 300)+"}"), Options{})
	w.wantKey(lines(r), false)
}

func TestIncompleteRoleTrustsNoNewPrincipal(t *testing.T) {
	file := func(fields string, users ...string) string {
		principals := "'arn:aws:iam::{account}:user/" + strings.Join(users, "', 'arn:aws:iam::{account}:user/") + "'"
		return "users: {ann: {}, bob: {}, eve: {}}\nroles: {ci: {" + fields +
			"trust: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 'sts:AssumeRole', Principal: {AWS: [" + principals + "]}}}}}"
	}
	w := newWorld(t)
	w.apply(file("", "ann", "bob"), Options{})
	r := w.try(file("boundary: missing, ", "bob", "eve"), Options{})
	role, err := w.People.Roles.Get(iamtest.Operator, "ci")
	w.must(err)
	if strings.Contains(role.Trust, "user/ann") || !strings.Contains(role.Trust, "user/bob") || strings.Contains(role.Trust, "user/eve") {
		t.Errorf("the role must trust only bob, but has %s after\n%s", role.Trust, lines(r))
	}
}

func TestBucketStaysBlockedIfItsPolicyFails(t *testing.T) {
	file := func(block, principal string) string {
		return "public-access-block: " + block + "\nbuckets: {site: {public-access-block: " + block + ", policy: {Version: 2012-10-17, " +
			"Statement: {Effect: Allow, Principal: " + principal + ", Action: 's3:GetObject', Resource: 'arn:aws:s3:::site/*'}}}}"
	}
	w := newWorld(t)
	w.apply(file("none", "'*'"), Options{})
	w.apply(file("all", "'*'"), Options{})
	r := w.try(file("none", "{AWS: 'arn:aws:iam::{account}:user/missing'}"), Options{})
	if block, _ := w.shelf.all[0].Config.PublicAccessBlock(); block != bucket.AllBlocked || w.People.Operator().PublicAccess == nil {
		t.Errorf("the previous public policy is no longer blocked:\n%s", lines(r))
	}
}

func TestIsWithin(t *testing.T) {
	conditional := strings.Replace(onBuckets("Allow", "a"), `"Effect"`, `"Condition":{"Bool":{"aws:SecureTransport":"true"}},"Effect"`, 1)
	for _, c := range []struct{ narrow, wide string }{
		{"", onBuckets("Allow", "a")},
		{onBuckets("Deny", "a"), ""},
		{onBuckets("Allow", "a"), onBuckets("Allow", "a", "b")},
		{onBuckets("Deny", "a", "b"), onBuckets("Deny", "a")},
		{onBuckets("Allow", "a/x"), onBuckets("Allow", "a")},
		{conditional, onBuckets("Allow", "a")},
	} {
		if !isWithin(c.narrow, c.wide) || isWithin(c.wide, c.narrow) {
			t.Errorf("want only %s to be within %s", c.narrow, c.wide)
		}
		if common, ok := intersection(c.narrow, c.wide); !ok || !isWithin(common, c.narrow) || !isWithin(c.narrow, common) {
			t.Errorf("the intersection of %s and %s is %s", c.narrow, c.wide, common)
		}
	}
	negated := strings.Replace(onBuckets("Allow", "a"), "Resource", "NotResource", 1)
	if isWithin(negated, onBuckets("Allow", "a")) || isWithin(unknownPolicy, "") || isWithin("", unknownPolicy) {
		t.Error("a policy that cannot be compared counts as narrower")
	}
}
