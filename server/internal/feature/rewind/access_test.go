package rewind

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth/policy"
	"github.com/ostraka/ostraka/bucket"
)

// The check for starting or canceling a rewind passes if a condition key is unknown. A bucket tag
// must therefore be absent, not unknown, if ABAC is disabled.
func TestBucketTagsAreNeverUnknown(t *testing.T) {
	tagged := bucket.Parse(map[string][]byte{bucket.TagsDocument: bucket.EncodeTags([]policy.Tag{{Key: "team", Value: "blue"}})})
	for _, config := range []*bucket.Config{tagged, tagged.With(bucket.ABACDocument, []byte("1"))} {
		q := query{access: &access{bucket: &bucket.Bucket{Config: config}}, key: "*", anyKey: true}
		for _, name := range []string{"s3:ResourceTag/team", "aws:ResourceTag/team", "s3:BucketTag/team"} {
			var want []string
			if config.ABAC() || name == "s3:ResourceTag/team" {
				want = []string{"blue"}
			}
			if got, unread := q.ConditionKey(name); unread || !slices.Equal(got, want) {
				t.Errorf("%s with ABAC %t: got %q, unread %t; want %q", name, config.ABAC(), got, unread, want)
			}
		}
	}
}
