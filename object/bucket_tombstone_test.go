package object

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

// The first member misses the drop of a tombstone, and the writes that create the key again. Its
// tombstone must not make the bucket look empty.
func TestDeleteBucketFindsAKeyBehindALeftoverTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Enabled)
		putTwice := func() (ids []string) {
			for range 2 {
				info, err := s.put("bkt", "report.pdf", body(1, 10), PutOptions{})
				if err != nil {
					t.Fatal(err)
				}
				ids = append(ids, info.VersionID)
			}
			return ids
		}
		for _, id := range putTwice() {
			if _, err := s.Delete(t.Context(), "bkt", "report.pdf", DeleteOptions{VersionID: &id}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second) // The drives learn that the tombstone is chosen.

		bkt, _ := s.control.Bucket("bkt")
		loc := newKeyLocation(s.control.Layout(), bkt, []byte("report.pdf"))
		g := loc.group
		tombstone, err := s.meta.Read(t.Context(), g, loc.objectAddress(), metadata.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, num := range g.Drives[1:] {
			drive, _ := s.set.Shards(num)
			header := metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch}
			request := &metadata.DropRequest{Header: header, Address: loc.objectAddress(), Ballot: tombstone.Ballot}
			if err := drive.Drop(t.Context(), request); err != nil {
				t.Fatal(err)
			}
		}
		s.down[g.Drives[0]].Store(true)
		putTwice()
		time.Sleep(time.Second)
		s.down[g.Drives[0]].Store(false)

		if err := s.DeleteBucket(t.Context(), "bkt"); !errors.Is(err, ErrBucketNotEmpty) {
			t.Errorf("got %v, want ErrBucketNotEmpty", err)
		}
	})
}
