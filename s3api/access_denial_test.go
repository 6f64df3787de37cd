package s3api

import (
	"context"
	"html"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/policy"
)

// asUser evaluates signed requests as those of a user named ann, once user is set.
type asUser struct {
	people
	user *policy.Principal
}

func (d *asUser) Decide(_ context.Context, r *auth.AccessRequest) error {
	if d.user == nil {
		return nil
	}
	var who policy.Principal
	if id := r.Identity; !id.Anonymous {
		who = *d.user
		who.Type, who.ARN, who.Account, who.CanonicalID = policy.User, "ann", d.AccountID(id.AccountID), id.AccountID
	}
	switch decision := auth.EvaluateBucket(r, &who, d); decision.Outcome {
	case policy.Allowed:
		return nil
	case policy.Undecided:
		return auth.ErrUndecided
	default:
		return auth.Denial(r, &who, decision)
	}
}

func identityPolicy(t *testing.T, statements ...string) []*policy.Policy {
	t.Helper()
	p, err := policy.Parse(policy.Managed, policyDoc(statements...))
	if err != nil {
		t.Fatal(err)
	}
	return []*policy.Policy{p}
}

func TestDenialsExplainThemselvesOnlyWithinTheAccount(t *testing.T) {
	d := new(asUser)
	w := newWorld(t, withPeople(people{}), func(c *Config) { c.Decider = d })
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "secret=yes")
	w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::bucket/*"`))
	const (
		all     = `"Effect":"Allow","Action":"*","Resource":"*"`
		objects = `"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],"Resource":"*"`
		secrets = `"Effect":"Deny","Action":"s3:GetObject","Resource":"*","Condition":{"StringEquals":{"s3:ExistingObjectTag/secret":"yes"}}`
		plain   = "Access Denied"
	)
	with := func(statements ...string) policy.Principal {
		return policy.Principal{Identity: identityPolicy(t, statements...)}
	}
	bounded, session := with(all), with(all)
	bounded.Boundary, session.Session = identityPolicy(t, objects)[0], identityPolicy(t, objects)
	text := func(action, resource, reason string) string {
		return "User: ann is not authorized to perform: " + action + ` on resource: "arn:aws:s3:::` + resource + `" ` + reason
	}
	lacks := func(kind, action, resource string) string {
		return text(action, resource, "because no "+kind+" allows the "+action+" action")
	}
	for _, c := range []struct {
		user           policy.Principal
		method, target string
		headers        []string
		want           string
	}{
		{with(objects), "PUT", "/bucket/l", []string{"X-Amz-Tagging", "a=b"}, lacks("identity-based policy", "s3:PutObjectTagging", "bucket/l") + ". " + minioHint},
		{with(objects), "GET", "/bucket/missing", nil, lacks("identity-based policy", "s3:ListBucket", "bucket")},
		{bounded, "GET", "/bucket", nil, lacks("permissions boundary", "s3:ListBucket", "bucket")},
		{session, "GET", "/bucket", nil, lacks("session policy", "s3:ListBucket", "bucket")},
		{with(all), "DELETE", "/bucket/k", nil, text("s3:DeleteObject", "bucket/k", "with an explicit deny in a resource-based policy")},
		{with(all, secrets), "GET", "/bucket/k", nil, text("s3:GetObject", "bucket/k", "with an explicit deny in an identity-based policy")},
		// Without s3:ListBucket, a denied object and a missing one look the same.
		{with(objects, secrets), "GET", "/bucket/k", nil, plain},
		{with(objects, secrets), "GET", "/bucket/missing", nil, plain},
		{with(objects, secrets), "PUT", "/bucket/l", []string{"X-Amz-Copy-Source", "/bucket/k"}, plain},
		{with(objects, secrets), "PUT", "/bucket/l", []string{"X-Amz-Copy-Source", "/bucket/missing"}, plain},
	} {
		d.user = &c.user
		check := func(who string, a *answer, want string) {
			if got := html.UnescapeString(between(t, a.body, "<Message>", "</Message>")); a.StatusCode != 403 || got != want {
				t.Errorf("%s: %s %s %v: %d %q, want 403 %q", who, c.method, c.target, c.headers, a.StatusCode, got, want)
			}
		}
		check("own account", w.do(c.method, c.target, "", c.headers...), c.want)
		check("other account", w.doAs(otherKey, c.method, c.target, "", c.headers...), plain)
		if c.headers == nil {
			check("anonymous", w.anybody(c.method, c.target, ""), plain)
		}
	}
}
