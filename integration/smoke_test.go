package integration

import (
	"fmt"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// TestSmoke is the end-to-end test of `make test`, so it must need nothing but Go. It stores
// objects with minio-go and reads all of them back after a kill and with drives offline.
func TestSmoke(t *testing.T) {
	t.Parallel()
	const bucket = "smoke"
	s := start(t, 4)
	c, err := minio.New(s.addr, &minio.Options{
		Creds:  credentials.NewStaticV4(accessKey, secretKey, ""),
		Region: region,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}

	rng := random(28)
	stored := map[string]*body{}
	// The sizes cover an empty object, a copied one, inline shards, shard files and a multipart
	// upload.
	store := func(prefix string) {
		t.Helper()
		for _, size := range []int64{0, 100, 40 << 10, 1 << 20, 11 << 20} {
			key, b := fmt.Sprintf("%s/%d", prefix, size), newBody(rng.Uint64(), size)
			_, err := c.PutObject(t.Context(), bucket, key, b, size, minio.PutObjectOptions{PartSize: 5 << 20})
			if err != nil {
				t.Fatalf("PUT %s: %v", key, err)
			}
			stored[key] = b
		}
	}
	verify := func(when string) {
		t.Helper()
		listed := 0
		for o := range c.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Recursive: true}) {
			want := stored[o.Key]
			if o.Err != nil || want == nil {
				t.Fatalf("%s: the listing returned key %q, error %v", when, o.Key, o.Err)
			}
			listed++
			r, err := c.GetObject(t.Context(), bucket, o.Key, minio.GetObjectOptions{})
			if err != nil {
				t.Fatalf("%s: GET %s: %v", when, o.Key, err)
			}
			got, n, err := sum(r)
			r.Close()
			if err != nil || got != want.sum() {
				t.Fatalf("%s: GET %s: %d bytes with checksum %s, error %v; want %d bytes with checksum %s",
					when, o.Key, n, got, err, want.n, want.sum())
			}
		}
		if listed != len(stored) {
			t.Fatalf("%s: listed %d objects, want %d", when, listed, len(stored))
		}
	}

	store("healthy")
	verify("with all drives")

	// Restarting empties the read cache, so the following reads come from the remaining drives.
	s.kill()
	s.takeDrive(0)
	s.start()
	verify("after a kill and the loss of a drive")
	store("degraded")

	s.kill()
	s.returnDrive(0)
	s.takeDrive(1)
	s.start()
	verify("after a second kill, with another drive offline")
}
