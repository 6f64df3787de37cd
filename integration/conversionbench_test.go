package integration

import (
	"flag"
	"fmt"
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

// TestConversionBenchmark compares the conversion of a volume with a live import from it. One object in
// a hundred has 1 MiB, and the others have 2 KiB. The CPU time of the import includes MinIO's.
func TestConversionBenchmark(t *testing.T) {
	if *conversionObjects == 0 {
		t.Skip("not run without -conversion-objects")
	}
	for _, objects := range []int{*conversionObjects / 10, *conversionObjects} {
		t.Run(fmt.Sprint(objects), func(t *testing.T) {
			converted, imported := inMinIOMode(t, 4), inMinIOMode(t, 4)
			m := converted.startMinIOInstead(t)
			source, large := newImportClient(t, m.addr, volumeUser, volumePassword), string(newBody(1, 1<<20).bytes())
			source.bucket("data", false, false)
			inParallel(t, objects, func(i int) error {
				data := importData(i, 0)
				if i%100 == 0 {
					data = large
				}
				_, err := source.tryPut("data", importKey(i), data, minio.PutObjectOptions{})
				return err
			})
			report := func(name string, s *server, started time.Time, otherCPU time.Duration) {
				t.Logf("%s: %v, CPU %v (MinIO: %v), live heap %d MiB, resident %d MiB", name, time.Since(started).Round(time.Millisecond),
					harness.CPUTime(t, s.proc.Pid)+otherCPU, otherCPU, peakLiveHeap(s.log.String()), s.highWater()>>20)
			}
			converted.env = append(converted.env, "GODEBUG=gctrace=1")
			imported.env = converted.env

			started, minioCPU := time.Now(), harness.CPUTime(t, m.proc.Pid)
			imported.start()
			imported.rootAdmin(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, volumeUser, volumePassword))
			imported.rootAdmin(0, "import", "start", "old")
			imported.rootAdmin(0, "import", "finish", "old")
			report("live import", imported, started, harness.CPUTime(t, m.proc.Pid)-minioCPU)
			imported.kill()
			m.kill()

			started = time.Now()
			converted.launch()
			waitForProcess(t, "the conversion", converted.proc, converted.log, time.Hour, 100*time.Millisecond, func() error { return converted.probe("/-/ready") })
			report("conversion", converted, started, 0)
			if n := len(converted.asMinIORoot().versions("data")); n != objects {
				t.Errorf("the converted bucket has %d objects, want %d", n, objects)
			}
		})
	}
}
