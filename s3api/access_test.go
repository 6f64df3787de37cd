package s3api

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// rules is a Decider that applies auth.RootOnly and then the given function.
type rules func(r *auth.AccessRequest) error

func (f rules) Decide(ctx context.Context, r *auth.AccessRequest) error {
	if err := (auth.RootOnly{}).Decide(ctx, r); err != nil {
		return err
	}
	return f(r)
}

var errNo = auth.RootOnly{}.Authorize(context.Background(), auth.Identity{}, "", auth.Resource{}, nil)

// A bucket may be deleted and recreated by another account while a request is in flight.
func TestOnlyTheAuthorizedBucketIsChanged(t *testing.T) {
	for _, c := range []struct {
		name, method, target, body string
		headers                    []string
	}{
		{"an upload", "PUT", "/bucket/mine", "mine", nil},
		{"a read", "GET", "/bucket/theirs", "", nil},
		{"a deletion", "DELETE", "/bucket/theirs", "", nil},
		{"a deletion of many", "POST", "/bucket?delete", "<Delete><Object><Key>theirs</Key></Object></Delete>", nil},
		{"a copy to it", "PUT", "/bucket/mine", "", []string{"X-Amz-Copy-Source", "other/k"}},
		{"a copy from it", "PUT", "/other/copy", "", []string{"X-Amz-Copy-Source", "bucket/theirs"}},
		{"a listing", "GET", "/bucket", "", nil},
		{"an upload in parts", "POST", "/bucket/mine?uploads", "", nil},
		{"tags", "PUT", "/bucket/theirs?tagging", "<Tagging><TagSet/></Tagging>", nil},
		{"versioning", "PUT", "/bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>", nil},
		{"the end of the bucket", "DELETE", "/bucket", "", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			var taken takeover
			onEveryStore(t, func(t *testing.T, w *world) {
				w.want(200, "PUT", "/bucket", "")
				w.want(200, "PUT", "/other", "")
				w.want(200, "PUT", "/other/k", "k")
				taken.Store(w)
				a := w.do(c.method, c.target, c.body, append(c.headers, "Content-Md5", contentMD5(c.body))...)
				if taken.Load() != nil {
					t.Fatal("the authorizer was not called for the bucket")
				}
				if a.StatusCode != 404 || a.code() != "NoSuchBucket" {
					t.Errorf("%d %s, want NoSuchBucket", a.StatusCode, a.body)
				}
				if a := w.doAs(otherKey, "GET", "/bucket?list-type=2", ""); !strings.Contains(a.body, "<KeyCount>1</KeyCount>") || !strings.Contains(a.body, "theirs") {
					t.Errorf("the other account's bucket lists %s, want only its own object", a.body)
				}
				if a := w.doAs(otherKey, "GET", "/bucket?versioning", ""); strings.Contains(a.body, "Enabled") {
					t.Error("versioning was enabled on the other account's bucket")
				}
			}, func(cfg *Config) { cfg.Authorizer = &taken })
		})
	}
}

// takeover is an Authorizer that, right after it authorizes a bucket's owner, deletes the bucket
// and recreates it in another account.
type takeover struct{ atomic.Pointer[world] }

func (o *takeover) Authorize(ctx context.Context, id auth.Identity, a auth.Action, r auth.Resource, k auth.Conditions) error {
	if err := (auth.RootOnly{}).Authorize(ctx, id, a, r, k); err != nil || !strings.HasPrefix(r.ARN, "arn:aws:s3:::bucket") {
		return err
	}
	w := o.Swap(nil)
	if w == nil {
		return nil
	}
	w.want(204, "DELETE", "/bucket", "")
	for _, target := range []string{"/bucket", "/bucket/theirs"} {
		if a := w.doAs(otherKey, "PUT", target, ""); a.StatusCode != 200 {
			w.t.Errorf("PUT %s by the other: %d %s", target, a.StatusCode, a.body)
		}
	}
	return nil
}

