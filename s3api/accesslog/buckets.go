package accesslog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/s3api"
)

// Limits on the bucket access logs that a process buffers.
const (
	defaultEvery = 5 * time.Minute
	fullLog      = 1 << 20  // size in bytes at which a log is written early
	maxBuffered  = 16 << 20 // total buffered bytes; further lines are dropped
	retryWindow  = time.Hour
)

// Config configures Buckets. Deliver and Account are required.
type Config struct {
	// Deliver writes a log object to its target bucket.
	Deliver func(ctx context.Context, d *s3api.Delivery) error
	// Account returns the 12-digit account ID for a canonical ID.
	Account func(canonical string) string
	Region  string        // default region for buckets without one
	Every   time.Duration // buffering interval; defaults to five minutes
	Now     func() time.Time
	Logger  *slog.Logger
}

// Buckets buffers a log line for each request to a bucket that has logging enabled, and
// periodically writes the lines as objects. As on AWS, delivery is best effort: logs can be late,
// and lines are lost if a process crashes. It implements s3api.Observer.
type Buckets struct {
	c        Config
	full     chan struct{} // signals that a log is full
	maxBytes int           // limit on buffered bytes, normally maxBuffered

	mu   sync.Mutex // guards the fields below
	logs map[logKey]*bufferedLog
	size int    // total bytes buffered
	lost uint64 // dropped lines
}

// permanentErrors lists the error kinds that are not retried.
var permanentErrors = map[errs.Kind]bool{errs.Denied: true, errs.NotFound: true, errs.Invalid: true, errs.Unsupported: true}

// logKey identifies the log that a line belongs to.
type logKey struct {
	source                      uint64
	target, prefix, partitioned string
	// date of the requests, or "" if not partitioned by event time
	day string
}

// bufferedLog is a buffered log that has not been written yet.
type bufferedLog struct {
	logKey
	bucket bucket.Bucket
	since  time.Time
	lines  []byte
	count  int
	key    string // object key; empty until the first write attempt
}

// NewBuckets returns a Buckets. Call Run to write the logs.
func NewBuckets(c Config) *Buckets {
	c.Every = cmp.Or(c.Every, defaultEvery)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Buckets{c: c, full: make(chan struct{}, 1), maxBytes: maxBuffered, logs: map[logKey]*bufferedLog{}}
}

// Observe implements s3api.Observer. A log describes only its own bucket: for a copy, the source
// bucket's log records the read but not the destination.
func (b *Buckets) Observe(_ context.Context, r *s3api.Record) {
	if r.Found != nil && r.Found.Config.Logging() != nil {
		b.add(r.Found, r, nil)
	}
	for i := range r.Touched {
		if t := &r.Touched[i]; t.Found != nil && t.Found.Config.Logging() != nil {
			b.add(t.Found, r, t)
		}
	}
}

func (b *Buckets) add(about *bucket.Bucket, r *s3api.Record, also *s3api.Touched) {
	l := about.Config.Logging()
	s := logKey{source: about.ID, target: l.Target, prefix: l.Prefix, partitioned: l.Partitioned}
	if l.Partitioned == bucket.ByEventTime {
		s.day = r.Start.UTC().Format(time.DateOnly)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.size >= b.maxBytes {
		b.lost++
		return
	}
	g := b.logs[s]
	if g == nil {
		g = &bufferedLog{logKey: s, since: b.c.Now()}
		b.logs[s] = g
	}
	before := len(g.lines)
	g.bucket, g.lines, g.count = *about, appendAWS(g.lines, r, also), g.count+1
	b.size += len(g.lines) - before
	if before < fullLog && len(g.lines) >= fullLog {
		select {
		case b.full <- struct{}{}:
		default:
		}
	}
}

// Lost returns the number of lines dropped because the buffer was full or a log could not be
// written.
func (b *Buckets) Lost() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lost
}

// Run writes logs as they become due, until ctx is done. Call Flush afterward to write the
// remaining lines.
func (b *Buckets) Run(ctx context.Context) {
	tick := time.NewTicker(b.c.Every / 5)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-b.full:
		}
		b.write(ctx, b.take(false))
	}
}

// Flush writes all buffered logs.
func (b *Buckets) Flush(ctx context.Context) {
	b.write(ctx, b.take(true))
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.logs {
		b.c.Logger.Warn("dropped bucket access log entries that could not be written before shutdown", "bucket", g.bucket.Name, "target", g.target, "lines", g.count)
	}
}

// take removes and returns the logs that are due, or all logs if all is true.
func (b *Buckets) take(all bool) (due []*bufferedLog) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.c.Now()
	for s, g := range b.logs {
		if all || len(g.lines) >= fullLog || now.Sub(g.since) >= b.c.Every {
			due = append(due, g)
			delete(b.logs, s)
		}
	}
	return due
}

// write delivers logs. After a temporary failure, a log is retried for up to an hour.
func (b *Buckets) write(ctx context.Context, due []*bufferedLog) {
	for _, g := range due {
		if g.key == "" {
			g.key = b.keyOf(g)
		}
		l := g.bucket.Config.Logging()
		err := b.c.Deliver(ctx, &s3api.Delivery{Service: auth.LogDelivery, Source: &g.bucket, Target: g.target, Owner: g.bucket.Owner, Key: g.key, Type: "text/plain", Body: g.lines, Grants: l.Grants})
		switch {
		case err == nil:
		case !permanentErrors[errs.KindOf(err)] && b.c.Now().Sub(g.since) < retryWindow:
			b.requeue(g)
			continue
		default:
			b.c.Logger.Warn("dropped bucket access log entries: failed to write the log object", "bucket", g.bucket.Name, "target", g.target, "lines", g.count, "err", err)
		}
		b.mu.Lock()
		b.size -= len(g.lines)
		if err != nil {
			b.lost += uint64(g.count)
		}
		b.mu.Unlock()
	}
}

// requeue requeues a log after a failed write, separately from any newer log for the same subject.
// The retry uses the same object key, because a write that reported failure may still have been
// applied.
func (b *Buckets) requeue(g *bufferedLog) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.day = g.key // Makes the subject unique.
	b.logs[g.logKey] = g
}

// keyOf returns the object key for a log.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/ServerLogs.html#server-log-keyname-format
func (b *Buckets) keyOf(g *bufferedLog) string {
	at := b.c.Now().UTC()
	unique := fmt.Sprintf("%016X", rand.Uint64())
	if g.partitioned == "" {
		return g.prefix + at.Format("2006-01-02-15-04-05-") + unique
	}
	if g.day != "" {
		at, _ = time.Parse(time.DateOnly, g.day) // add wrote this format.
	}
	region := cmp.Or(g.bucket.Region, b.c.Region)
	return fmt.Sprintf("%s%s/%s/%s/%s%s", g.prefix, b.c.Account(g.bucket.Owner), region, g.bucket.Name, at.Format("2006/01/02/2006-01-02-15-04-05-"), unique)
}
