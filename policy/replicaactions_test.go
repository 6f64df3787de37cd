package policy

import "testing"

func TestReplicationActionsNeedAnExplicitAllow(t *testing.T) {
	const account = "111122223333"
	parse := func(statements string) *Policy {
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":[`+statements+`]}`)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	statement := func(effect, element string) string {
		return `{"Effect":"` + effect + `",` + element + `,"Resource":"*"}`
	}
	request := func(p Principal, action string) *Request {
		p.Account = account
		return &Request{Principal: &p, Action: action, Resource: "arn:aws:s3:::b/k", Owner: account}
	}
	named := statement("Allow", `"Action":"s3:Replicate*"`)
	for _, action := range []string{"s3:ReplicateObject", "s3:ReplicateDelete"} {
		if Evaluate(request(Principal{Type: Root}, action)).Outcome != Allowed {
			t.Errorf("the root user is not allowed %s", action)
		}
		for element, want := range map[string]bool{
			`"Action":"*"`: false, `"Action":"s3:*"`: false, `"Action":["s3:*Object","s3:*Delete"]`: false, `"Action":"s3:Replica*"`: false,
			`"NotAction":"s3:PutObjectRetention"`: false, `"NotAction":"s3:ReplicateTags"`: false, `"Action":["s3:*","s3:ReplicateTags"]`: false,
			`"Action":"` + action + `"`: true, `"Action":"s3:Replicate*"`: true, `"Action":["s3:*","S3:replicate*"]`: true,
		} {
			allow := []*Policy{parse(statement("Allow", element))}
			r := request(Principal{Type: User, Identity: allow}, action)
			// The policy simulator reports the result of Matches.
			if got := Evaluate(r).Outcome == Allowed; got != want || len(Matches(r)) > 0 != want {
				t.Errorf("%s allows %s: %t with the matches %v, want %t", element, action, got, Matches(r), want)
			}
			if got := Evaluate(request(Principal{Type: Root, Session: allow}, action)).Outcome == Allowed; got != want {
				t.Errorf("the session policy %s allows %s: %t, want %t", element, action, got, want)
			}
			deny := []*Policy{parse(named + "," + statement("Deny", element))}
			if got := Evaluate(request(Principal{Type: User, Identity: deny}, action)).Outcome; got != ExplicitDeny {
				t.Errorf("a Deny with %s has the outcome %v for %s", element, got, action)
			}
		}
	}
}

func TestBucketPolicyWildcardsStayValidButGrantNoReplication(t *testing.T) {
	p, err := ParseBucket("b", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"s3:Repl*",
		"Resource":"arn:aws:s3:::b/*","Condition":{"Null":{"s3:x-amz-server-side-encryption":"true"}}}}`)
	if err != nil {
		t.Fatal(err)
	}
	const account = "111122223333"
	for action, want := range map[string]Outcome{"s3:ReplicateObject": ImplicitDeny, "s3:ReplicateTags": Allowed} {
		r := Request{Principal: &Principal{Type: User, Account: account}, Action: action, Resource: "arn:aws:s3:::b/k", Owner: account, Policy: p}
		if got := Evaluate(&r).Outcome; got != want {
			t.Errorf("%s: got %v, want %v", action, got, want)
		}
	}
}
