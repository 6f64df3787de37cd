package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
)

const arnPrefix = "arn:aws:iam::" + iamtest.Operator + ":"

// The response contains the decision and the positions of the matched statements, both overall and
// for each resource.
func TestSimulatePrincipalPolicy(t *testing.T) {
	putBucket := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket"}]}`
	for _, kind := range []string{"User", "Group", "Role"} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			w.make(kind, "it")
			w.must("CreatePolicy", "PolicyName", "puts", "PolicyDocument", putBucket)
			w.must("Attach"+kind+"Policy", kind+"Name", "it", "PolicyArn", policyPrefix+"puts")
			r := w.must("SimulatePrincipalPolicy", "PolicySourceArn", arnPrefix+strings.ToLower(kind)+"/it",
				"ActionNames.member.1", "s3:PutObject", "ActionNames.member.2", "s3:GetObjectVersion", "ResourceArns.member.1", "arn:aws:s3:::bucket")
			const result, nested = "EvaluationResults.member.", "EvaluationResults.member.ResourceSpecificResults.member."
			for path, want := range map[string][]string{
				result + "EvalActionName":                                {"s3:PutObject", "s3:GetObjectVersion"},
				result + "EvalResourceName":                              {"arn:aws:s3:::bucket", "arn:aws:s3:::bucket"},
				result + "EvalDecision":                                  {"allowed", "implicitDeny"},
				result + "MatchedStatements.member.SourcePolicyId":       {"puts"},
				result + "MatchedStatements.member.SourcePolicyType":     {"IAM Policy"},
				result + "MatchedStatements.member.StartPosition.Column": {"38"},
				result + "MatchedStatements.member.EndPosition.Line":     {"1"},
				result + "MissingContextValues":                          {"", ""},
				result + "EvalDecisionDetails":                           {"", ""},
				nested + "EvalResourceDecision":                          {"allowed", "implicitDeny"},
				nested + "MatchedStatements.member.SourcePolicyId":       {"puts"},
			} {
				if got := r.all(path); !slices.Equal(got, want) {
					t.Errorf("%s: %q, want %q", path, got, want)
				}
			}
			w.must("Put"+kind+"Policy", kind+"Name", "it", "PolicyName", "never", "PolicyDocument", strings.Replace(putBucket, "Allow", "Deny", 1))
			r = w.must("SimulatePrincipalPolicy", "PolicySourceArn", arnPrefix+strings.ToLower(kind)+"/it", "ActionNames.member.1", "s3:putobject",
				"ResourceArns.member.1", "arn:aws:s3:::bucket")
			if got := r.all(result + "MatchedStatements.member.SourcePolicyId"); r.one(result+"EvalDecision") != "explicitDeny" || !slices.Equal(got, []string{strings.ToLower(kind) + "_it_never"}) {
				t.Errorf("the matched policies are %v, want an explicit deny by the inline policy: %+v", got, r.fields)
			}
			w.as(root, "SimulatePrincipalPolicy", "PolicySourceArn", arnPrefix+strings.ToLower(kind)+"/other", "ActionNames.member.1", "s3:PutObject").refused("NoSuchEntity", "nobody")
		})
	}
}

// simulate calls SimulateCustomPolicy for one action and returns the decision.
func (w *world) simulate(action string, form ...string) string {
	w.t.Helper()
	r := w.must("SimulateCustomPolicy", append([]string{"ActionNames.member.1", action}, form...)...)
	return r.one("EvaluationResults.member.EvalDecision")
}

