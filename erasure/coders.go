package erasure

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/reedsolomon"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
)

// Sink receives one shard file.
//
// Write is called sequentially, from one goroutine at a time. p is valid only during the call, and
// its length and memory address are multiples of Align. No Write starts after Encode or Rebuild has
// returned. However, if the sink was reported with ErrLagging, a hung Write may still be running,
// and the code that closes the sink must allow for that. Ostraka's own drives implement
// bufpool.SharedWriter, which Encode calls instead, so that they can keep p without a copy.
type Sink interface {
	Write(ctx context.Context, p []byte) error
}

// Source reads a shard file. ReadAt has the contract of io.ReaderAt and may be called concurrently.
// The offset, the buffer's length and the buffer's memory address are multiples of Align. Close is
// called once, after the last ReadAt has returned.
type Source interface {
	ReadAt(ctx context.Context, p []byte, off int64) (int, error)
	Close() error
}

// PendingSource is a Source that may be read while its shard is still being opened, as on another
// node. If opening fails, reads return that error. Each read takes a round trip, so the reader sends
// independent ones at the same time.
type PendingSource interface {
	Source
	// WaitOpen waits until the shard is open. Its errors are those of Open.
	WaitOpen(ctx context.Context) error
}

// CachedSource is a Source whose file may be in memory.
type CachedSource interface {
	Source
	// ReadCached is like ReadAt, but never waits for a disk. It reports whether it has filled p. A
	// result of false says nothing about the shard.
	ReadCached(p []byte, off int64) bool
}

// Open is a function that opens one shard for reading. An error of kind errs.NotFound or
// errs.Corrupt means that the shard needs repair. Any other error means that the shard is currently
// unreachable. The function may be called concurrently for different shards. ctx lives as long as
// the reader, so a Source may retain it.
type Open func(ctx context.Context, shard int) (Source, error)

// Coders holds the state that all encoding and decoding streams share: one codec per profile, the
// buffer pool, a read latency estimate, and a count of goroutines. The count includes goroutines
// that outlive their stream because a drive hangs. Create one Coders per process. It is safe for
// concurrent use.
type Coders struct {
	pool    *bufpool.Pool
	codecs  sync.Map // Profile → reedsolomon.Encoder
	latency latency
	late    atomic.Int64 // hedged reads that have not finished

	running atomic.Int64
	awaited atomic.Bool // set before Wait first reads running; until then, goroutines skip mu

	// mu guards idle.
	mu   sync.Mutex
	idle chan struct{} // closed when running drops to 0; nil if there is no waiter
}

// NewCoders returns a Coders that takes its buffers from pool. If pool is nil, it creates a private
// pool.
func NewCoders(pool *bufpool.Pool) *Coders {
	if pool == nil {
		pool = bufpool.New(bufpool.Options{})
	}
	return &Coders{pool: pool}
}

// codersOr returns c if it is not nil, and a new private Coders otherwise. The returned release
// function frees the idle buffers of a private Coders, and does nothing for c.
func codersOr(c *Coders) (_ *Coders, release func()) {
	if c != nil {
		return c, func() {}
	}
	c = NewCoders(nil)
	return c, c.pool.Close
}

// Wait blocks until ctx is done or every goroutine started for a stream has returned, including
// goroutines that were abandoned in a hung call.
func (c *Coders) Wait(ctx context.Context) error {
	c.awaited.Store(true)
	c.mu.Lock()
	if c.running.Load() == 0 {
		c.mu.Unlock()
		return nil
	}
	if c.idle == nil {
		c.idle = make(chan struct{})
	}
	idle := c.idle
	c.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return errs.Wrap("erasure.Wait", ctx.Err())
	}
}

// Running returns the number of goroutines that streams have started and that have not exited yet.
// If no stream is active, all of them are hung.
func (c *Coders) Running() int { return int(c.running.Load()) }

// spawn runs f on a goroutine that Wait waits for.
func (c *Coders) spawn(f func()) {
	c.running.Add(1)
	go func() {
		defer func() {
			if c.running.Add(-1) > 0 || !c.awaited.Load() {
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.running.Load() == 0 && c.idle != nil {
				close(c.idle)
				c.idle = nil
			}
		}()
		f()
	}()
}

// codec returns the codec for p. Codecs are deterministic and safe for concurrent use, so it is
// harmless if two goroutines race to create one.
func (c *Coders) codec(p Profile) (reedsolomon.Encoder, error) {
	if rs, ok := c.codecs.Load(p); ok {
		return rs.(reedsolomon.Encoder), nil
	}
	// Encoding a stripe takes less time than dispatching it to other goroutines.
	rs, err := reedsolomon.New(int(p.Data), int(p.Parity), reedsolomon.WithMaxGoroutines(1))
	if err != nil {
		return nil, errs.As("erasure.codec", errs.Invalid, err)
	}
	c.codecs.Store(p, rs)
	return rs, nil
}

// encode computes the parity shards in the given slice from its data shards. All shards must have
// the same length.
func (c *Coders) encode(p Profile, shards [][]byte) error {
	if p.Parity == 0 || len(shards[0]) == 0 {
		return nil
	}
	rs, err := c.codec(p)
	if err != nil {
		return err
	}
	return errs.Wrap("erasure.encode", rs.Encode(shards))
}

// reconstruct computes the shards whose entry in the []bool argument is true. Each missing shard
// must be passed as a slice of length 0 with enough capacity for the result.
func (c *Coders) reconstruct(p Profile, shards [][]byte, required []bool) error {
	rs, err := c.codec(p)
	if err != nil {
		return err
	}
	return errs.Wrap("erasure.reconstruct", rs.ReconstructSome(shards, required))
}

// latency estimates the 95th percentile of the latency of reading up to 1 MiB.
// A sample above the estimate raises it by a
// small step, and a sample below lowers it by 1/19 of that step.
type latency struct{ p95 atomic.Int64 }

const (
	hedgeStart = 100 * time.Millisecond // used until the first sample
	hedgeMin   = 10 * time.Millisecond  // below this, hedging costs more than it saves
	hedgeMax   = 2 * time.Second
)

func (l *latency) observe(d time.Duration) {
	// Concurrent updates can overwrite each other, which only loses a sample.
	q := l.p95.Load()
	if q == 0 {
		q = int64(hedgeStart / 2)
	}
	step := max(q/50, 1000)
	if int64(d) > q {
		q += step * 19
	} else {
		q -= step
	}
	l.p95.Store(min(max(q, int64(time.Millisecond)), int64(hedgeMax)))
}

// hedgeAfter returns twice the estimate, clamped to [hedgeMin, hedgeMax].
func (l *latency) hedgeAfter() time.Duration {
	q := l.p95.Load()
	if q == 0 {
		return hedgeStart
	}
	return min(max(2*time.Duration(q), hedgeMin), hedgeMax)
}
