package disk

import (
	"slices"
	"sync/atomic"
	"time"
)

// LatencyBounds are the upper bounds of the buckets of a Latency.
var LatencyBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// Latency is a histogram of the durations of completed operations.
type Latency struct {
	// Buckets counts each operation under the first bound that it does not exceed. The last bucket
	// has no bound.
	Buckets [len(LatencyBounds) + 1]uint64
	Total   time.Duration
}

// Count returns the number of operations.
func (l Latency) Count() (n uint64) {
	for _, count := range l.Buckets {
		n += count
	}
	return n
}

// Since returns the histogram of the operations that were recorded after the given earlier snapshot
// of l was taken.
func (l Latency) Since(earlier Latency) Latency {
	for i, count := range earlier.Buckets {
		l.Buckets[i] -= count
	}
	l.Total -= earlier.Total
	return l
}

// Latencies holds the latencies of a drive since it was opened.
type Latencies struct {
	Read, Write Latency // of shard files
	// UncachedRead is Read without the reads of hot shards, which say little about the disk.
	UncachedRead Latency
	// Metadata covers all other calls: those to the metadata database, which also stores small
	// objects, and those that create, open, sync or delete a shard file.
	Metadata Latency
}

// Latencies returns the drive's latencies. It does not block.
func (d *Drive) Latencies() Latencies {
	return Latencies{
		Read:         d.stats.reads.load(),
		UncachedRead: d.stats.uncachedReads.load(),
		Write:        d.stats.writes.load(),
		Metadata:     d.stats.calls.load(),
	}
}

// latencyRecorder is a Latency that is safe for concurrent use.
type latencyRecorder struct {
	buckets [len(LatencyBounds) + 1]atomic.Uint64
	total   atomic.Int64
}

// record adds an operation that started at the given time and has just finished.
func (r *latencyRecorder) record(began time.Time) {
	took := time.Since(began)
	i, _ := slices.BinarySearch(LatencyBounds[:], took)
	r.buckets[i].Add(1)
	r.total.Add(int64(took))
}

func (r *latencyRecorder) load() (l Latency) {
	for i := range r.buckets {
		l.Buckets[i] = r.buckets[i].Load()
	}
	l.Total = time.Duration(r.total.Load())
	return l
}
