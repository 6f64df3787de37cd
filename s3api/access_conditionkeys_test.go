package s3api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/s3api/s3access/accesstest"
)

func TestConditionKeysReflectTheRequest(t *testing.T) {
	// maps a condition key to its value; "-" means absent and "?" means unread
	type answers map[string]string
	var asked func(r *auth.AccessRequest)
	w := newWorld(t, func(c *Config) {
		c.Decider = rules(func(r *auth.AccessRequest) error {
			if asked != nil {
				asked(r)
			}
			return nil
		})
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "team=a")
	deletion := "<Delete><Object><Key>k</Key><VersionId>null</VersionId></Object><Object><Key>l</Key><ETag>&quot;e&quot;</ETag></Object></Delete>"
	for _, c := range []struct {
		name, method, target, body string
		headers                    []string
		action                     auth.Action
		resource                   string // the suffix after the bucket's ARN
		want                       answers
	}{
		{"an empty prefix is present", "GET", "/bucket?prefix=&delimiter=/", "", nil, "s3:ListBucket", "", answers{"s3:prefix": "", "s3:delimiter": "/", "s3:max-keys": "-"}},
		{"a page", "GET", "/bucket?list-type=2&max-keys=7&prefix=home%2Fann%2F", "", nil, "s3:ListBucket", "", answers{"s3:prefix": "home/ann/", "s3:max-keys": "7"}},
		{"a prefix that means nothing", "GET", "/bucket?location&prefix=a", "", nil, "s3:GetBucketLocation", "", answers{"s3:prefix": "-"}},
		{"whether a missing key may be revealed", "GET", "/bucket/none?prefix=a", "", nil, "s3:ListBucket", "", answers{"s3:prefix": "none", "s3:delimiter": "-"}},
		{"how it is signed", "GET", "/bucket/k", "", nil, "s3:GetObject", "/k",
			answers{"s3:authType": "REST-HEADER", "s3:signatureversion": "AWS4-HMAC-SHA256", "s3:TlsVersion": "-",
				"aws:SecureTransport": "false", "aws:RequestedRegion": "us-east-1"}},
		{"a version", "GET", "/bucket/k?versionId=null", "", nil, "s3:GetObjectVersion", "/k", answers{"s3:VersionId": "null"}},
		{"a write", "PUT", "/bucket/l", "x", []string{"X-Amz-Tagging", "team=b&Cost=1", "X-Amz-Storage-Class", "STANDARD", "If-None-Match", "*"}, "s3:PutObject", "/l", answers{
			"s3:RequestObjectTag/TEAM": "b", "s3:RequestObjectTag/other": "-", "s3:RequestObjectTagKeys": "Cost,team", "s3:x-amz-storage-class": "STANDARD",
			"s3:if-none-match": "*", "s3:if-match": "-", "s3:ObjectCreationOperation": "true", "s3:x-amz-acl": "-", "s3:ExistingObjectTag/team": "-"}},
		{"the beginning of an upload", "POST", "/bucket/l?uploads", "", nil, "s3:PutObject", "/l", answers{"s3:ObjectCreationOperation": "false"}},
		{"a copy, however its source is written", "PUT", "/bucket/l", "",
			[]string{"X-Amz-Copy-Source", "/bucket/%6B?versionId=null", "X-Amz-Metadata-Directive", "COPY",
				"X-Amz-Tagging", "team=b"}, "s3:PutObject", "/l", answers{
				"s3:x-amz-copy-source": "bucket/k", "s3:x-amz-metadata-directive": "COPY", "s3:RequestObjectTag/team": "-"}},
		{"a copy with tags of its own", "PUT", "/bucket/l", "",
			[]string{"X-Amz-Copy-Source", "/bucket/k", "X-Amz-Tagging-Directive", "REPLACE", "X-Amz-Tagging",
				"team=b"}, "s3:PutObject", "/l", answers{"s3:RequestObjectTag/team": "b"}},
		{"tags in the body, and existing tags", "PUT", "/bucket/k?tagging", tagDoc("team", "c"), nil,
			"s3:PutObjectTagging", "/k", answers{"s3:RequestObjectTag/team": "?", "s3:ExistingObjectTag/team": "?"}},
		{"a deletion by version", "POST", "/bucket?delete", deletion, nil, "s3:DeleteObjectVersion", "/k", answers{"s3:VersionId": "null", "s3:if-match": "-"}},
		{"a deletion on a condition", "POST", "/bucket?delete", deletion, nil, "s3:DeleteObject", "/l", answers{"s3:VersionId": "-", "s3:if-match": "e"}},
		{"the place of a new bucket", "PUT", "/other", "<CreateBucketConfiguration><LocationConstraint>eu-west-1</LocationConstraint></CreateBucketConfiguration>",
			[]string{"X-Amz-Object-Ownership", "ObjectWriter"}, "s3:CreateBucket", "other", answers{"s3:locationconstraint": "?", "s3:x-amz-object-ownership": "ObjectWriter"}},
	} {
		got := answers{}
		asked = func(r *auth.AccessRequest) {
			arn := strings.TrimPrefix(strings.TrimPrefix(r.Resource.ARN, "arn:aws:s3:::"), "bucket")
			if r.Action != c.action || arn != c.resource {
				return
			}
			for key := range c.want {
				switch values, unread := r.Keys.ConditionKey(key); {
				case unread:
					got[key] = "?"
				case values == nil:
					got[key] = "-"
				default:
					got[key] = strings.Join(values, ",")
				}
			}
		}
		headers := c.headers
		if strings.HasPrefix(c.body, "<Delete>") {
			headers = append(headers, "Content-Md5", contentMD5(c.body))
		}
		if a := w.do(c.method, c.target, c.body, headers...); a.StatusCode >= 400 && a.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %d %s", c.name, a.StatusCode, a.body)
		}
		if fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}

	asked = func(r *auth.AccessRequest) {
		for key, want := range map[string]string{"s3:authType": "REST-QUERY-STRING", "s3:x-amz-acl": "private"} {
			if v, _ := r.Keys.ConditionKey(key); !slices.Equal(v, []string{want}) {
				t.Errorf("of a presigned URL: %s is %v, want %s", key, v, want)
			}
		}
		age, _ := r.Keys.ConditionKey("s3:signatureAge")
		if len(age) != 1 || len(age[0]) < 6 || len(age[0]) > 7 {
			t.Errorf("a URL of ten minutes ago has the age %v", age)
		}
	}
	r := w.request("PUT", "/bucket/presigned?x-amz-acl=private", "")
	url, err := auth.Presign(r, auth.Credentials{AccessKeyID: testKey, Secret: testSecret}, "us-east-1", "s3", time.Hour, time.Now().Add(-10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	if a := w.send(w.request("PUT", strings.TrimPrefix(url, w.server.URL), "")); a.StatusCode != 200 {
		t.Errorf("the presigned URL: %d %s", a.StatusCode, a.body)
	}
}

// Conditions on tags and locations in the request body are evaluated before anything is changed.
func TestConditionsOnTheBody(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/bucket/k", "")
		w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
		w.want(
			204,
			"PUT",
			"/bucket?policy",
			policyDoc(`"Effect":"Deny","Principal":"*","Action":"s3:PutObjectTagging","Resource":"arn:aws:s3:::bucket/*","Condition":{"StringNotEquals":{"s3:RequestObjectTag/team":"a"}}`),
		)
		w.play([]step{
			{owner, "PUT", "/bucket/k?tagging", tagDoc("team", "a"), nil, 200, ""},
			{owner, "PUT", "/bucket/k?tagging", tagDoc("team", "b"), nil, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/k?tagging", "<Tagging><TagSet/></Tagging>", nil, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/l", "", []string{"X-Amz-Tagging", "team=b"}, 403, "AccessDenied"},
			{owner, "PUT", "/bucket/l", "", []string{"X-Amz-Tagging", "team=a"}, 200, ""},
		})
		if a := w.want(200, "GET", "/bucket/k?tagging", ""); !strings.Contains(a.body, "<Value>a</Value>") {
			t.Errorf("the tags are %s", a.body)
		}
	}, withPeople(people{}))
}

