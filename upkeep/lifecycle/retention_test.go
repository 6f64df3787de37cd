package lifecycle_test

import (
	"testing"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// After lost writes, an upload that was completed can appear to be open.
func TestUploadIsNotAbortedUntilLostWritesAreAcknowledged(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	if _, err := w.Store.CreateUpload(t.Context(), "bkt", "k", object.UploadOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"AbortIncompleteMultipartUpload":{"DaysAfterInitiation":1}}`)
	age(t, w)

	drive, _ := w.Shards(2)
	for want, row := range []string{"detected", "acknowledged"} {
		if err := drive.SetJob(t.Context(), "rolled-back", []byte(row)); err != nil {
			t.Fatal(err)
		}
		w.Pass(3 * day)
		age(t, w)
		if got := w.Healer.Parts.Aging.Status(t.Context()).Done.Uploads; int(got) != want {
			t.Errorf("with a rollback that is %s, %d uploads were aborted, want %d", row, got, want)
		}
	}
}