// Conditions on an object's stored tags are evaluated after the object's metadata is read, but
// before anything is returned or changed.
func TestConditionsOnStoredTags(t *testing.T) {
	private := func(r *auth.AccessRequest) error {
		tag, unread := r.Keys.ConditionKey("s3:ExistingObjectTag/private")
		switch {
		case unread:
			return auth.ErrUndecided
		case tag != nil && tag[0] == "yes":
			return errNo
		}
		return nil
	}
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		for key, tags := range map[string]string{"open": "private=no", "secret": "private=yes&x=1"} {
			w.want(200, "PUT", "/bucket/"+key, "body", "X-Amz-Tagging", tags)
		}
		etag := w.want(200, "GET", "/bucket/open", "").Header.Get("ETag")
		upload := between(t, w.want(200, "POST", "/bucket/upload?uploads", "").body, "<UploadId>", "</UploadId>")
		for _, c := range []struct {
			name, method, target, body string
			headers                    []string
			open                       int
		}{
			{"GET", "GET", "KEY", "", nil, 200},
			{"HEAD", "HEAD", "KEY", "", nil, 200},
			{"a condition that fails", "GET", "KEY", "", []string{"If-None-Match", etag}, 304},
			{"a range behind the end", "GET", "KEY", "", []string{"Range", "bytes=100-"}, 416},
			{"attributes", "GET", "KEY?attributes", "", []string{"X-Amz-Object-Attributes", "ETag"}, 200},
			{"its ACL", "GET", "KEY?acl", "", nil, 200},
			{"another ACL", "PUT", "KEY?acl", "", []string{"X-Amz-Acl", "private"}, 400},
			{"its tags", "GET", "KEY?tagging", "", nil, 200},
			{"other tags", "PUT", "KEY?tagging", "<Tagging><TagSet/></Tagging>", nil, 200},
			{"a copy", "PUT", "copy", "", []string{"X-Amz-Copy-Source", "bucket/KEY"}, 200},
			{"a copy on a condition that fails", "PUT", "copy", "", []string{"X-Amz-Copy-Source", "bucket/KEY", "X-Amz-Copy-Source-If-None-Match", etag}, 412},
			{"a missing part", "GET", "KEY?partNumber=7", "", nil, 416},
			{"a part", "PUT", "upload?partNumber=1&uploadId=none", "", []string{"X-Amz-Copy-Source", "bucket/KEY"}, 404},
			{"a part of it", "PUT", "upload?partNumber=1&uploadId=" + upload, "", []string{"X-Amz-Copy-Source", "bucket/KEY"}, 200},
			{"a part from behind its end", "PUT", "upload?partNumber=1&uploadId=" + upload, "", []string{"X-Amz-Copy-Source", "bucket/KEY", "X-Amz-Copy-Source-Range", "bytes=100-200"}, 400},
		} {
			for key, want := range map[string]int{"open": c.open, "secret": 403} {
				if c.open == 404 {
					want = 404 // The upload does not exist, regardless of the caller.
				}
				headers := append([]string{}, c.headers...)
				for i := range headers {
					headers[i] = strings.Replace(headers[i], "KEY", key, 1)
				}
				a := w.do(c.method, "/bucket/"+strings.Replace(c.target, "KEY", key, 1), c.body, headers...)
				if a.StatusCode != want {
					t.Errorf("%s of the %s object: %d %s, want %d", c.name, key, a.StatusCode, a.body, want)
				}
				if want == 403 && a.Header.Get("ETag") != "" {
					t.Errorf("%s reveals the ETag of the secret object", c.name)
				}
			}
		}
		if a := w.do("GET", "/bucket/absent", ""); a.StatusCode != 404 {
			t.Errorf("an absent key: %d", a.StatusCode)
		}
	}, func(c *Config) { c.Decider = rules(private) })
}

