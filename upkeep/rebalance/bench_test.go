package rebalance_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// benchmarkRebuild replaces one of four in-memory drives (2+2) that hold objectCount objects, and
// reports the rebuild's cost per object, excluding the integrity check that follows.
func benchmarkRebuild(b *testing.B, objectCount, size int) {
	w := newWorldOf(b, object.Unversioned, 4)
	for i := range objectCount {
		w.Put(fmt.Sprintf("k%07d", i), size)
	}
	w.Heal()
	w.Replace(1, 5)
	b.SetBytes(int64(objectCount) * int64(size))
	b.ResetTimer()
	started, cpuBefore := time.Now(), cpuTime()
	driveNum := uint16(5)
	for i := range b.N {
		if i > 0 {
			b.StopTimer()
			w.Replace(driveNum, driveNum+1)
			driveNum++
			b.StartTimer()
		}
		if err := w.Healer.Parts.Rebuilds.Work(context.Background(), w.Healer.Parts.Moves.PartitionsBlocked); err != nil {
			b.Fatal(err)
		}
		if len(w.Replaces.List()) > 0 {
			b.Fatalf("the rebuild did not finish: %+v", w.Healer.Status())
		}
	}
	b.StopTimer()
	objects := float64(objectCount) * float64(b.N)
	b.ReportMetric(float64((cpuTime()-cpuBefore).Microseconds())/objects, "cpu-µs/object")
	b.ReportMetric(float64(time.Since(started).Microseconds())/objects, "µs/object")
}

func BenchmarkRebuildSmall(b *testing.B) {
	for _, size := range []int{100, 4 << 10} {
		b.Run(fmt.Sprint(size, " bytes"), func(b *testing.B) { benchmarkRebuild(b, 10_000, size) })
	}
}

func BenchmarkRebuildLarge(b *testing.B) {
	b.Run("8 MiB", func(b *testing.B) { benchmarkRebuild(b, 8, 8<<20) })
}
