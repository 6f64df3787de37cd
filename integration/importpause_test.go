package integration

import (
	"cmp"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/integration/harness"
)

var (
	pauseBaseline = flag.String("pause-baseline", "", "measure the write pause of `import finish`, and compare it with that of this binary")
	pauseDir      = flag.String("pause-dir", "", "keep the data of the write pause benchmark in this directory, and reuse it")
	pauseDelays   = flag.String("pause-delays", "0s,200ms", "delays that the write pause benchmark adds to each listing response")
	pauseRounds   = flag.Int("pause-rounds", 2, "rounds of the write pause benchmark")
)

// TestFinishListsRangesInParallel checks that a finish with several ranges copies the changes in each of
// them, and detects a writer in each of them.
func TestFinishListsRangesInParallel(t *testing.T) {
	t.Parallel()
	needLong(t, "a bucket needs 12,000 versions for three ranges")
	const objects = 12_100
	name := func(i int) string { return fmt.Sprintf("key-%05d", i) }
	m, s := startMinIO(t), start(t, 1)
	source, copied := newImportClient(t, m.addr, minioRootUser, minioRootPassword), newImportClient(t, s.addr, accessKey, secretKey)
	proxy := newFaultySource(t, m.url())
	fillMinIO(t, m, "data", objects, name)
	s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	s.adminExit(0, "import", "start", "old", "--wait")
	s.adminExit(0, "import", "cancel")

	// The deletions include the keys at which the ranges end.
	for _, first := range []int{4020, 8050} {
		inParallel(t, 130, func(i int) error {
			return source.RemoveObject(t.Context(), "data", name(first+i), minio.RemoveObjectOptions{})
		})
	}
	for _, key := range []string{"a", name(4060) + "x", name(6000), "z"} {
		source.put("data", key, "changed")
	}
	var starts atomic.Int32
	together := make(chan struct{})
	late := []string{name(10) + "late", name(4500) + "late", name(8500) + "late"}
	proxy.set(func(resp *http.Response) {
		if !isListing(resp) {
			return
		}
		// The first page of each range is held until all have been read. The keys are then written.
		if n := starts.Add(1); n == 3 {
			for _, key := range late {
				if _, err := source.tryPut("data", key, "x", minio.PutObjectOptions{}); err != nil {
					t.Error(err)
				}
			}
			close(together)
		}
		select {
		case <-together:
		case <-time.After(time.Minute):
			t.Error("the ranges are not listed in parallel")
		}
	})
	wantText(t, s.adminExit(3, "import", "finish", "old"), late...)
	s.adminExit(0, "import", "finish", "old")
	wantSameVersions(t, source.versions("data"), copied.versions("data"))
}

// TestFinishCopiesTagsAndDetectsTheirWriter also counts the listings that include attributes, because they
// dominate the write pause.
func TestFinishCopiesTagsAndDetectsTheirWriter(t *testing.T) {
	t.Parallel()
	m, s := startMinIO(t), start(t, 1)
	source, proxy := minioSite(t, m), newFaultySource(t, m.url())
	for _, bucket := range []string{"unchanged", "changed", "changing"} {
		source.bucket(bucket, false, false)
		source.put(bucket, "key", "data")
	}
	s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	s.adminExit(0, "import", "start", "old", "--skip-identities", "--wait")
	for _, c := range []struct {
		bucket         string
		exit, listings int
	}{{"unchanged", 0, 1}, {"changed", 0, 2}, {"changing", 3, 2}} {
		s.adminExit(0, "import", "cancel")
		if c.bucket != "unchanged" {
			source.tag(c.bucket, "key", "", map[string]string{"n": "0"})
		}
		var listings, writes atomic.Int32
		proxy.set(func(resp *http.Response) {
			query := resp.Request.URL.Query()
			if query.Has("metadata") {
				listings.Add(1)
			}
			if c.bucket == "changing" && query.Has("tagging") {
				source.tag(c.bucket, "key", "", map[string]string{"n": fmt.Sprint(writes.Add(1))})
			}
		})
		s.adminExit(c.exit, "import", "finish", "old", c.bucket)
		if got := int(listings.Load()); got != c.listings {
			t.Errorf("%s: %d listings included attributes, want %d", c.bucket, got, c.listings)
		}
		s.adminExit(c.exit, "compare", "old/"+c.bucket, c.bucket, "--exact")
	}
}

