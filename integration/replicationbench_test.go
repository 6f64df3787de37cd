package integration

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/integration/harness"
)

var (
	replicationBenchmark = flag.Bool("replication-benchmark", false, "measure replication; run it alone, on an idle machine")
	replicationObjects   = flag.Int("replication-objects", 100_000, "number of objects in the backlog of the replication benchmark")
	replicationRate      = flag.Int("replication-rate", 100, "PUTs per second while the replication lag is measured")
	replicationDuration  = flag.Duration("replication-duration", 30*time.Second, "how long the replication lag is measured")
)

const benchmarkObjectSize = 4 << 10

// TestReplicationLagBenchmark measures the time from the response to a PUT until the destination's
// event for that object reaches a listener.
func TestReplicationLagBenchmark(t *testing.T) {
	if !*replicationBenchmark {
		t.Skip("enable the benchmark with -replication-benchmark")
	}
	from, to := ostrakaSite(t, start(t, 4)), ostrakaSite(t, start(t, 4))
	from.bucket("lag", true, false)
	to.bucket("lag", true, false)
	from.connect(to, to.url)
	from.addRule("lag")
	var arrived sync.Map // times by key
	events := to.ListenBucketNotification(t.Context(), "lag", "", "", []string{"s3:ObjectCreated:*"})
	go func() {
		for info := range events {
			for _, record := range info.Records {
				arrived.LoadOrStore(record.S3.Object.Key, time.Now())
			}
		}
	}()
	await := func(key string) error {
		if _, ok := arrived.Load(key); !ok {
			return fmt.Errorf("no event for %s", key)
		}
		return nil
	}
	poll(t, time.Minute, 200*time.Millisecond, "the listener to start", func() error {
		from.put("lag", "warm-up", "")
		return await("warm-up")
	})

	data, interval := string(newBody(1, benchmarkObjectSize).bytes()), time.Second/time.Duration(*replicationRate)
	written := make([]time.Time, *replicationDuration/interval)
	began := time.Now()
	inParallel(t, len(written), func(i int) error {
		<-time.After(time.Until(began.Add(time.Duration(i) * interval)))
		_, err := from.tryPut("lag", fmt.Sprint(i), data, minio.PutObjectOptions{})
		written[i] = time.Now()
		return err
	})
	rate := float64(len(written)) / time.Since(began).Seconds()
	lags := make([]time.Duration, len(written))
	for i := range lags {
		poll(t, time.Minute, 10*time.Millisecond, "the replicas", func() error { return await(fmt.Sprint(i)) })
		at, _ := arrived.Load(fmt.Sprint(i))
		lags[i] = max(at.(time.Time).Sub(written[i]), 0).Round(time.Millisecond)
	}
	slices.Sort(lags)
	p99 := lags[len(lags)*99/100]
	t.Logf("%d objects of 4 KiB at %.0f per second: lag p50 %v, p99 %v, maximum %v",
		len(lags), rate, lags[len(lags)/2], p99, lags[len(lags)-1])
	if p99 >= time.Second {
		t.Errorf("the lag at p99 is %v, want less than 1s", p99)
	}
}

// TestReplicationBacklogBenchmark replicates the existing objects of a bucket, from Ostraka to Ostraka
// and from MinIO to MinIO. Each server has one drive. The time runs from the new rule until the
// destination has all objects. MinIO is given a resync, because it would otherwise wait for its scanner.
func TestReplicationBacklogBenchmark(t *testing.T) {
	if !*replicationBenchmark {
		t.Skip("enable the benchmark with -replication-benchmark")
	}
	objects, data := *replicationObjects, string(newBody(1, benchmarkObjectSize).bytes())
	key := func(i int) string { return fmt.Sprintf("dir%04d/object-%07d", i/1000, i) }
	// measure fills the source and restarts it, so that its peak memory excludes the uploads.
	measure := func(t *testing.T, from, to *replicationSite, replicate func(), memory func() (source, destination int64)) time.Duration {
		from.bucket("backlog", true, false)
		to.bucket("backlog", true, false)
		inParallel(t, objects, func(i int) error {
			_, err := from.tryPut("backlog", key(i), data, minio.PutObjectOptions{})
			return err
		})
		from.kill()
		from.start()
		syscall.Sync()
		began := time.Now()
		replicate()
		// Both stores work roughly in key order. Polling samples is cheaper than listing the bucket.
		limit := time.Minute + time.Duration(objects)*50*time.Millisecond
		for i := 0; i < objects; i++ {
			if i%max(objects/100, 1) == 0 || i >= objects-50 {
				poll(t, limit, 100*time.Millisecond, "the backlog to drain", func() error {
					_, err := to.StatObject(t.Context(), "backlog", key(i), minio.StatObjectOptions{})
					return err
				})
			}
		}
		var took time.Duration
		var source, destination int64
		poll(t, limit, time.Second, "the destination to list all objects", func() error {
			took = time.Since(began)
			source, destination = memory()
			if n := len(to.versions("backlog")); n != objects {
				return fmt.Errorf("it lists %d of %d objects", n, objects)
			}
			return nil
		})
		t.Logf("%d objects of 4 KiB in %.1f s: %.0f objects/s; peak memory: source %d MiB, destination %d MiB",
			objects, took.Seconds(), float64(objects)/took.Seconds(), source>>20, destination>>20)
		return took
	}
	var ours, theirs time.Duration
	t.Run("Ostraka", func(t *testing.T) {
		from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
		from.connect(to, to.url)
		ours = measure(t, from, to, func() { from.addRule("backlog", "--existing") },
			func() (int64, int64) { return from.server.highWater(), to.server.highWater() })
	})
	t.Run("MinIO", func(t *testing.T) {
		from, to := startMinIO(t), startMinIO(t)
		mc := from.mc()
		peak := func(m *realMinIO) int64 { return harness.Memory(t, m.proc.Pid, "VmHWM") }
		theirs = measure(t, minioSite(t, from), minioSite(t, to), func() {
			mc.run("replicate", "add", "s/backlog", "--priority", "1",
				"--remote-bucket", "http://"+minioRootUser+":"+minioRootPassword+"@"+to.addr+"/backlog")
			rules, err := from.client().GetBucketReplication(t.Context(), "backlog")
			if err != nil || len(rules.Rules) != 1 {
				t.Fatalf("MinIO has the rules %+v, %v", rules, err)
			}
			mc.run("replicate", "resync", "start", "s/backlog", "--remote-bucket", rules.Rules[0].Destination.Bucket)
		}, func() (int64, int64) { return peak(from), peak(to) })
	})
	if theirs > 0 && ours > theirs {
		t.Errorf("Ostraka took %v, and MinIO %v", ours, theirs)
	}
}
