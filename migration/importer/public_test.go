package importer

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
)

func TestPublicBucketOfAVolumeIsReportedWithoutARemote(t *testing.T) {
	run := &settingsRun{
		store:  &declare.Store{Buckets: func() []bucket.Bucket { return nil }},
		dryRun: true,
		source: &remote.Bucket{Name: "site", MinIO: true},
		public: publicAccess{policyIsPublic: true, block: &bucket.PublicAccessBlock{}},
	}
	_, err := run.block(nil)

	want := []string{"the bucket policy allows public access, as it did in MinIO"}
	if err != nil || !slices.Equal(run.notes, want) {
		t.Errorf("got the notes %q and the error %v, want %q", run.notes, err, want)
	}
}
