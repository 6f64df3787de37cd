package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// tenPolicies returns a user with a realistic set of policies: prefixes per user name and per tag,
// conditions, and a permissions boundary.
func tenPolicies(t testing.TB) *Principal {
	ann := person("ann")
	for i := range 10 {
		p, err := Parse(Managed, statementOf(fmt.Sprintf(`
			"Effect":"Allow","Action":["s3:ListBucket","s3:GetBucketLocation"],"Resource":"arn:aws:s3:::team-%[1]d","Condition":{"StringLike":{"s3:prefix":["","home/${aws:username}/*"]}}},
			{"Effect":"Allow","Action":["s3:GetObject*","s3:PutObject*","s3:DeleteObject"],"Resource":["arn:aws:s3:::team-%[1]d/home/${aws:username}/*","arn:aws:s3:::team-%[1]d/${aws:PrincipalTag/team}/*"]},
			{"Effect":"Deny","Action":"s3:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"},"NotIpAddress":{"aws:SourceIp":["192.0.2.0/24","2001:db8::/32"]}}},
			{"Effect":"Deny","Action":["s3:Put*","s3:Delete*"],"Resource":"arn:aws:s3:::*/archive/*"`, i)))
		if err != nil {
			t.Fatal(err)
		}
		ann.Identity = append(ann.Identity, p)
	}
	boundary, err := Parse(Managed, statementOf(`"Effect":"Allow","Action":"s3:*","Resource":"*"`))
	if err != nil {
		t.Fatal(err)
	}
	ann.Boundary = boundary
	return ann
}

func tenPoliciesRequest(t testing.TB) *Request {
	return &Request{
		Principal: tenPolicies(t), Action: "s3:PutObject", Resource: "arn:aws:s3:::team-9/home/ann/photos/2026/12/23/0001.jpg", Owner: accountA,
		Keys: someKeys{"aws:SourceIp": has("192.0.2.9"), "aws:SecureTransport": has("true"), "s3:prefix": has("home/ann/")},
	}
}

func BenchmarkTenPolicies(b *testing.B) {
	r := tenPoliciesRequest(b)
	b.ReportAllocs()
	for b.Loop() {
		if Evaluate(r).Outcome != Allowed {
			b.Fatal("denied")
		}
	}
}

func BenchmarkParse(b *testing.B) {
	source := tenPolicies(b).Identity[0].String()
	b.SetBytes(int64(len(source)))
	for b.Loop() {
		if _, err := Parse(Managed, source); err != nil {
			b.Fatal(err)
		}
	}
}

func TestDecisionsAllocateNothing(t *testing.T) {
	r := tenPoliciesRequest(t)
	if n := testing.AllocsPerRun(100, func() { Evaluate(r) }); n > 0 {
		t.Errorf("a decision allocates %v times", n)
	}
}

// Matching worst-case patterns against the longest keys must take time proportional to the product
// of their lengths, not exponential time.
func TestWildcardsTakeBoundedTime(t *testing.T) {
	key := strings.Repeat("a", 1024)
	for _, pattern := range []string{
		strings.Repeat("*a", 2000) + "*b", strings.Repeat("*", 4000) + "b", strings.Repeat("?*", 500) + "b",
		strings.Repeat("*aa", 300) + "b*", "*" + strings.Repeat("a", 1000) + "b", "*" + strings.Repeat("?", 1000) + "b",
	} {
		p, err := Parse(Managed, statementOf(`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/`+pattern+`"`))
		if err != nil {
			t.Fatal(err)
		}
		ann := person("ann")
		ann.Identity = []*Policy{p}
		start := time.Now()
		if got := Evaluate(&Request{Principal: ann, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/" + key, Owner: accountA}); got.Outcome != ImplicitDeny {
			t.Errorf("%.20s…: got %v", pattern, got.Outcome)
		}
		// Matching takes about a millisecond. An exponential search would never finish.
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("%.20s… took %v", pattern, took)
		}
	}
}