// An object's owner can differ from the bucket's owner, so each operation on an existing object
// must read the object's owner.
func TestObjectOperationsReadTheOwner(t *testing.T) {
	byBucket := []string{"s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"}
	for _, op := range operations {
		if op.level == levelObject && op.handler != nil && op.identify == nil && !op.readsRecord && !slices.Contains(byBucket, op.action) {
			t.Errorf("%s is allowed without reading the object's record", op.name)
		}
	}
}

func TestConditionKeysMatchTheOtherInterfaces(t *testing.T) {
	var decider atomic.Pointer[auth.Decider]
	w := newWorld(t, func(c *Config) {
		c.Store = realStore(t)
		c.MinIO = func() bool { return true } // Listings with metadata then include tags.
		c.Decider = rules(func(r *auth.AccessRequest) error {
			if d := decider.Load(); d != nil {
				return (*d).Decide(t.Context(), r)
			}
			return nil
		})
	})
	w.want(200, "PUT", "/bucket", "<CreateBucketConfiguration><LocationConstraint>EU</LocationConstraint></CreateBucketConfiguration>")
	w.want(200, "PUT", "/bucket?tagging", tagDoc("team", "blue"), "Content-Md5", contentMD5(tagDoc("team", "blue")))
	w.want(200, "PUT", "/bucket/home/a", "x", "X-Amz-Tagging", "class=secret", "X-Amz-Meta-Pin", "4711")
	send := func(method, target string, headers ...string) *answer {
		r := w.request(method, target, "", headers...)
		accesstest.SetHeaders(r)
		return w.signAs(testKey, r, "")
	}

	// Each of these requests authorizes a read of home/a, which must look like a GetObject.
	const listing = "&prefix=home%2F&max-keys=5"
	for name, target := range map[string]string{
		"GetObject":              "/bucket/home/a",
		"search by tag":          "/bucket?ostraka-search&tag=class" + listing,
		"search by metadata":     "/bucket?ostraka-search&meta=pin" + listing,
		"objects with metadata":  "/bucket?list-type=2&metadata=true&delimiter=%2F" + listing,
		"versions with metadata": "/bucket?versions&metadata=true&delimiter=%2F" + listing,
	} {
		t.Run(name, func(t *testing.T) {
			accesstest.Check(t, func(d auth.Decider) {
				decider.Store(&d)
				if a := send("GET", target); a.StatusCode != 200 {
					t.Errorf("got %d %s", a.StatusCode, a.body)
				}
				send("GET", "/bucket?prefix=home%2F")
				// This endpoint has no keys for encryption, so the write fails after it is authorized.
				send("PUT", "/bucket/other", "X-Amz-Server-Side-Encryption", "AES256")
				send("DELETE", "/bucket/other")
			})
		})
	}
}

