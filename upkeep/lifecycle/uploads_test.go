package lifecycle

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// An upload that is being completed when its abort rule becomes due gets an extra day. A running
// completion can then finish, and an interrupted completion is still cleaned up.
func TestCompletingUploadGetsAnExtraDay(t *testing.T) {
	a := &Worker{}
	b := &object.Bucket{
		Config: bucket.Parse(map[string][]byte{bucket.LifecycleDocument: []byte(`{"Rules":[{"ID":"r","Status":"Enabled","Filter":{},"AbortIncompleteMultipartUpload":{"DaysAfterInitiation":1}}]}`)}),
	}
	begun := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	for status, want := range map[metadata.UploadStatus]time.Time{
		metadata.UploadOpen:       time.Date(2027, 3, 3, 0, 0, 0, 0, time.UTC),
		metadata.UploadAborting:   time.Date(2027, 3, 3, 0, 0, 0, 0, time.UTC),
		metadata.UploadCompleting: time.Date(2027, 3, 4, 0, 0, 0, 0, time.UTC),
		metadata.UploadCompleted:  {},
	} {
		r := &record{bucket: b, state: &metadata.State{Current: &metadata.Version{Status: status, ModTime: begun.UnixNano()}}}
		if at := a.abortTime(r); !at.Equal(want) {
			t.Errorf("status %d: %v, want %v", status, at, want)
		}
	}
}
