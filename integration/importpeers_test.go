package integration

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

var importBenchmark = flag.Bool("import-benchmark", false, "compare the import with `rclone sync`; run it alone, on an idle machine")

// TestImportBenchmark copies the same MinIO buckets into new servers with the import and with `rclone sync`,
// at the same concurrency. The buckets are unversioned, because rclone copies only current versions.
func TestImportBenchmark(t *testing.T) {
	if !*importBenchmark {
		t.Skip("enable the benchmark with -import-benchmark")
	}
	m := startMinIO(t)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	const concurrency = "32"
	for _, load := range []struct {
		bucket        string
		objects, size int
	}{{"small", importSize(), 4 << 10}, {"large", max(importSize()/2000, 2), 32 << 20}} {
		source.bucket(load.bucket, false, false)
		data := string(newBody(1, int64(load.size)).bytes())
		inParallel(t, load.objects, func(i int) error {
			_, err := source.tryPut(load.bucket, importKey(i), data, minio.PutObjectOptions{})
			return err
		})
		// measure returns the duration of a copy into a new server. run returns the client's peak memory.
		measure := func(tool string, run func(s *server) (clientMemory int64)) (took time.Duration) {
			t.Run(load.bucket+"/"+tool, func(t *testing.T) {
				s := start(t, 4)
				s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
				syscall.Sync()
				began := time.Now()
				clientMemory := run(s)
				took = time.Since(began)
				t.Logf("%d objects of %d KiB in %.1f s: %.0f objects/s, %.1f MiB/s; peak memory: server %d MiB, client %d MiB",
					load.objects, load.size>>10, took.Seconds(), float64(load.objects)/took.Seconds(),
					float64(load.objects)*float64(load.size)/(1<<20)/took.Seconds(), s.highWater()>>20, clientMemory>>20)
				if got := len(newImportClient(t, s.addr, accessKey, secretKey).versions(load.bucket)); got != load.objects {
					t.Errorf("%d objects were copied, want %d", got, load.objects)
				}
			})
			return took
		}
		rclone := measure("rclone", func(s *server) int64 {
			connection := func(url, key, secret string) string {
				return fmt.Sprintf(":s3,provider=Minio,endpoint='%s',access_key_id=%s,secret_access_key=%s:%s", url, key, secret, load.bucket)
			}
			cmd := exec.CommandContext(t.Context(), "rclone", "sync", "--config", filepath.Join(t.TempDir(), "rclone.conf"), "--metadata",
				"--transfers", concurrency, "--checkers", concurrency, "--checksum",
				connection(m.url(), minioRootUser, minioRootPassword), connection(s.url(), accessKey, secretKey))
			for _, variable := range os.Environ() {
				if !strings.HasPrefix(variable, "AWS_") {
					cmd.Env = append(cmd.Env, variable)
				}
			}
			cmd.Env = append(cmd.Env, "AWS_EC2_METADATA_DISABLED=true")
			if out, err := cmd.CombinedOutput(); err != nil {
				s.t.Fatalf("rclone: %v\n%s", err, out)
			}
			return cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
		})
		imported := measure("import", func(s *server) int64 {
			s.adminExit(0, "import", "start", "old", load.bucket, "--concurrency", concurrency, "--wait")
			return 0
		})
		if imported > rclone {
			t.Errorf("%s objects: the import took %v, and rclone %v", load.bucket, imported, rclone)
		}
	}
}