// fillMinIO creates a bucket of small objects. It uploads one, and copies its file for the others.
func fillMinIO(t *testing.T, m *realMinIO, bucket string, objects int, key func(int) string) {
	t.Helper()
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	source.bucket(bucket, false, false)
	source.put(bucket, key(0), strings.Repeat("x", 100))
	meta, err := os.ReadFile(filepath.Join(m.dir, bucket, key(0), "xl.meta"))
	source.ok(err)
	for i := 1; i < objects; i++ {
		dir := filepath.Join(m.dir, bucket, key(i))
		source.ok(os.MkdirAll(dir, 0o755))
		source.ok(os.WriteFile(filepath.Join(dir, "xl.meta"), meta, 0o600))
	}
}

// TestImportPauseBenchmark measures `import finish` with two binaries in turn. Each run starts from a copy
// of the same imported drive.
func TestImportPauseBenchmark(t *testing.T) {
	if *pauseBaseline == "" {
		t.Skip("enable the benchmark with -pause-baseline")
	}
	dir, credentials := cmp.Or(*pauseDir, t.TempDir()), credentialsFile(t, minioRootUser, minioRootPassword)
	minioDir, drive, prepared := filepath.Join(dir, "minio"), filepath.Join(dir, "drive"), filepath.Join(dir, "prepared")
	for _, name := range []string{minioDir, drive} {
		if err := os.MkdirAll(name, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if *importObjects == 0 { // The flag also scales the timeouts.
		t.Fatal("set the size of the bucket, for example with -import-objects 100000")
	}
	objects := *importObjects
	m := startMinIOOn(t, minioDir, "MINIO_SCANNER_SPEED=slowest")
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	if _, err := os.Stat(prepared); err != nil {
		fillMinIO(t, m, "pause", objects, importKey)
	}
	// The baseline formats the drive, so that both binaries can open it. The other binary records the ranges.
	for _, binary := range []string{*pauseBaseline, *exe} {
		s := newServer(t, 0)
		s.dirs, s.exe = []string{drive}, binary
		if _, err := os.Stat(prepared); err == nil {
			break
		}
		s.start()
		s.adminExit(0, "import", "cancel") // An earlier run may have been interrupted.
		s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentials)
		s.adminExit(0, "import", "start", "old", "--skip-identities")
		poll(t, time.Hour, time.Second, "the pass", func() error {
			if out := s.adminExit(0, "import", "status"); !strings.Contains(out, "old: waiting") {
				return fmt.Errorf("the status is %s", out)
			}
			return nil
		})
		s.adminExit(0, "import", "cancel")
		s.stop(time.Minute)
	}
	source.ok(os.WriteFile(prepared, nil, 0o600))
	for text := range strings.SplitSeq(*pauseDelays, ",") {
		delay, err := time.ParseDuration(text)
		source.ok(err)
		for run := range 2 * *pauseRounds {
			m.kill() // This ends the scans that MinIO continues after a listing.
			m.start()
			s, proxy := newServer(t, 1), newFaultySource(t, m.url())
			source.ok(os.CopyFS(s.dirs[0], os.DirFS(drive)))
			s.exe = []string{*pauseBaseline, *exe}[run%2]
			s.start()
			s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentials)
			var requests atomic.Int64
			proxy.set(func(resp *http.Response) {
				if requests.Add(1); isListing(resp) {
					time.Sleep(delay)
				}
			})
			ours, theirs, began := harness.CPUTime(t, s.proc.Pid), harness.CPUTime(t, m.proc.Pid), time.Now()
			wantText(t, s.adminExit(0, "import", "finish", "old"), humanize.Comma(int64(objects)))
			t.Logf("delay %v, %s: pause %.1f s, %d requests, CPU %.1f s in Ostraka and %.1f s in MinIO, peak memory %d MiB",
				delay, []string{"before", "after"}[run%2], time.Since(began).Seconds(), requests.Load(),
				(harness.CPUTime(t, s.proc.Pid) - ours).Seconds(), (harness.CPUTime(t, m.proc.Pid) - theirs).Seconds(), s.highWater()>>20)
			s.kill()
		}
	}
}
