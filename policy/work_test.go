package policy

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// hostile returns a bucket policy that repeats pattern up to the 20 KB size limit, to make
// evaluation as expensive as possible.
func hostile(t testing.TB, pattern string) *Policy {
	var values []string
	for n := 0; n+len(pattern) < 19<<10; n += len(pattern) + 3 {
		values = append(values, pattern)
	}
	p, err := Parse(Bucket, fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*",
		"Condition":{"StringLike":{"aws:UserAgent":["%s"]}}}]}`, strings.Join(values, `","`)))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

var hostilePatterns = []string{"*" + strings.Repeat("a?", 9000) + "b", "*" + strings.Repeat("a", 4000) + "?b", strings.Repeat("*a?", 6000) + "b", "*a?b", "*" + strings.Repeat("?", 1000) + "b"}

func hostileRequest(p *Policy) *Request {
	return &Request{Principal: &Principal{}, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: accountA, Policy: p,
		Keys: someKeys{"aws:UserAgent": has(strings.Repeat("a", 8<<10))}}
}

func BenchmarkHostilePolicy(b *testing.B) {
	for _, pattern := range hostilePatterns {
		r := hostileRequest(hostile(b, pattern))
		b.Run(fmt.Sprintf("%.6s-%d", pattern, len(pattern)), func(b *testing.B) {
			for b.Loop() {
				Evaluate(r)
			}
		})
	}
}

// Neither a crafted policy nor a long header can make a decision slow.
func TestDecisionTimeIsBounded(t *testing.T) {
	for _, pattern := range hostilePatterns {
		r := hostileRequest(hostile(t, pattern))
		start := time.Now()
		if got := Evaluate(r).Outcome; got != ImplicitDeny {
			t.Errorf("%.10s…: %v", pattern, got)
		}
		if took := time.Since(start); took > time.Second {
			// Evaluation takes a few milliseconds. The limit allows for a busy machine.
			t.Errorf("%.10s…: it took %v", pattern, took)
		}
	}
}
