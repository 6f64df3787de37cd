package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// A bucket with Object Lock always has versioning enabled, regardless of the order in which the two
// settings are changed.
func TestALockingBucketKeepsVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		ctx := t.Context()
		b, err := k.CreateBucket(ctx, bucket.Bucket{Name: "bkt", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		lock := func() error { return k.SetBucketConfig(ctx, b.ID, bucket.LockDocument, bucket.Retention{}.Encode()) }
		for _, v := range []bucket.Versioning{bucket.Unversioned, bucket.Suspended} {
			if v != bucket.Unversioned {
				if err := k.SetVersioning(ctx, b.ID, v); err != nil {
					t.Fatal(err)
				}
			}
			if err := lock(); !errs.Is(err, errs.Precondition) {
				t.Errorf("a bucket in versioning state %d locks objects: %v", v, err)
			}
		}
		if err := k.SetVersioning(ctx, b.ID, bucket.Enabled); err != nil {
			t.Fatal(err)
		}
		if err := lock(); err != nil {
			t.Fatal(err)
		}
		if err := k.SetVersioning(ctx, b.ID, bucket.Suspended); !errs.Is(err, errs.Precondition) {
			t.Errorf("versioning is suspended: %v", err)
		}
		if err := k.SetBucketConfig(ctx, b.ID, bucket.LockDocument, nil); err != nil {
			// This removes only the default retention; Object Lock stays enabled.
			t.Fatal(err)
		}
		if b, _ := k.State().BucketByID(b.ID); !b.ObjectLock || b.Versioning != bucket.Enabled {
			t.Errorf("the bucket is %+v", b)
		}
	})
}
