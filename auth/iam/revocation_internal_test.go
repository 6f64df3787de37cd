package iam

import (
	"testing"
	"time"
)

// Tokens from before cluster version 6 have no generation.
func TestTokensWithoutAGenerationAreRevokedByTime(t *testing.T) {
	revoked := time.Now()
	for name, test := range map[string]struct {
		state  revocations
		issued time.Time
		want   bool
	}{
		"never revoked":                 {revocations{}, revoked, false},
		"issued before a revocation":    {revocations{validAfter: revoked}, revoked.Add(-time.Minute), true},
		"issued after a revocation":     {revocations{validAfter: revoked}, revoked.Add(time.Minute), false},
		"ahead of a counted revocation": {revocations{validAfter: revoked, count: 1}, revoked.Add(time.Minute), true},
	} {
		if got := test.state.revokes(0, test.issued); got != test.want {
			t.Errorf("%s: revoked is %v, want %v", name, got, test.want)
		}
	}
}
