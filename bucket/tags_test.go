package bucket

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/policy"
)

func TestTagConditionKeysDependOnABAC(t *testing.T) {
	tagged := Parse(map[string][]byte{TagsDocument: EncodeTags([]policy.Tag{{Key: "Team", Value: "blue"}})})
	withABAC := tagged.With(ABACDocument, []byte("1"))
	blue := []string{"blue"}
	for i, c := range []struct {
		config *Config
		name   string
		want   []string
		ok     bool
	}{
		{nil, "s3:ResourceTag/team", nil, true},
		{nil, "aws:ResourceTag/team", nil, true},
		{tagged, "s3:ResourceTag/team", blue, true},
		{tagged, "aws:ResourceTag/team", nil, true},
		{tagged, "s3:BucketTag/team", nil, true},
		{withABAC, "s3:ResourceTag/team", blue, true},
		{withABAC, "aws:ResourceTag/team", blue, true},
		{withABAC, "s3:BucketTag/TEAM", blue, true},
		{withABAC, "s3:BucketTag/other", nil, true},
		{withABAC, "s3:ExistingObjectTag/team", nil, false},
		{withABAC, "aws:SourceIp", nil, false},
	} {
		if got, ok := c.config.TagConditionKey(c.name); !slices.Equal(got, c.want) || ok != c.ok {
			t.Errorf("case %d, %s: got %q, %t; want %q, %t", i, c.name, got, ok, c.want, c.ok)
		}
	}
}
