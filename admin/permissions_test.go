package admin

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// byTable is a Decider that looks up each decision under the key "ACTION ARN OWNER", followed by
// the bucket name if there is one. It denies requests that have no entry.
type byTable map[string]error

func (b byTable) Decide(_ context.Context, r *auth.AccessRequest) error {
	key := strings.Join([]string{string(r.Action), r.Resource.ARN, r.Resource.Owner}, " ")
	if r.Bucket != nil {
		key += " " + r.Bucket.Name
	}
	if err, ok := b[key]; ok {
		return err
	}
	return auth.ErrDenied
}

func TestCallerCanQueryOwnPermissions(t *testing.T) {
	f := newFake()
	f.id = auth.Identity{AccountID: "u", UserName: "ann"}
	h := f.handler()
	h.Bucket = func(name string) (bucket.Bucket, bool) {
		return bucket.Bucket{Name: name, Owner: "b"}, name == "photos"
	}
	h.Decider = byTable{
		"admin:GetInfo " + storeARN + " a":               nil,
		"s3:PutObject arn:aws:s3:::photos/x/* b photos":  nil,
		"s3:GetObject arn:aws:s3:::photos/x/* b photos":  auth.ErrUndecided,
		"s3:CreateBucket arn:aws:s3:::new u":             nil,
		"iam:CreateUser * u":                             nil,
		"s3:ListBucket arn:aws:s3:::photos/x/* b photos": errs.E("x", errs.Unavailable, "the state is not known"),
		// This entry names the caller's account (u) instead of the bucket's owner (b), so it must
		// not match.
		"s3:GetBucketTagging arn:aws:s3:::photos/x/* u photos": nil,
	}
	for _, c := range []struct {
		name, query string
		id          auth.Identity
		status      int
		may         map[string]bool
	}{
		{name: "in a bucket, and of the store", query: "actions=s3:PutObject,s3:GetObject,s3:DeleteObject,s3:GetBucketTagging,admin:GetInfo,admin:GetUsage&resource=arn:aws:s3:::photos/x/*", status: 200,
			may: map[string]bool{"s3:PutObject": true, "s3:GetObject": true, "s3:DeleteObject": false, "s3:GetBucketTagging": false, "admin:GetInfo": true, "admin:GetUsage": false}},
		{name: "a missing bucket", query: "actions=s3:CreateBucket&resource=arn:aws:s3:::new", status: 200, may: map[string]bool{"s3:CreateBucket": true}},
		{name: "without a resource", query: "actions=iam:CreateUser", status: 200, may: map[string]bool{"iam:CreateUser": true}},
		{name: "an undecidable request is not denied", query: "actions=s3:ListBucket&resource=arn:aws:s3:::photos/x/*", status: 503},
		{name: "no action", query: "actions=", status: 400},
		{name: "another parameter", query: "actions=iam:CreateUser&user=root", status: 400},
		{name: "too many", query: "actions=" + strings.Repeat("s3:x,", 64) + "s3:x", status: 400},
		{name: "nobody", query: "actions=iam:CreateUser", id: auth.Identity{Anonymous: true}, status: 403},
	} {
		f.id = auth.Identity{AccountID: "u", UserName: "ann"}
		if c.id.Anonymous {
			f.id = c.id
		}
		status, body := ask(t, h, http.MethodGet, adminapi.BasePath+"may?"+c.query)
		var a adminapi.May
		if err := json.Unmarshal([]byte(body), &a); status != c.status || status == 200 && (err != nil || !maps.Equal(a.May, c.may)) {
			t.Errorf("%s: %d %s", c.name, status, body)
		}
	}
}

func TestCallerSeesUsageOfListableBuckets(t *testing.T) {
	f := newFake()
	h := f.handler()
	quota := bucket.Parse(map[string][]byte{bucket.QuotaDocument: bucket.Quota{Bytes: 100}.Document()})
	h.Bucket = func(name string) (bucket.Bucket, bool) {
		return bucket.Bucket{Name: name, Owner: "b", Config: quota}, true
	}
	// The caller may list only bucket c, so the response must omit bucket b, which also has
	// objects.
	h.Decider = byTable{"s3:ListBucket arn:aws:s3:::c b c": nil}
	f.id = auth.Identity{AccountID: "b", UserName: "ann"}
	status, body := ask(t, h, http.MethodGet, adminapi.BasePath+"usage/mine")
	var a adminapi.Mine
	if err := json.Unmarshal([]byte(body), &a); status != 200 || err != nil || !slices.Equal(a.Buckets, []adminapi.MyBucket{{Bucket: "c", Objects: 5, Quota: 100}}) {
		t.Errorf("%d %s", status, body)
	}
	f.id = auth.Identity{Anonymous: true}
	if status, body := ask(t, h, http.MethodGet, adminapi.BasePath+"usage/mine"); status != 403 {
		t.Errorf("an anonymous request got %d %s, want 403", status, body)
	}
}