func TestSimulateCustomPolicy(t *testing.T) {
	w := newWorld(t)
	w.make("User", "ann")
	w.make("Role", "r")
	const input, boundary, resource = "PolicyInputList.member.1", "PermissionsBoundaryPolicyInputList.member.1", "ResourceArns.member.1"
	const object = "arn:aws:s3:::b/k"
	home := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b/${aws:username}","Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}]}`
	all := strings.Replace(readAll, "s3:GetObject", "*", 1)
	bucketPolicy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + arnPrefix + `user/ann"},"Action":"s3:GetObject","Resource":"` + object + `"}]}`
	for _, x := range []struct {
		name, action string
		form         []string
		want         string
	}{
		{"allowed", "s3:GetObject", []string{input, readAll, resource, object}, "allowed"},
		{"allowed on everything", "s3:GetObject", []string{input, readAll}, "allowed"},
		{"allowed on something only", "s3:GetObject", []string{input, strings.Replace(readAll, `"*"`, `"`+object+`"`, 1)}, "implicitDeny"},
		{"not allowed", "s3:PutObject", []string{input, readAll, resource, object}, "implicitDeny"},
		{"an action of which no store knows", "ec2:RunInstances", []string{input, all}, "implicitDeny"},
		{"limited by a boundary", "s3:PutObject", []string{input, all, boundary, readAll}, "implicitDeny"},
		{"within a boundary", "s3:GetObject", []string{input, all, boundary, readAll}, "allowed"},
		{"a role that may be assumed", "sts:AssumeRole", []string{input, all, resource, arnPrefix + "role/r"}, "allowed"},
		{"a role that may not be assumed", "sts:AssumeRole", []string{input, readAll, resource, arnPrefix + "role/r"}, "implicitDeny"},
		{"a role that does not trust the caller", "sts:AssumeRole", []string{input, all, resource, arnPrefix + "role/r", "ResourcePolicy", trustEC2, "CallerArn", arnPrefix + "user/ann"}, "implicitDeny"},
		{"without the address", "s3:GetObject",
			[]string{input, home, resource, object, "ContextEntries.member.1.ContextKeyName", "aws:username",
				"ContextEntries.member.1.ContextKeyValues.member.1", "k"}, "implicitDeny"},
		{"with name and address", "s3:GetObject", []string{input, home, resource, object, "ContextEntries.member.1.ContextKeyName", "aws:username", "ContextEntries.member.1.ContextKeyValues.member.1", "k",
			"ContextEntries.member.2.ContextKeyName", "AWS:sourceip", "ContextEntries.member.2.ContextKeyValues.member.1", "10.1.2.3", "ContextEntries.member.2.ContextKeyType", "ip"}, "allowed"},
		{"by the bucket's policy", "s3:GetObject", []string{input, trustNothing, resource, object, "ResourcePolicy", bucketPolicy, "CallerArn", arnPrefix + "user/ann"}, "allowed"},
		{"by the bucket's policy, for another one", "s3:GetObject", []string{input, trustNothing, resource, object, "ResourcePolicy", bucketPolicy, "CallerArn", arnPrefix + "user/bea"}, "implicitDeny"},
		{"by the policy of a bucket of another account alone", "s3:GetObject", []string{input, trustNothing, resource, object, "ResourcePolicy", bucketPolicy, "CallerArn", arnPrefix + "user/ann",
			"ResourceOwner", "arn:aws:iam::999999999999:root"}, "implicitDeny"},
		{"by both accounts", "s3:GetObject", []string{input, readAll, resource, object, "ResourcePolicy", bucketPolicy, "CallerArn", arnPrefix + "user/ann",
			"ResourceOwner", "arn:aws:iam::999999999999:root"}, "allowed"},
	} {
		if got := w.simulate(x.action, x.form...); got != x.want {
			t.Errorf("%s: %s, want %s", x.name, got, x.want)
		}
	}

	r := w.must("SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", input, home, "ResourceArns.member.1", object, "ResourceArns.member.2", "arn:aws:s3:::b/ann")
	if got := r.all("EvaluationResults.member.MissingContextValues.member"); !slices.Equal(got, []string{"aws:SourceIp", "aws:username"}) {
		t.Errorf("the missing context values are %v, want aws:SourceIp and aws:username", got)
	}
	if got := r.all("EvaluationResults.member.ResourceSpecificResults.member.EvalResourceName"); !slices.Equal(got, []string{object, "arn:aws:s3:::b/ann"}) {
		t.Errorf("the evaluated resources are %v, want the two requested ones", got)
	}
	first := w.must("SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", "ActionNames.member.2", "s3:PutObject", input, readAll, "MaxItems", "1")
	second := w.must("SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", "ActionNames.member.2", "s3:PutObject", input, readAll, "MaxItems", "1", "Marker", first.one("Marker"))
	if a, b := first.all("EvaluationResults.member.EvalActionName"), second.all("EvaluationResults.member.EvalActionName"); !slices.Equal(a, []string{"s3:GetObject"}) ||
		!slices.Equal(b, []string{"s3:PutObject"}) || second.one("IsTruncated") != "false" {
		t.Errorf("the pages are %v and %v, want s3:GetObject and s3:PutObject", a, b)
	}
	w.as(root, "SimulateCustomPolicy", "ActionNames.member.1", "s3:Nothing", input, readAll).refused("InvalidInput", "an unknown action")
	w.as(root, "SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", input, "{").refused("InvalidInput", "no policy")
	w.as(root, "SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", input, readAll, "ResourcePolicy", bucketPolicy).refused("InvalidInput", "a resource policy without caller")
	w.as(w.user("ann"), "SimulateCustomPolicy", "ActionNames.member.1", "s3:GetObject", input, readAll).refused("AccessDenied", "ann may not simulate")
	w.as(w.user("ann"), "SimulatePrincipalPolicy", "ActionNames.member.1", "s3:GetObject", "PolicySourceArn", arnPrefix+"role/r").refused("AccessDenied", "ann may not simulate")

	if keys := w.must("GetContextKeysForCustomPolicy", input, home, "PolicyInputList.member.2", home); !slices.Equal(keys.all("ContextKeyNames.member"), []string{"aws:SourceIp", "aws:username"}) {
		t.Errorf("the context keys are %+v, want aws:SourceIp and aws:username", keys.fields)
	}
	w.must("PutUserPolicy", "UserName", "ann", "PolicyName", "home", "PolicyDocument", home)
	if keys := w.must("GetContextKeysForPrincipalPolicy", "PolicySourceArn", arnPrefix+"user/ann"); !slices.Equal(keys.all("ContextKeyNames.member"), []string{"aws:SourceIp", "aws:username"}) {
		t.Errorf("keys: %+v", keys.fields)
	}
}

// trustNothing is a policy that allows no S3 action.
const trustNothing = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"ec2:*","Resource":"*"}]}`

func TestSimulatorDeniesAccessToTheAccountsClosedBuckets(t *testing.T) {
	w := newWorld(t)
	w.api.Bucket = func(name string) (bucket.Bucket, bool) {
		b := bucket.Bucket{Owner: iamtest.Canonical}
		if name == "foreign" {
			b.Owner = "another account"
		}
		if name != "open" {
			b.Config = b.Config.With(bucket.ClosedDocument, []byte(bucket.ClosedByRestore))
		}
		return b, true
	}
	const all = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`
	for name, want := range map[string]string{"open": "allowed", "closed": "explicitDeny", "foreign": "allowed"} {
		r := w.must("SimulateCustomPolicy", "PolicyInputList.member.1", all, "ActionNames.member.1", "s3:GetObject",
			"ResourceArns.member.1", "arn:aws:s3:::"+name+"/k")
		if got := r.one("EvaluationResults.member.EvalDecision"); got != want {
			t.Errorf("bucket %s: got %s, want %s", name, got, want)
		}
	}
}
