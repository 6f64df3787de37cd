package clustertest

import (
	"testing"

	"github.com/ostraka/ostraka/bucket"
)

func TestFencingDocumentsStartAnEpoch(t *testing.T) {
	for _, d := range bucket.Declarations() {
		table := New(nil)
		created, err := table.CreateBucket(t.Context(), bucket.Bucket{Name: "aaa", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		if err := table.SetBucketConfig(t.Context(), created.ID, d.Name, []byte("value")); err != nil {
			t.Fatal(err)
		}
		changed, _ := table.Bucket("aaa")
		if got, want := changed.Epoch > created.Epoch, d.Fence != bucket.NoFence; got != want {
			t.Errorf("setting %s starts an epoch: %v, want %v", d.Name, got, want)
		}
	}
}
