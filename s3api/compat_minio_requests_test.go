package s3api

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
)

// minioWorld is a world in MinIO compatibility mode, whose mode and permissions can change.
type minioWorld struct {
	*world
	off    atomic.Bool
	denied atomic.Value // the denied actions, separated by spaces
}

func newMinIOWorld(t *testing.T, change ...func(*Config)) *minioWorld {
	w := &minioWorld{}
	w.deny("")
	w.world = overDrives(t, append(change, func(c *Config) {
		c.MinIO = func() bool { return !w.off.Load() }
		c.Decider = denyingDecider(func(r *auth.AccessRequest) bool {
			return strings.Contains(w.denied.Load().(string), " "+string(r.Action)+" ")
		})
	})...)
	w.want(200, "PUT", "/bucket", "")
	return w
}

func (w *minioWorld) deny(actions string) { w.denied.Store(" " + actions + " ") }

func TestMinIOModeReportsAnExistingBucket(t *testing.T) {
	w := newMinIOWorld(t)
	w.want(204, "DELETE", "/bucket?publicAccessBlock", "")
	w.want(200, "PUT", "/bucket?acl", "", "X-Amz-Acl", "public-read")
	w.wantCode(409, "BucketAlreadyOwnedByYou", "PUT", "/bucket", "")
	if a := w.want(200, "GET", "/bucket?acl", ""); !strings.Contains(a.body, "AllUsers") {
		t.Errorf("CreateBucket reset the ACL: %s", a.body)
	}
	w.deny("s3:CreateBucket")
	w.wantCode(409, "BucketAlreadyOwnedByYou", "PUT", "/bucket", "")
	w.wantCode(403, "AccessDenied", "PUT", "/another", "")
	if a := w.doAs(otherKey, "PUT", "/bucket", ""); a.StatusCode != 403 {
		t.Errorf("another account got %d %s", a.StatusCode, a.body)
	}
	w.deny("s3:CreateBucket s3:PutObject")
	w.wantCode(403, "AccessDenied", "PUT", "/bucket", "")
	w.off.Store(true)
	w.deny("s3:CreateBucket")
	w.wantCode(403, "AccessDenied", "PUT", "/bucket", "")
}

func TestMinIOModeAcceptsReservedNames(t *testing.T) {
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/xn--bcher-kva", "")
	w.want(200, "PUT", "/sthree-a", "")
	w.want(200, "PUT", "/team-an", "")
	w.wantCode(400, "InvalidBucketName", "PUT", "/Team-an", "")
	w.off.Store(true)
	w.wantCode(400, "InvalidBucketName", "PUT", "/lake--table-s3", "")
	w.wantCode(400, "InvalidBucketName", "PUT", "/xn--other", "")
	w.want(200, "PUT", "/xn--bcher-kva/k", "x")
	w.wantCode(409, "BucketAlreadyOwnedByYou", "PUT", "/team-an", "")
	w.want(200, "PUT", "/team-an/k", "x")
	w.want(200, "PUT", "/bucket/k", "", "X-Amz-Copy-Source", "team-an/k")
	w.want(204, "DELETE", "/team-an/k", "")
	w.want(204, "DELETE", "/team-an", "")
}

