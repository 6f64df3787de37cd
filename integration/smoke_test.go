package integration

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

var arm64Exe = flag.String("arm64", "", "`path` of a linux/arm64 binary to test under qemu-user")

// TestSmoke is the end-to-end test of `make test`, so it must need nothing but Go. It stores
// objects with minio-go and reads all of them back after a kill and with drives offline.
func TestSmoke(t *testing.T) {
	t.Parallel()
	smoke(t, *exe, *exe)
}

// TestSmokeOnARM64 passes a store back and forth between this machine's binary and an emulated one.
func TestSmokeOnARM64(t *testing.T) {
	if *arm64Exe == "" {
		t.Skip("not run without -arm64 (make test-arm64)")
	}
	qemu, err := exec.LookPath("qemu-aarch64")
	if err != nil {
		lacking(t, "qemu-aarch64 is not installed")
	}
	emulated := filepath.Join(t.TempDir(), "ostraka")
	if err := os.WriteFile(emulated, fmt.Appendf(nil, "#!/bin/sh\nexec %q %q \"$@\"\n", qemu, *arm64Exe), 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), emulated, "version").CombinedOutput(); !bytes.Contains(out, []byte("linux/arm64")) {
		t.Fatalf("the version of %s is %q (%v), want linux/arm64", *arm64Exe, out, err)
	}
	t.Run("created natively", func(t *testing.T) { smoke(t, *exe, emulated) })
	t.Run("created on arm64", func(t *testing.T) { smoke(t, emulated, *exe) })
}

// smoke runs the binaries first, second and first again on one store. Each reads the objects of the
// previous runs with a drive offline, and so has to decode parity.
func smoke(t *testing.T, first, second string) {
	const bucket = "smoke"
	s := newServer(t, 4)
	s.exe = first
	s.start()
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
	// upload. The objects of odd size are encrypted.
	store := func(prefix string) {
		t.Helper()
		for _, size := range []int64{0, 100, 40 << 10, 40<<10 + 1, 1 << 20, 1<<20 + 1, 11 << 20} {
			key, b := fmt.Sprintf("%s/%d", prefix, size), newBody(rng.Uint64(), size)
			o := minio.PutObjectOptions{PartSize: 5 << 20}
			if size%2 == 1 {
				o.ServerSideEncryption = encrypt.NewSSE()
			}
			_, err := c.PutObject(t.Context(), bucket, key, b, size, o)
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
	s.exe = second
	s.start()
	verify("after a kill and the loss of a drive")
	store("degraded")

	s.kill()
	s.returnDrive(0)
	s.takeDrive(1)
	s.exe = first
	s.start()
	verify("after a second kill, with another drive offline")
}
