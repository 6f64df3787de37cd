package bucket

import "testing"

// The results with wildcards were observed on MinIO RELEASE.2025-01-20T14-49-07Z.
func TestOnlyRulesWithMinIOARNsHaveWildcards(t *testing.T) {
	const minio, aws = "arn:minio:sqs::MAIN:webhook", "arn:aws:sqs:us-east-1:123456789012:main"
	for _, c := range []struct {
		arn, prefix, suffix, key string
		want                     bool
	}{
		{minio, "", "*.jpg", "a/b.jpg", true},
		{minio, "*", "*", "k", true},
		{minio, "*/in/", "", "u/v/in/b", true},
		{minio, "*/in/", "", "in/c", false},
		{minio, "a*b", "*.j*g", "axb/y.jpeg", true},
		{minio, "a*b", "*.j*g", "a.jpg", false},
		{minio, "a*b", "*.j*g", "ab.jpgx", false},
		{minio, "ab*", "*bc", "abc", false},
		{minio, "", ".jpg*", "a.jpgx", true},
		{aws, "", "*.jpg", "b.jpg", false},
		{aws, "", "*.jpg", "b*.jpg", true},
	} {
		n := &Notification{Rules: []NotificationRule{{
			Target: c.arn,
			Events: []string{"s3:ObjectCreated:*"},
			Filter: []NotificationMatch{{PrefixMatch, c.prefix}, {SuffixMatch, c.suffix}},
		}}}
		if got := n.Asks("ObjectCreated:Put", c.key) != nil; got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
