package rewind

import (
	"encoding/json"
	"errors"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/s3api/s3access/accesstest"
)

// The check for starting or canceling a rewind passes if a condition key is unknown. A bucket tag
// must therefore be absent, not unknown, if ABAC is disabled.
func TestBucketTagsAreNeverUnknown(t *testing.T) {
	tagged := bucket.Parse(map[string][]byte{bucket.TagsDocument: bucket.EncodeTags([]policy.Tag{{Key: "team", Value: "blue"}})})
	for _, config := range []*bucket.Config{tagged, tagged.With(bucket.ABACDocument, []byte("1"))} {
		a := &access{bucket: &bucket.Bucket{Config: config}}
		q := unknownAttributes{a.on("*"), a.bucket}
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

func TestConditionKeysMatchTheOtherInterfaces(t *testing.T) {
	r := httptest.NewRequest("POST", "/", nil)
	r.RemoteAddr = accesstest.Address + ":1"
	accesstest.SetHeaders(r)
	tags := bucket.EncodeTags([]policy.Tag{{Key: "team", Value: "blue"}})
	b := &bucket.Bucket{Name: "bucket", Owner: "owner", Region: accesstest.Location,
		Config: bucket.Parse(map[string][]byte{bucket.TagsDocument: tags})}
	version := &object.Info{Key: "home/a", Tags: []metadata.Field{{Name: "class", Value: "secret"}},
		Encryption: (&sse.Settings{Method: sse.S3}).Encode()}

	// A job reads its caller from the stored document.
	s := &service{}
	s.Settings = &config.Server{}
	s.IAM = iamtest.New(&clustertest.Documents{}, iam.Config{})
	stored, err := json.Marshal(s.callerOf(r, &auth.Request{}, b))
	if err != nil {
		t.Fatal(err)
	}
	a := &access{bucket: b}
	if err := json.Unmarshal(stored, &a.caller); err != nil {
		t.Fatal(err)
	}

	accesstest.Check(t, func(d auth.Decider) {
		a.decider = d
		err := errors.Join(
			a.allowList(t.Context(), accesstest.Prefix),
			a.allowChange(t.Context(), version.Key, version, version),
			a.allowChange(t.Context(), version.Key, nil, nil))
		if err != nil {
			t.Error(err)
		}
	})
}
