package declare

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
)

// bucketRateLimits stores the rate limits of buckets only. The tests of package server apply those of
// accounts and users.
type bucketRateLimits struct {
	RateLimits
	shelf *shelf
}

func (bucketRateLimits) OfPrincipal(string, string) RateLimit { return RateLimit{} }

func (bucketRateLimits) OfBucket(b *bucket.Bucket) (limit RateLimit) {
	if err := json.Unmarshal(b.Config.Document(bucket.RateLimitDocument), &limit); err != nil {
		return RateLimit{}
	}
	return limit
}

func (l bucketRateLimits) SetBucket(ctx context.Context, name string, limit RateLimit) error {
	document, err := json.Marshal(limit)
	if err != nil {
		return err
	}
	return l.shelf.SetBucketConfig(ctx, l.shelf.all[l.shelf.at(name)], bucket.RateLimitDocument, document)
}

func TestInvalidRateLimitsAreRejected(t *testing.T) {
	for value, want := range map[string]string{
		"100":              "such as {requests: 100",
		"{requests: -1}":   "must be a number",
		"{requests: 0.5}":  "must be a number",
		"{bytes: 10}":      "at least 1KiB",
		"{bytes: fast}":    "must be a size",
		"{bandwidth: 1MB}": "unknown field",
		"{requests: }":     "has no value",
	} {
		if _, err := Parse([]byte("buckets: {photos: {rate-limit: " + value + "}}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("rate-limit: %s: got %v, want an error with %q", value, err, want)
		}
	}
}
