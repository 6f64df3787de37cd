package auth_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

func documentOf(statements string) string {
	return `{"Version":"2012-10-17","Statement":[` + statements + `]}`
}

func TestExposureFollowsTheAccessDecision(t *testing.T) {
	const (
		allow   = `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/www/*"}`
		deny    = `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*"}`
		denyTop = `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/www/top/*"}`
		https   = `{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*",
			"Condition":{"Bool":{"aws:SecureTransport":"false"}}}`
		office = `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*",
			"Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.0/24"}}}`
	)
	restrict := bucket.PublicAccessBlock{RestrictPublicBuckets: true}
	ignore := bucket.PublicAccessBlock{IgnorePublicACLs: true}

	for _, c := range []struct {
		name, statements, acl string
		block, account        bucket.PublicAccessBlock
		closed                bool
		want                  auth.Exposure
	}{
		{name: "no grants", want: auth.Private},
		{name: "public folder", statements: allow, want: auth.Public},
		{name: "restricted bucket", statements: allow, block: restrict, want: auth.Private},
		{name: "restricted account", statements: allow, account: restrict, want: auth.Private},
		{name: "closed", statements: allow, acl: "public-read", closed: true, want: auth.Private},
		{name: "denied", statements: allow + "," + deny, want: auth.Private},
		{name: "partly denied", statements: allow + "," + denyTop, want: auth.Public},
		{name: "only over HTTPS", statements: allow + "," + https, want: auth.Public},
		{name: "one network", statements: office, want: auth.Private},
		{name: "public ACL", acl: "public-read", want: auth.Public},
		{name: "ACL for all accounts", acl: "authenticated-read", want: auth.Public},
		{name: "ignored ACL", acl: "public-read", block: ignore, want: auth.Private},
		{name: "ACL ignored by the account", acl: "public-read", account: ignore, want: auth.Private},
		{name: "private ACL", acl: "private", want: auth.ObjectACLs},
	} {
		config := (*bucket.Config)(nil).With(bucket.PublicAccessBlockDocument, c.block.Encode())
		if c.statements != "" {
			config = config.With(bucket.PolicyDocument, bucket.EncodePolicy(documentOf(c.statements), nil))
		}
		if c.closed {
			config = config.With(bucket.ClosedDocument, []byte(bucket.ClosedByRestore))
		}
		if c.acl != "" {
			acl, _ := bucket.CannedACL(c.acl, amyID, amyID)
			config = config.With(bucket.OwnershipDocument, bucket.ObjectWriter.Encode())
			config = config.With(bucket.ACLDocument, acl.Encode())
		}

		b := &bucket.Bucket{Name: "b", Owner: amyID, Config: config}
		if got := auth.ExposureOf(b, accounts{amyID: c.account}); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// principalDecider authorizes every request as one principal.
type principalDecider struct{ *policy.Principal }

func (d principalDecider) Decide(_ context.Context, r *auth.AccessRequest) error {
	if auth.EvaluateBucket(r, d.Principal, accounts{}).Outcome != policy.Allowed {
		return auth.ErrDenied
	}
	return nil
}

func TestListableFoldersAreTheOutermostAllowedOnes(t *testing.T) {
	listing := func(effect, bucket, prefixes string) string {
		return `{"Effect":"` + effect + `","Action":"s3:ListBucket","Resource":"arn:aws:s3:::` + bucket +
			`","Condition":{"StringLike":{"s3:prefix":[` + prefixes + `]}}}`
	}

	for _, c := range []struct {
		name, statements string
		want             []string
	}{
		{"nested folders", listing("Allow", "b", `"x/*","a/b/*","a/*"`), []string{"a/", "x/"}},
		{"variable", listing("Allow", "b", `"home/${aws:username}/*"`), []string{"home/ann/"}},
		{"escaped wildcard", listing("Allow", "b", `"q${*}/*"`), []string{"q*/"}},
		{"part of a name", listing("Allow", "b", `"logs/2026-*"`), nil},
		{"top is allowed", listing("Allow", "b", `"","a/*"`), nil},
		{"other bucket", listing("Allow", "c", `"a/*"`), nil},
		{"denied folder", listing("Allow", "b", `"a/*","x/*"`) + "," + listing("Deny", "b", `"a/*"`), []string{"x/"}},
	} {
		parsed, err := policy.Parse(policy.Managed, documentOf(c.statements))
		if err != nil {
			t.Fatal(err)
		}
		ann := &policy.Principal{Type: policy.User, Account: amyAccount, UserName: "ann", Identity: []*policy.Policy{parsed}}
		b := &bucket.Bucket{Name: "b", Owner: amyID}

		got := auth.ListableFolders(t.Context(), principalDecider{ann}, &auth.Identity{AccountID: amyID}, ann, noKeys{}, b)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