// A statement whose condition holds only for a listing or a write must not allow reading an object
// through that request.
func TestConditionsOfARequestDoNotAllowReadingOtherObjects(t *testing.T) {
	w := newWorld(t, withPeople(people{}), func(c *Config) {
		c.Store = realStore(t)
		c.MinIO = func() bool { return true }
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/home/a", "x", "X-Amz-Tagging", "class=secret", "X-Amz-Meta-Pin", "4711")
	allowIf := func(key, value string) {
		w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow","Principal":{"AWS":"222222222222"},"Action":"s3:*",`+
			`"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"],"Condition":{"StringEquals":{"`+key+`":"`+value+`"}}`))
		if a := w.doAs(otherKey, "HEAD", "/bucket/home/a", ""); a.StatusCode != 403 {
			t.Fatalf("with a condition on %s, HeadObject returns %d, want 403", key, a.StatusCode)
		}
	}

	for key, value := range map[string]string{"s3:prefix": "home/", "s3:max-keys": "5"} {
		allowIf(key, value)
		for query, listed := range map[string]bool{
			"ostraka-search&name=a": true, "ostraka-search&meta=pin": false, "ostraka-search&tag=class": false,
			"list-type=2&metadata=true": true, "versions&metadata=true": true,
		} {
			a := w.doAs(otherKey, "GET", "/bucket?prefix=home%2F&max-keys=5&"+query, "")
			reveals := strings.Contains(a.body, "4711") || strings.Contains(a.body, "secret")
			if a.StatusCode != 200 || reveals || strings.Contains(a.body, "<Key>home/a</Key>") != listed {
				t.Errorf("%s with a condition on %s: %d %s", query, key, a.StatusCode, a.body)
			}
		}
	}

	for key, value := range map[string]string{"s3:x-amz-acl": "private", "s3:RequestObjectTag/team": "a"} {
		allowIf(key, value)
		headers := []string{"X-Amz-Acl", "private", "X-Amz-Tagging", "team=a"}
		if a := w.doAs(otherKey, "PUT", "/bucket/new", "x", headers...); a.StatusCode != 200 {
			t.Errorf("PutObject with a condition on %s: %d %s", key, a.StatusCode, a.body)
		}
		headers = append(headers, "X-Amz-Copy-Source", "/bucket/home/a", "X-Amz-Tagging-Directive", "REPLACE")
		if a := w.doAs(otherKey, "PUT", "/bucket/new", "", headers...); a.StatusCode != 403 {
			t.Errorf("CopyObject with a condition on %s: %d %s, want 403", key, a.StatusCode, a.body)
		}
	}
}

// A policy that requires SSE-C for all actions must see the header that describes the source.
func TestSourceOfACopyHasItsOwnCustomerAlgorithm(t *testing.T) {
	for header, want := range map[string][]string{
		"X-Amz-Copy-Source-Server-Side-Encryption-Customer-Algorithm": {"AES256"},
		"X-Amz-Server-Side-Encryption-Customer-Algorithm":             nil,
	} {
		c := &call{h: &Handler{}, r: &http.Request{Header: http.Header{header: {"AES256"}}}}
		q := &accessQuery{c: c, on: new(source).target(nil)}
		if got, _ := q.ConditionKey("s3:x-amz-server-side-encryption-customer-algorithm"); !slices.Equal(got, want) {
			t.Errorf("with %s: got %q, want %q", header, got, want)
		}
	}
}

func TestPolicySeesTheTagsThatACopyGetsInMinIOMode(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.MinIO = func() bool { return true }
		c.Decider = rules(func(r *auth.AccessRequest) error {
			if values, _ := r.Keys.ConditionKey("s3:RequestObjectTag/public"); r.Action == "s3:PutObject" && values != nil {
				return auth.ErrDenied
			}
			return nil
		})
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x")
	for tags, want := range map[string]int{"team=a": 200, "public=yes": 403} {
		w.want(want, "PUT", "/bucket/l", "", "X-Amz-Copy-Source", "/bucket/k", "X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Tagging", tags)
	}
}
