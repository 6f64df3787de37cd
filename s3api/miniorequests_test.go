package s3api

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/upgrade"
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

func TestMinIOModeAcceptsReservedSuffixes(t *testing.T) {
	var finalized atomic.Bool
	w := newMinIOWorld(t, func(c *Config) {
		c.Features = func(f *upgrade.Feature) bool { return f != upgrade.ReservedSuffixes || finalized.Load() }
	})
	if a := w.do("PUT", "/team-an", ""); a.code() != "InvalidBucketName" || !strings.Contains(a.body, "finalize") {
		t.Errorf("before finalizing: %d %s", a.StatusCode, a.body)
	}
	finalized.Store(true)
	w.want(200, "PUT", "/team-an", "")
	w.wantCode(400, "InvalidBucketName", "PUT", "/Team-an", "")
	w.off.Store(true)
	w.wantCode(400, "InvalidBucketName", "PUT", "/lake--table-s3", "")
	w.wantCode(409, "BucketAlreadyOwnedByYou", "PUT", "/team-an", "")
	w.want(200, "PUT", "/team-an/k", "x")
	w.want(200, "PUT", "/bucket/k", "", "X-Amz-Copy-Source", "team-an/k")
	w.want(204, "DELETE", "/team-an/k", "")
	w.want(204, "DELETE", "/team-an", "")
}
