package integration

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

func salvageKey(i int) string { return fmt.Sprintf("photos/%04d/IMG_%07d.jpg", i/1000, i) }

func putForSalvage(b *testing.B, s *server, bucket string, from, to, size int) {
	c, data := minioGoClient(b, s.addr, accessKey, secretKey), bytes.Repeat([]byte{7}, size)
	inParallel(b, to-from, func(i int) error {
		_, err := c.PutObject(b.Context(), bucket, salvageKey(from+i), bytes.NewReader(data), int64(size),
			minio.PutObjectOptions{DisableMultipart: true, DisableContentSha256: true})
		return err
	})
}

// lineCounter counts the lines that are written to it.
type lineCounter int

func (n *lineCounter) Write(p []byte) (int, error) {
	*n += lineCounter(bytes.Count(p, []byte{'\n'}))
	return len(p), nil
}

// measureSalvage stops the server, salvages its objects, and starts it again. The target is in
// memory, so that the result does not depend on another disk.
func measureSalvage(b *testing.B, s *server, objects int) (took time.Duration, peakMiB float64) {
	s.stop(time.Minute)
	defer s.start()
	target, err := os.MkdirTemp("/dev/shm", "salvage-")
	if err != nil {
		b.Fatal(err)
	}
	defer os.RemoveAll(target)
	var lines lineCounter
	cmd := exec.CommandContext(b.Context(), *exe, append([]string{"salvage", "--to", target}, s.dirs...)...)
	cmd.Stdout = &lines
	begin := time.Now()
	if err := cmd.Run(); err != nil || int(lines) != objects {
		b.Fatalf("salvage reported %d of %d objects: %v", lines, objects, err)
	}
	return time.Since(begin), float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) / 1024
}

// BenchmarkSalvageMemory needs 5 GB in /dev/shm.
func BenchmarkSalvageMemory(b *testing.B) {
	for b.Loop() {
		s := start(b, 2)
		bucket, stored := s.bucket(b, "photos"), 0
		for _, objects := range []int{100_000, 1_000_000} {
			putForSalvage(b, s, bucket, stored, objects, 100)
			_, peak := measureSalvage(b, s, objects)
			b.ReportMetric(peak, fmt.Sprintf("MiB/%d-objects", objects))
			stored = objects
		}
	}
}

// BenchmarkSalvageRate alternates between downloading and salvaging the same large objects.
func BenchmarkSalvageRate(b *testing.B) {
	const objects, size = 16, 64 << 20
	s := start(b, 4)
	bucket, c := s.bucket(b, "videos"), minioGoClient(b, s.addr, accessKey, secretKey)
	putForSalvage(b, s, bucket, 0, objects, size)
	var getting, salvaging time.Duration
	for b.Loop() {
		begin := time.Now()
		inParallel(b, objects, func(i int) error {
			body, _, _, err := minio.Core{Client: c}.GetObject(b.Context(), bucket, salvageKey(i), minio.GetObjectOptions{})
			if err != nil {
				return err
			}
			defer body.Close()
			_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20))
			return err
		})
		getting += time.Since(begin)
		took, _ := measureSalvage(b, s, objects)
		salvaging += took
	}
	total := float64(b.N * objects * size >> 20)
	b.ReportMetric(total/getting.Seconds(), "GET-MiB/s")
	b.ReportMetric(total/salvaging.Seconds(), "salvage-MiB/s")
}
