package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
)

func TestImportDocumentStartsBucketEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(3)...)
		b, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			document string
			value    []byte
			epoch    uint64
		}{{bucket.ImportDocument, []byte("old"), 2}, {"cors", []byte("c"), 2}, {bucket.ImportDocument, nil, 3}} {
			if err := k.SetBucketConfig(t.Context(), b.ID, step.document, step.value); err != nil {
				t.Fatal(err)
			}
			if got, _ := k.State().BucketByID(b.ID); got.Epoch != step.epoch {
				t.Errorf("after setting %s to %q, the epoch is %d, want %d", step.document, step.value, got.Epoch, step.epoch)
			}
		}
	})
}
