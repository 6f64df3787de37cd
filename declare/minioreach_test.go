package declare

import (
	"slices"
	"testing"
)

func TestReachedBuckets(t *testing.T) {
	all := []string{"logs", "payroll"}
	for statement, want := range map[string][]string{
		`"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]`:                     all,
		`"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::pay*/public/*"`:     {"payroll"},
		`"Effect":"Allow","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::logs/*"]`:        {"logs"},
		`"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::${aws:username}/*"]`:     all,
		`"Effect":"Allow","NotAction":["s3:PutObject"],"NotResource":["arn:aws:s3:::other/*"]`: all,
		`"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::photos/*"]`:              nil,
		`"Effect":"Allow","Action":["s3:ListAllMyBuckets"],"Resource":["arn:aws:s3:::*"]`:      nil,
		`"Effect":"Deny","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]`:                      nil,
	} {
		m := newFakeMinIO(t, map[string]string{
			"policies.json":       `{"p":{"Statement":[{` + statement + `}]}}`,
			"users.json":          `{"app":{"secretKey":"app-password","status":"enabled"}}`,
			"groups.json":         `{"team":{"status":"enabled","members":["app"]}}`,
			"group_mappings.json": `{"team":{"policy":"p"}}`,
		})
		if got, _, err := m.ReachedBuckets(t.Context(), all); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", statement, got, err, want)
		}
	}
}

func TestRootKeyReachesBucketsOnlyIfItInherits(t *testing.T) {
	for policy, want := range map[string][]string{`null`: {"payroll"}, `{"Statement":[]}`: nil} {
		m := newFakeMinIO(t, map[string]string{
			"policies.json": `{}`,
			"users.json":    `{}`,
			"svcaccts.json": `{"KEY":{"parent":"minioadmin","secretKey":"secret-of-key","status":"on","sessionPolicy":` + policy + `}}`,
		})
		if got, _, err := m.ReachedBuckets(t.Context(), []string{"payroll"}); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", policy, got, err, want)
		}
	}
}
