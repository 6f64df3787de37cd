package object

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

func TestUsageCountsStoredData(t *testing.T) {
	ctx := context.Background()
	now := time.Unix(1e9, 0)
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Now = func() time.Time { return now } }})
	s.bucketFor("empty", Unversioned)
	s.bucketFor("plain", Unversioned)
	s.bucketFor("versions", Enabled)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(bucket, key string, n int) string {
		t.Helper()
		info, err := s.put(bucket, key, body(1, n), PutOptions{})
		must(err)
		return info.VersionID
	}
	const many = 57
	s.usage.page = 25
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := w; i < many; i += 8 {
				put("plain", fmt.Sprintf("k%05d", i), 10)
			}
		})
	}
	wg.Wait()
	put("plain", "k00000", 7000)
	put("versions", "a", 100)
	old := put("versions", "a", 200)
	put("versions", "a", 5000)
	put("versions", "b", 30)
	_, err := s.Delete(ctx, "versions", "b", DeleteOptions{})
	must(err)
	_, err = s.Delete(ctx, "versions", "a", DeleteOptions{VersionID: &old})
	must(err)
	up, err := s.CreateUpload(ctx, "versions", "up", UploadOptions{})
	must(err)
	for i := range 2 {
		b := body(uint64(i), 70)
		_, err = s.PutPart(ctx, "versions", "up", up.UploadID, i+1, bytes.NewReader(b), PartOptions{Size: int64(len(b))})
		must(err)
	}
	one := func(n, size int64) []ClassUsage {
		return []ClassUsage{{Class: "STANDARD", Objects: n, Bytes: size}}
	}
	want := []BucketUsage{{Bucket: "empty", Owner: "o"}, {Bucket: "plain", Owner: "o", Objects: many, Versions: many, Bytes: (many-1)*10 + 7000, Classes: one(many, (many-1)*10+7000)},
		{Bucket: "versions", Owner: "o", Objects: 1, Versions: 3, Bytes: 5130, Noncurrent: 2, NoncurrentBytes: 130, DeleteMarkers: 1, Uploads: 1, UploadBytes: 140,
			Classes: []ClassUsage{{"STANDARD", 1, 5000, 2, 130}}}}
	u, err := s.Usage(ctx, false)
	must(err)
	if !reflect.DeepEqual(u.Buckets, want) || !u.At.Equal(now) || !u.Listed {
		t.Fatalf("got %+v at %v, want %+v", u.Buckets, u.At, want)
	}
	// The result is cached for a while, unless the caller requests a fresh one.
	put("empty", "x", 1)
	now = now.Add(usageCacheTime / 2)
	if u, err = s.Usage(ctx, false); err != nil || !reflect.DeepEqual(u.Buckets, want) {
		t.Errorf("after half the time: %+v, %v", u.Buckets, err)
	}
	want[0] = BucketUsage{Bucket: "empty", Owner: "o", Objects: 1, Versions: 1, Bytes: 1, Classes: one(1, 1)}
	if u, err = s.Usage(ctx, true); err != nil || !reflect.DeepEqual(u.Buckets, want) || !u.At.Equal(now) {
		t.Errorf("a fresh count: %+v at %v, %v", u.Buckets, u.At, err)
	}
	put("empty", "y", 1)
	now = now.Add(usageCacheTime)
	want[0] = BucketUsage{Bucket: "empty", Owner: "o", Objects: 2, Versions: 2, Bytes: 2, Classes: one(2, 2)}
	if u, err = s.Usage(ctx, false); err != nil || !reflect.DeepEqual(u.Buckets, want) {
		t.Errorf("after the cache expired, the usage is %+v, %v; want a fresh count", u.Buckets, err)
	}
	stop, cancel := context.WithCancel(ctx)
	cancel()
	now = now.Add(time.Second)
	if _, err := s.Usage(stop, true); err == nil {
		t.Error("a count with a canceled context succeeded, want an error")
	}
}

func TestInterruptedCompletionIsCountedOnce(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	up, err := s.CreateUpload(ctx, "bkt", "k", UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	part, err := s.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(body(1, 70)), PartOptions{Size: 70})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.CompleteUpload(ctx, "bkt", "k", up.UploadID, []CompletedPart{{Number: 1, ETag: part.ETag}}, CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	b, _ := s.control.Bucket("bkt")
	loc, id, _, err := s.locateUpload(ctx, "test", b, "k", up.UploadID, true)
	if err != nil {
		t.Fatal(err)
	}
	// Simulate a power failure after the object was committed but before the upload was marked
	// completed.
	_, err = s.update(ctx, "test", loc, loc.uploadAddress(id), metadata.Operation{}, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		c, next := emptyChange(base), *base.Current
		next.Status = metadata.UploadCompleting
		c.Current = &next
		return c, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	u, err := s.ListUsage(ctx, true)
	want := []BucketUsage{{Bucket: "bkt", Owner: "o", Objects: 1, Versions: 1, Bytes: 70, Classes: []ClassUsage{{Class: "STANDARD", Objects: 1, Bytes: 70}}}}
	if err != nil || !reflect.DeepEqual(u.Buckets, want) {
		t.Errorf("got %+v, %v, want %+v", u.Buckets, err, want)
	}
}