func TestMinIOModeReportsMissingKeysToReaders(t *testing.T) {
	w := newMinIOWorld(t)
	check := func(want int) {
		t.Helper()
		w.want(want, "GET", "/bucket/missing", "")
		w.want(want, "HEAD", "/bucket/missing", "")
		w.want(want, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/missing")
	}
	w.deny("s3:ListBucket")
	check(404)
	w.deny("s3:ListBucket s3:GetObject")
	check(403)
	w.want(403, "GET", "/bucket/missing?tagging", "")
	w.deny("s3:ListBucket")
	w.off.Store(true)
	check(403)
}

func TestMinIOModeStatusOfPutBucketTagging(t *testing.T) {
	const tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket?tagging", tags)
	w.off.Store(true)
	w.want(204, "PUT", "/bucket?tagging", tags)
}

func TestMinIOModeListsReadableTags(t *testing.T) {
	const objects, versions = "/bucket?list-type=2&metadata=true", "/bucket?versions&metadata=true"
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "old=1")
	w.want(204, "DELETE", "/bucket/k", "")
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "a=b%20c&d=e%2Bf", "X-Amz-Meta-Color", "red")
	check := func(target, denied string, tags, oldTags, meta bool) {
		t.Helper()
		w.deny(denied)
		body := w.want(200, "GET", target, "").body
		for text, want := range map[string]bool{"<UserTags>a=b%20c&amp;d=e%2Bf</UserTags>": tags, "<UserTags>old=1<": oldTags, "<X-Amz-Meta-Color>red<": meta} {
			if strings.Contains(body, text) != want {
				t.Errorf("%s without %q: want %s to be present = %v in %s", target, denied, text, want, body)
			}
		}
	}
	check(objects, "", true, false, true)
	check(objects, "s3:GetObjectTagging", false, false, true)
	check(objects, "s3:GetObject", true, false, false)
	check(versions, "", true, true, true)
	check(versions, "s3:GetObjectVersionTagging", false, false, true)
	check(versions, "s3:GetObjectVersion", true, true, false)
	w.off.Store(true)
	check(objects, "", false, false, true)
}

func TestForcedDeletionNeverDoesLessThanRequested(t *testing.T) {
	force := []string{"X-Minio-Force-Delete", "true"}
	w := newMinIOWorld(t)
	kept := []string{"dir", "dir/", "dir/k", "single-sibling"}
	for _, key := range append(kept, "single", "empty/") {
		w.want(200, "PUT", "/bucket/"+key, "x")
	}
	w.wantCode(501, "NotImplemented", "DELETE", "/bucket/dir", "", force...)
	w.wantCode(501, "NotImplemented", "DELETE", "/bucket/dir/", "", force...)
	w.wantCode(501, "NotImplemented", "POST", "/bucket?delete", "", force...)
	w.wantCode(409, "BucketNotEmpty", "DELETE", "/bucket", "", force...)
	w.wantCode(400, "InvalidArgument", "DELETE", "/bucket/single", "", force[0], "maybe")
	w.deny("s3:DeleteObject")
	w.wantCode(403, "AccessDenied", "DELETE", "/bucket/single", "", force...)
	w.deny("")
	for _, key := range []string{"single", "empty/", strings.Repeat("k", 1024)} {
		w.want(204, "DELETE", "/bucket/"+key, "", force...)
		w.want(404, "HEAD", "/bucket/"+key, "")
	}

	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	w.want(200, "PUT", "/bucket?versioning", strings.Replace(versioningOn, "Enabled", "Suspended", 1))
	w.wantCode(501, "NotImplemented", "DELETE", "/bucket/single-sibling", "", force...)
	for _, key := range kept {
		w.want(200, "HEAD", "/bucket/"+key, "")
	}
	w.want(204, "DELETE", "/bucket/dir", "", force[0], "false")

	w.want(200, "PUT", "/empty", "")
	w.off.Store(true)
	w.wantCode(501, "NotImplemented", "DELETE", "/empty", "", force...)
	w.off.Store(false)
	w.want(204, "DELETE", "/empty", "", force...)
}

func TestMinIOModeRejectsArchivesToExtract(t *testing.T) {
	w := newMinIOWorld(t)
	w.wantCode(501, "NotImplemented", "PUT", "/bucket/a.tar", "x", snowballHeader, "true")
	w.want(404, "HEAD", "/bucket/a.tar", "")
	w.off.Store(true)
	w.want(200, "PUT", "/bucket/a.tar", "x", snowballHeader, "true")
	w.off.Store(false)
	w.want(200, "PUT", "/bucket/b.tar", "", "X-Amz-Copy-Source", "bucket/a.tar")
	w.want(200, "PUT", "/bucket/b.tar", "", "X-Amz-Copy-Source", "bucket/a.tar", "X-Amz-Metadata-Directive", "REPLACE", snowballHeader, "true")
}
