package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
)

// BenchmarkWidening widens a server with one drive to 2+1, while clients list the bucket and add keys.
// It measures the plan alone, or together with the re-encoding that follows. Run it with -benchtime 1x.
func BenchmarkWidening(b *testing.B) {
	for _, extent := range []string{"plan", "whole"} {
		for _, objects := range []int{100_000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", extent, objects), func(b *testing.B) {
				for range b.N {
					benchmarkWidening(b, objects, extent == "whole")
				}
			})
		}
	}
}

// wideningBenchmark is a server with one bucket.
type wideningBenchmark struct {
	*testing.B
	server *stack
	bucket object.Bucket

	objects        int // the number of objects before the plan
	listings       int
	slowestListing time.Duration
}

func benchmarkWidening(b *testing.B, objects int, includesReencoding bool) {
	b.StopTimer()
	w := &wideningBenchmark{B: b, objects: objects}
	dirs := []string{b.TempDir(), b.TempDir(), b.TempDir()}
	w.start(dirs[:1])
	var err error
	w.bucket, err = w.server.engine.Objects.CreateBucket(b.Context(), "photos", object.CreateBucketOptions{Owner: w.server.account()})
	w.check(err)
	w.fill(objects)
	w.check(w.server.close(b.Context()))

	w.start(dirs)
	defer func() { w.check(w.server.close(context.Background())) }()
	planner := w.server.newPlanner(slog.New(slog.DiscardHandler))
	for _, dir := range dirs[1:] {
		_, err := planner.AddDrive(b.Context(), dir, true)
		w.check(err)
	}

	b.StartTimer()
	before := w.cpuTime()
	request := adminapi.ApplyRequest{Layout: w.server.control.State().Layout().Number(), PlanRequest: adminapi.PlanRequest{Profile: "2+1"}}
	_, err = planner.Apply(b.Context(), request)
	w.check(err)
	w.serveUntil(w.hasPlanEnded)
	b.ReportMetric((w.cpuTime() - before).Seconds(), "plan-cpu-s")
	move := w.job(health.KindMove)
	b.ReportMetric(move.LongestPause.Seconds(), "longest-pause-s")
	b.ReportMetric(float64(move.Swaps), "batches")

	if includesReencoding {
		w.serveUntil(func() bool { return w.job(health.KindRecode).Shards >= int64(objects) })
		b.ReportMetric((w.cpuTime() - before).Seconds(), "total-cpu-s")
	}
	b.ReportMetric(float64(w.listings), "listings")
	b.ReportMetric(w.slowestListing.Seconds(), "slowest-listing-s")
	b.StopTimer()
}

func (w *wideningBenchmark) hasPlanEnded() bool {
	state := w.server.control.State()
	_, open := state.Plan()
	return !open && state.Layout().Narrow() == 0
}

// job returns the running or finished job of a kind, or the zero value.
func (w *wideningBenchmark) job(kind string) health.Job {
	for _, job := range w.server.engine.Healer.Status().Jobs {
		if job.Kind == kind {
			return job
		}
	}
	return health.Job{}
}

func (w *wideningBenchmark) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *wideningBenchmark) start(dirs []string) {
	cfg := testConfig(dirs...)
	log := slog.New(slog.DiscardHandler)
	limits := resources.Divide(cfg, resources.HeapLimit(), new(doctor.LastingProblems), log)
	var err error
	w.server, err = open(w.Context(), nil, cfg, nil, processInfo{}, limits, func(string) {}, log)
	w.check(err)
}

func (w *wideningBenchmark) cpuTime() time.Duration {
	var usage syscall.Rusage
	w.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// put writes the object with the given number, which has 100 bytes.
func (w *wideningBenchmark) put(number int) error {
	key := fmt.Sprintf("%04d/IMG_%07d.jpg", number/1000, number)
	data := strings.Repeat(key, 5)
	_, err := w.server.engine.Objects.Put(w.Context(), w.bucket, key, strings.NewReader(data), object.PutOptions{Size: int64(len(data))})
	return err
}

func (w *wideningBenchmark) fill(objects int) {
	var written atomic.Int64
	var writers sync.WaitGroup
	for range 64 {
		writers.Go(func() {
			for number := int(written.Add(1)); number <= objects; number = int(written.Add(1)) {
				if err := w.put(number); err != nil {
					w.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
}

// serveUntil lists a page and adds a key, up to four times per second. No request may fail.
func (w *wideningBenchmark) serveUntil(done func() bool) {
	ticks := time.Tick(250 * time.Millisecond)
	for deadline := time.Now().Add(time.Hour); time.Now().Before(deadline); <-ticks {
		if done() {
			return
		}

		started := time.Now()
		page, err := w.server.engine.Objects.List(w.Context(), w.bucket, object.ListOptions{Limit: 1000})
		if err != nil || len(page.Objects) != 1000 {
			w.Fatalf("a listing returned %d objects and the error %v, want 1,000 objects", len(page.Objects), err)
		}
		w.slowestListing = max(w.slowestListing, time.Since(started))
		w.listings++
		w.check(w.put(w.objects + w.listings))
	}
	w.Fatal("the widening has not finished within an hour")
}
