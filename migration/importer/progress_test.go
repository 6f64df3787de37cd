package importer

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
)

func TestCursorStaysBeforeUnfinishedKeysAndProblems(t *testing.T) {
	b := newBucketPass(&pass{job: &job{}}, bucket.Bucket{}, &record{Status: adminapi.ImportBucket{State: adminapi.BucketCopying}})
	b.listed, b.pending = cursor{Key: "d"}, map[uint64]cursor{1: {}, 2: {Key: "a"}, 3: {Key: "b"}, 4: {Key: "c"}}
	for _, step := range []struct {
		position uint64
		problem  *adminapi.KeyProblem
		want     string
	}{{4, &adminapi.KeyProblem{}, ""}, {1, nil, "a"}, {3, &adminapi.KeyProblem{}, "a"}, {2, nil, "b"}} {
		b.keyDone(step.position, 1, 0, step.problem)
		if got := b.snapshot().Cursor.Key; got != step.want {
			t.Errorf("after key %d, the cursor is %q, want %q", step.position, got, step.want)
		}
	}
}

func TestStatusEstimatesOnlyFromKnownSizes(t *testing.T) {
	now := time.Now()
	j := &job{State: adminapi.ImportCopying, Pass: 2, PassStarted: now.Add(-time.Minute)}
	half := &record{Pass: 2, CompareSeconds: 3, Status: adminapi.ImportBucket{State: adminapi.BucketCopying, Versions: 50, TotalVersions: 100, Counted: true}}
	earlier := &record{Pass: 1, CompareSeconds: 4, Status: adminapi.ImportBucket{State: adminapi.BucketCopied, Versions: 100, TotalVersions: 100, Counted: true}}
	x := describe("old", j, []*record{half, earlier}, now)
	if x.Buckets[1].State != adminapi.BucketQueued || *x.Progress != 0.25 || *x.Remaining != 180 || *x.FinishSeconds != 14 {
		t.Errorf("got %q, progress %v, %v s left, finish %v s; want queued, 0.25, 180 and 14",
			x.Buckets[1].State, *x.Progress, *x.Remaining, *x.FinishSeconds)
	}
	if x := describe("old", j, []*record{half, {Pass: 2}}, now); x.Progress != nil || x.Remaining != nil || x.FinishSeconds != nil {
		t.Errorf("got estimates although a bucket has not been counted: %+v", x)
	}
}
