package integration

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
)

// imagePeople is the access control state of an image: a user, an account and public data. Images
// from builds that had only a root user omit it.
type imagePeople struct {
	Reader  pairJSON          `json:"reader"`  // a user who may read first/list/…
	Tenant  pairJSON          `json:"tenant"`  // the root user of another account, which owns the bucket tenant
	Answers map[string]string `json:"answers"` // aws CLI output for each configuration query

	// TenantLimited is set if the tenant is limited to the one bucket that it has (cluster version 3).
	TenantLimited bool `json:"tenant_limited,omitempty"`
}

type pairJSON struct {
	Access string `json:"access_key"`
	Secret string `json:"secret_key"`
}

func (p pairJSON) pair() pair { return pair{p.Access, p.Secret} }

// imageQuestions are the configuration queries that the root user runs.
var imageQuestions = []string{
	"s3api get-bucket-policy --bucket first",
	"s3api get-bucket-cors --bucket first",
	"s3api get-bucket-tagging --bucket first",
	"s3api get-bucket-ownership-controls --bucket first",
	"s3api get-object-acl --bucket first --key size-1",
	"iam get-user --user-name reader",
	"iam get-user-policy --user-name reader --policy-name reader",
	"iam get-role --role-name visitor",
	"s3api get-bucket-encryption --bucket sealed",
	"s3api get-object-lock-configuration --bucket locked",
	"s3api get-object-retention --bucket locked --key retained",
	"s3api get-object-legal-hold --bucket locked --key held",
	"s3api get-bucket-lifecycle-configuration --bucket second",
	"iam get-role-policy --role-name visitor --policy-name unknown-action",
	"s3api get-bucket-inventory-configuration --bucket first --id daily",
}

// fillPeople creates the access control state of an image.
func fillPeople(t *testing.T, s *server) *imagePeople {
	root := newAWS(t, s)
	x := s.tenant("tenant")
	p := &imagePeople{Tenant: pairJSON{x.Access, x.Secret}}
	root.as(x.keys()).run("s3api", "create-bucket", "--bucket", "tenant")
	reader := root.person("reader", `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::first/list/*"}}`)
	p.Reader = pairJSON{reader.keys.access, reader.keys.secret}
	for _, command := range [][]string{
		{"iam", "create-role", "--role-name", "visitor", "--assume-role-policy-document",
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":{"AWS":"` + x.ID +
				`"},"Action":"sts:AssumeRole"}}`},
		{"s3api", "delete-public-access-block", "--bucket", "first"},
		{"s3api", "put-bucket-ownership-controls", "--bucket", "first", "--ownership-controls", "Rules=[{ObjectOwnership=ObjectWriter}]"},
		{"s3api", "put-object-acl", "--bucket", "first", "--key", "size-1", "--acl", "public-read"},
		{"s3api", "put-bucket-policy", "--bucket", "first", "--policy",
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",` +
				`"Resource":"arn:aws:s3:::first/dir/*"}}`},
		{"s3api", "put-bucket-cors", "--bucket", "first", "--cors-configuration", `{"CORSRules":[{"AllowedOrigins":["https://page.test"],"AllowedMethods":["GET"],"MaxAgeSeconds":60}]}`},
		{"s3api", "put-bucket-tagging", "--bucket", "first", "--tagging", "TagSet=[{Key=team,Value=storage}]"},
		{"iam", "put-role-policy", "--role-name", "visitor", "--policy-name", "unknown-action", "--policy-document",
			`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:HeadBucket","Resource":"*"}}`},
		{"s3api", "put-bucket-inventory-configuration", "--bucket", "first", "--id", "daily", "--inventory-configuration",
			`{"Id":"daily","IsEnabled":false,"IncludedObjectVersions":"All","Schedule":{"Frequency":"Daily"},` +
				`"Destination":{"S3BucketDestination":{"Bucket":"arn:aws:s3:::second","Format":"CSV"}}}`},
	} {
		root.run(command...)
	}
	if _, stderr, err := s.operate(rootPair, "quota", "set", "second", "1GiB"); err != nil {
		t.Fatalf("quota: %v\n%s", err, stderr)
	}
	if _, stderr, err := s.operate(rootPair, "account", "limits", "set", "tenant", "--buckets", "1", "--bytes", "1MiB"); err != nil {
		t.Fatalf("account limits: %v\n%s", err, stderr)
	}
	p.TenantLimited = true
	p.Answers = answers(root, imageQuestions)
	return p
}

func answers(root awsCLI, questions []string) map[string]string {
	all := map[string]string{}
	for _, q := range questions {
		var v any
		if err := json.Unmarshal([]byte(root.run(strings.Fields(q)...)), &v); err != nil {
			root.t.Fatalf("%s: %v", q, err)
		}
		b, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
		all[q] = string(b)
	}
	return all
}

// cliImage is the image whose configuration is also read with the aws CLI, which is slow to start.
const cliImage = "v10-one.tar.gz"

// compareConfiguration repeats the configuration queries that are recorded in the image.
func (p *imagePeople) compareConfiguration(t *testing.T, s *server, archive string) {
	t.Helper()
	if p == nil {
		return
	}
	for q, want := range p.Answers {
		if got := queryLikeCLI(t, s, q); got != want {
			t.Errorf("%s with the SDK:\n%s\nwant\n%s", q, got, want)
		}
	}
	if filepath.Base(archive) != cliImage {
		return
	}
	for q, got := range answers(newAWS(t, s), slices.Collect(maps.Keys(p.Answers))) {
		if got != p.Answers[q] {
			t.Errorf("aws %s:\n%s\nwant\n%s", q, got, p.Answers[q])
		}
	}
}

// compare checks the current permissions against those recorded in the image.
func (p *imagePeople) compare(t *testing.T, s *server, when string) {
	t.Helper()
	if p == nil {
		return
	}
	reader := s.clientOf(p.Reader.pair())
	for key, want := range map[string]string{"list/05": "", "size-100": "AccessDenied"} {
		if _, err := reader.StatObject(t.Context(), "first", key, minio.StatObjectOptions{}); (err == nil) != (want == "") || err != nil && minioCode(err) != want {
			t.Errorf("%s, the reader reads %s: got %v, want %q", when, key, err, want)
		}
	}
	if list, err := s.clientOf(p.Tenant.pair()).ListBuckets(t.Context()); err != nil || len(list) != 1 || list[0].Name != "tenant" {
		t.Errorf("%s, the buckets of the tenant: %v, %v", when, list, err)
	}
	if p.TenantLimited {
		err := s.clientOf(p.Tenant.pair()).MakeBucket(t.Context(), "too-many", minio.MakeBucketOptions{})
		if minioCode(err) != "TooManyBuckets" {
			t.Errorf("%s, a second bucket of the tenant: got %v, want TooManyBuckets", when, err)
		}
	}
	for path, want := range map[string]int{"/first/size-1": 200, "/first/size-100": 403, "/first/dir/sub/k%C3%A4se%20%E2%80%93%20%E6%BC%A2%E5%AD%97%20&%20%3Cmore%3E": 200, "/tenant": 403} {
		if got := s.anybody(path); got != want {
			t.Errorf("%s, an anonymous read of %s: %d, want %d", when, path, got, want)
		}
	}
}
