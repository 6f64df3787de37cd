package object

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// Drives return three names per reply, and one reply fails with a stale epoch, which forces a
// retry. The test fails each reply in turn, and the page must always contain each name exactly
// once.
func TestRetriedListPageResumes(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bucket", Unversioned)
	b, err := s.Store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	up, err := s.Store.CreateUpload(t.Context(), b, "parts", UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 12 {
		if _, err := s.put("bucket", fmt.Sprintf("%02d", i)+[]string{"", "/a"}[i%2], nil, PutOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Store.PutPart(t.Context(), b, "parts", up.UploadID, i+1, strings.NewReader("p"), PartOptions{Size: 1}); err != nil {
			t.Fatal(err)
		}
	}
	for name, list := range map[string]func() (any, error){
		"all keys":             func() (any, error) { return s.Store.List(t.Context(), b, ListOptions{Limit: 100}) },
		"a full page":          func() (any, error) { return s.Store.List(t.Context(), b, ListOptions{Limit: 6}) },
		"keys and prefixes":    func() (any, error) { return s.Store.List(t.Context(), b, ListOptions{Limit: 9, Delimiter: "/"}) },
		"a page that fits all": func() (any, error) { return s.Store.List(t.Context(), b, ListOptions{Limit: 12, Delimiter: "/"}) },
		"parts":                func() (any, error) { return s.Store.ListParts(t.Context(), b, "parts", up.UploadID, 0, 100) },
	} {
		s.listed.Store(nil)
		want, err := list()
		if err != nil {
			t.Fatal(err)
		}
		for stale := int32(0); ; stale++ {
			var answers atomic.Int32
			change := func(r *metadata.ScanReply) {
				if len(r.Entries) >= 3 {
					r.Entries, r.Truncated = r.Entries[:3], len(r.Entries) > 3 || r.Truncated
				}
				if answers.Add(1) == stale+1 {
					r.Over = []record.EndedEpoch{{Partition: 0, Epoch: 1 << 40}}
				}
			}
			s.listed.Store(&change)
			if got, err := list(); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, response %d is stale: %v\ngot  %+v\nwant %+v", name, stale, err, got, want)
			}
			if answers.Load() <= stale { // Every reply has had its turn to fail.
				if stale < 4 {
					t.Errorf("%s took only %d replies, so no retry started in the middle of a page", name, stale)
				}
				break
			}
		}
	}
}
