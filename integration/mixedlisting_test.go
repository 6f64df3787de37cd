package integration

import (
	"slices"
	"testing"

	"github.com/minio/minio-go/v7"
)

// Nodes with several drives merge listings, which releases before 0.4.0 cannot do. Every node must
// list the same names before, during and after an upgrade.
func TestListingsDuringAnUpgrade(t *testing.T) {
	eachRelease(t, func(t *testing.T, _ *release, old string) {
		body := randomBody(1, 100)
		all := formerClusterOf(t, old, 2, body)
		for _, key := range []string{"a/1", "a/2", "b", "c/1"} {
			all[0].put("bucket", key, body)
		}
		list := func() {
			t.Helper()
			for i := range 8 * len(all) { // Each node rotates through eight sets of drives.
				var got []string
				for o := range all[i/8].minio().ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{}) {
					if o.Err != nil {
						t.Fatalf("node %d: %v", i/8, o.Err)
					}
					got = append(got, o.Key)
				}
				slices.Sort(got)
				if want := []string{"a/", "b", "c/", "k"}; !slices.Equal(got, want) {
					t.Fatalf("node %d lists %q, want %q", i/8, got, want)
				}
			}
		}
		for _, m := range all {
			m.becomes("")
			list()
		}
		if out, stderr, err := all[0].ostraka("admin", "cluster", "finalize"); err != nil {
			t.Fatalf("finalize: %v: %s%s", err, out, stderr)
		}
		list()
	})
}
