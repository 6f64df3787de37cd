// Package accesstest holds the condition keys that policies must see through every interface to
// buckets and objects. Each user of package s3access tests itself against this one table.
package accesstest

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/auth"
)

// These values describe the scenario that Check expects. A client at Address sends requests without
// TLS, with the headers of SetHeaders and a version 4 signature in a header. The bucket has the
// location constraint Location and the tag team=blue. The client lists Prefix, reads an object that
// has the tag class=secret, writes an object with SSE-S3, and deletes an object.
const (
	Address  = "127.0.0.1"
	Location = "EU"
	Prefix   = "home/"
)

// SetHeaders sets the headers that all requests of the scenario have.
func SetHeaders(r *http.Request) {
	r.Header.Set("User-Agent", "tool/1")
	r.Header.Set("Referer", "https://example.test/")
}

// keys maps condition keys to their values.
type keys map[string]string

const absent = "(absent)"

// common holds the values that apply unless a row of table overrides them.
var common = keys{
	"aws:SourceIp":         Address,
	"aws:SecureTransport":  "false",
	"aws:UserAgent":        "tool/1",
	"aws:Referer":          "https://example.test/",
	"aws:RequestedRegion":  "eu-west-1",
	"s3:authType":          "REST-HEADER",
	"s3:signatureversion":  "AWS4-HMAC-SHA256",
	"s3:TlsVersion":        absent,
	"s3:ResourceTag/TEAM":  "blue",
	"aws:ResourceTag/team": absent, // ABAC is disabled.

	"s3:prefix":                       absent,
	"s3:delimiter":                    absent,
	"s3:max-keys":                     absent,
	"s3:ExistingObjectTag/CLASS":      absent,
	"s3:ObjectCreationOperation":      "false",
	"s3:x-amz-server-side-encryption": absent,
	"s3:x-amz-copy-source":            absent,
	"s3:RequestObjectTagKeys":         absent,
}

// unchecked marks a key whose value depends on the form of the request.
const unchecked = "(unchecked)"

var table = []struct {
	name    string
	actions []auth.Action
	want    keys
}{
	{"listing", []auth.Action{"s3:ListBucket", "s3:ListBucketVersions"},
		keys{"s3:prefix": Prefix, "s3:delimiter": unchecked, "s3:max-keys": unchecked}},
	{"read", []auth.Action{"s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging", "s3:GetObjectVersionTagging"},
		keys{"s3:ExistingObjectTag/CLASS": "secret"}},
	{"write", []auth.Action{"s3:PutObject"},
		keys{"s3:ObjectCreationOperation": "true", "s3:x-amz-server-side-encryption": "AES256",
			"s3:x-amz-copy-source": unchecked, "s3:RequestObjectTagKeys": unchecked}},
	{"deletion", []auth.Action{"s3:DeleteObject"}, nil},
}

// Check calls scenario with a Decider that allows everything, and compares the condition keys of
// each decision with the table. It fails if the scenario omits a row.
func Check(t *testing.T, scenario func(auth.Decider)) {
	t.Helper()
	c := &checker{t: t, seen: map[string]bool{}}
	scenario(c)

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, row := range table {
		if !c.seen[row.name] {
			t.Errorf("no %s was authorized with all of its keys", row.name)
		}
	}
}

type checker struct {
	t *testing.T

	mu   sync.Mutex
	seen map[string]bool // by the name of the row
}

// Decide implements auth.Decider.
func (c *checker) Decide(_ context.Context, r *auth.AccessRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, row := range table {
		if !slices.Contains(row.actions, r.Action) {
			continue
		}
		want := maps.Clone(common)
		maps.Copy(want, row.want)
		if !c.compare(r, want) {
			return auth.ErrUndecided
		}
		c.seen[row.name] = true
	}
	return nil
}

// compare reports each key of r that differs from want. It returns false if a key is unread.
func (c *checker) compare(r *auth.AccessRequest, want keys) (complete bool) {
	complete = true
	for name, value := range want {
		values, unread := r.Keys.ConditionKey(name)
		got := strings.Join(values, ",")
		if values == nil {
			got = absent
		}
		if unread {
			complete = false
		} else if got != value && value != unchecked {
			c.t.Errorf("%s on %s: %s is %s, want %s", r.Action, r.Resource.ARN, name, got, value)
		}
	}
	return complete
}