// Each key in the request body is authorized with its own conditions.
func TestEachKeyOfADeletionHasItsConditions(t *testing.T) {
	keep := func(r *auth.AccessRequest) error {
		if v, _ := r.Keys.ConditionKey("s3:VersionId"); r.Action == "s3:DeleteObjectVersion" && v != nil && v[0] == "null" {
			return errNo
		}
		return nil
	}
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/bucket/k", "")
		if a := w.do("DELETE", "/bucket/k?versionId=null", ""); a.StatusCode != 403 {
			t.Errorf("DELETE: %d", a.StatusCode)
		}
		body := "<Delete><Object><Key>k</Key><VersionId>null</VersionId></Object></Delete>"
		if a := w.do("POST", "/bucket?delete", body, "Content-Md5", contentMD5(body)); !strings.Contains(a.body, "<Code>AccessDenied</Code>") {
			t.Errorf("DeleteObjects: %d %s", a.StatusCode, a.body)
		}
		w.want(200, "GET", "/bucket/k", "")
	}, func(c *Config) { c.Decider = rules(keep) })
}

// If the caller may not list the source bucket, a copy must not reveal more about a missing key
// than a read does.
func TestCopyRevealsNoMoreAboutMissingKeysThanARead(t *testing.T) {
	blind := func(r *auth.AccessRequest) error {
		if r.Action == "s3:ListBucket" && r.Bucket.Name == "source" {
			return errNo
		}
		return nil
	}
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/source", "")
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/source/k", "")
		for _, c := range []struct {
			name, method, target string
			headers              []string
			status               int
		}{
			{"a read", "GET", "/source/none", nil, 403},
			{"a copy", "PUT", "/bucket/copy", []string{"X-Amz-Copy-Source", "source/none"}, 403},
			{"a copy within", "PUT", "/source/copy", []string{"X-Amz-Copy-Source", "source/none"}, 403},
			{"a copy of an existing object", "PUT", "/bucket/copy", []string{"X-Amz-Copy-Source", "source/k"}, 200},
			{"a copy in place of nothing", "PUT", "/bucket/new", []string{"X-Amz-Copy-Source", "source/k", "If-Match", "x"}, 404},
		} {
			if a := w.do(c.method, c.target, "", c.headers...); a.StatusCode != c.status {
				t.Errorf("%s: %d %s, want %d", c.name, a.StatusCode, a.body, c.status)
			}
		}
	}, func(c *Config) { c.Decider = rules(blind) })
}

// retagging is a Store in which the source of a copy gets the tag private=yes after it was authorized.
type retagging struct{ Store }

func (s retagging) Copy(
	ctx context.Context, from object.Bucket, source string, to object.Bucket, key string, o object.CopyOptions,
) (object.CopyResult, error) {
	check := o.CheckSource
	o.CheckSource = func(i object.Info) error {
		if err := check(i); err != nil {
			return err
		}
		tags := []metadata.Field{{Name: "private", Value: "yes"}}
		_, err := s.Put(ctx, from, source, strings.NewReader("secret"), object.PutOptions{Size: 6, Tags: tags})
		return err
	}
	return s.Store.Copy(ctx, from, source, to, key, o)
}

func TestSelfCopyIsAuthorizedAgainIfItsSourceChanges(t *testing.T) {
	private := func(r *auth.AccessRequest) error {
		switch tag, unread := r.Keys.ConditionKey("s3:ExistingObjectTag/private"); {
		case r.Action != "s3:GetObject":
		case unread:
			return auth.ErrUndecided
		case tag != nil:
			return errNo
		}
		return nil
	}
	w := newWorld(t, func(c *Config) { c.Store, c.Decider = retagging{realStore(t)}, rules(private) })
	w.want(200, "PUT", "/bucket", "")
	for _, conditional := range []bool{false, true} {
		etag := w.want(200, "PUT", "/bucket/k", "public").Header.Get("ETag")
		headers := []string{"X-Amz-Copy-Source", "bucket/k", "X-Amz-Tagging-Directive", "REPLACE"}
		if conditional {
			headers = append(headers, "X-Amz-Copy-Source-If-Match", etag)
		}
		w.want(403, "PUT", "/bucket/k", "", headers...)
	}
}
