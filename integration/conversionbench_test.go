package integration

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/integration/harness"
)

var conversionObjects = flag.Int("conversion-objects", 0, "run the conversion benchmark with this `number` of objects, and with a tenth of it")

// peakLiveHeap returns the largest live heap in MiB that the output of GODEBUG=gctrace=1 reports.
func peakLiveHeap(log string) (peak int) {
	for _, match := range regexp.MustCompile(`\d+->\d+->(\d+) MB`).FindAllStringSubmatch(log, -1) {
		n, _ := strconv.Atoi(match[1]) // The pattern matches only digits.
		peak = max(peak, n)
	}
	return peak
}

// fillBenchmarkVolume stores objects in the bucket "data" of a MinIO server. One object in a hundred has
// 1 MiB, and the others have 2 KiB. Only the first hundred are uploaded. The others are copies of their
// files, which is many times faster.
func fillBenchmarkVolume(t *testing.T, m *realMinIO, dirs []string, objects int) {
	source := newImportClient(t, m.addr, volumeUser, volumePassword)
	source.bucket("data", false, false)
	inParallel(t, 100, func(i int) error {
		data := importData(i, 0)
		if i == 0 {
			data = string(newBody(1, 1<<20).bytes())
		}
		_, err := source.tryPut("data", importKey(i), data, minio.PutObjectOptions{})
		return err
	})
	inParallel(t, objects-100, func(i int) (err error) {
		for _, dir := range dirs {
			err = cmp.Or(err, os.CopyFS(filepath.Join(dir, "data", importKey(100+i)), os.DirFS(filepath.Join(dir, "data", importKey(i%100)))))
		}
		return err
	})
}

// TestConversionBenchmark compares the conversion of a volume with a live import from it. The CPU time of
// the import includes MinIO's.
func TestConversionBenchmark(t *testing.T) {
	if *conversionObjects < 1000 {
		t.Skip("not run without -conversion-objects 1000 or more")
	}
	for _, objects := range []int{*conversionObjects / 10, *conversionObjects} {
		t.Run(fmt.Sprint(objects), func(t *testing.T) {
			converted, imported := inMinIOMode(t, 4), inMinIOMode(t, 4)
			m := converted.startMinIOInstead(t)
			fillBenchmarkVolume(t, m, converted.dirs, objects)
			report := func(t *testing.T, s *server, started time.Time, otherCPU time.Duration) {
				t.Logf("%v, CPU %v (MinIO: %v), live heap %d MiB, resident %d MiB", time.Since(started).Round(time.Millisecond),
					harness.CPUTime(t, s.proc.Pid)+otherCPU, otherCPU, peakLiveHeap(s.log.String()), s.highWater()>>20)
				if n := len(s.asMinIORoot().versions("data")); n != objects {
					t.Errorf("the bucket has %d objects, want %d", n, objects)
				}
				s.kill()
			}
			converted.env = append(converted.env, "GODEBUG=gctrace=1")
			imported.env = converted.env

			t.Run("import", func(t *testing.T) {
				started, minioCPU := time.Now(), harness.CPUTime(t, m.proc.Pid)
				imported.start()
				imported.rootAdmin(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, volumeUser, volumePassword))
				imported.rootAdmin(0, "import", "start", "old")
				imported.rootAdmin(0, "import", "finish", "old")
				report(t, imported, started, harness.CPUTime(t, m.proc.Pid)-minioCPU)
			})
			m.kill()
			backdateMinIO(t, converted.dirs...)
			t.Run("conversion", func(t *testing.T) {
				started := time.Now()
				converted.launch()
				waitForProcess(t, "the conversion", converted.proc, converted.log, time.Hour, time.Second, func() error { return converted.probe("/-/ready") })
				report(t, converted, started, 0)
			})
		})
	}
}
