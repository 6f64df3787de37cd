package policy

import (
	"slices"
	"testing"
)

func TestMatchesAreTheStatementsThatApply(t *testing.T) {
	mine, err := Parse(Managed, `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"s3:*","Resource":"*"},
		{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::other/*"},
		{"Effect":"Deny","Action":"s3:GetObject","Resource":"*","Condition":{"StringEquals":{"aws:UserAgent":"x"}}},
		{"Effect":"Deny","Action":"s3:Get*","Resource":"arn:aws:s3:::b/secret/${aws:username}"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	r := &Request{Principal: &Principal{Type: User, Account: "1", UserName: "ann", Identity: []*Policy{mine}, Boundary: mine}, Action: "s3:GetObject",
		Resource: "arn:aws:s3:::b/secret/ann", Owner: "1"}
	want := []Match{{IdentityBased, mine, 0, false}, {IdentityBased, mine, 3, true}, {BoundaryPolicy, mine, 0, false}, {BoundaryPolicy, mine, 3, true}}
	if got := Matches(r); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if keys := mine.ContextKeys(); !slices.Equal(keys, []string{"aws:UserAgent", "aws:username"}) {
		t.Errorf("the context keys are %v, want aws:UserAgent and aws:username", keys)
	}
	if keys := MissingKeys(r); !slices.Equal(keys, []string{"aws:UserAgent"}) {
		// aws:username is not reported as missing, because the caller is a user.
		t.Errorf("the missing keys are %v, want aws:UserAgent", keys)
	}
	r.Action = "s3:PutObject"
	if keys := MissingKeys(r); len(keys) > 0 {
		t.Errorf("the missing keys for PutObject are %v, want none", keys)
	}
}

func TestFindAction(t *testing.T) {
	for _, x := range []struct{ name, spelled, problem string }{
		{"S3:getobject", "s3:GetObject", ""},
		{"ec2:RunInstances", "ec2:RunInstances", ""},
		{"s3:Nothing", "s3:Nothing", `unknown action "s3:Nothing"`},
		{"s3:Get*", "s3:Get*", `"s3:Get*" matches more than one action`},
		{"*", "*", `"*" matches more than one action`},
	} {
		if spelled, problem := FindAction(x.name); spelled != x.spelled || problem != x.problem {
			t.Errorf("%s: %q, %q", x.name, spelled, problem)
		}
	}
}
