package object

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// ClassUsage is a bucket's usage in one storage class. Bytes are client bytes, without parity.
type ClassUsage struct {
	Class                       string // the S3 name; STANDARD for the default class
	Objects, Bytes              int64  // current versions, excluding delete markers
	Noncurrent, NoncurrentBytes int64  // noncurrent versions
}

// BucketUsage is the usage of one bucket.
type BucketUsage struct {
	Bucket   string
	Owner    string // canonical ID of the owning account
	Objects  int64  // keys whose current version is not a delete marker
	Versions int64  // all versions, excluding delete markers
	Bytes    int64  // client bytes of all versions, without parity

	Noncurrent, NoncurrentBytes int64 // included in Versions and Bytes
	DeleteMarkers               int64
	Uploads, UploadBytes        int64        // open uploads and their parts so far; not included in Bytes
	Classes                     []ClassUsage // sorted by class
}

// Usage is the usage of all buckets.
type Usage struct {
	// At is the time of the result. Writes acknowledged before At are included, with the exception
	// described at UsageReport. Later writes may or may not be included.
	At      time.Time
	Took    time.Duration // including pauses
	Exact   time.Time     // when the usage was last known to be exact; zero if never
	Listed  bool          // computed by a full listing, because the drives' counters were not available
	Buckets []BucketUsage // sorted by name
}

// UsageReport is a report of how much each bucket holds, according to the drives' usage counters.
// Each key is counted by one drive. If that drive has missed an acknowledged change, the count is
// inaccurate, usually for less than a minute.
type UsageReport struct {
	Buckets map[uint64]metadata.Usage // by bucket ID
	Inexact bool                      // some drives have incomplete counts, and no other drive can replace them
	At      time.Time                 // when the query started
	Exact   time.Time                 // when this process last saw an exact result; zero if never
}

// usageQuerier is a helper that queries the drives for bucket usage and caches the last result.
type usageQuerier struct {
	queryDrives func(ctx context.Context) (*UsageReport, error)
	now         func() time.Time

	queries coalesce.Queue[*UsageReport]

	mu    sync.Mutex // guards the fields below
	last  *UsageReport
	ended time.Time // when the last query ended
}

const (
	usageQueryTimeout  = 10 * time.Second       // timeout of one query
	usageQueryInterval = 200 * time.Millisecond // minimum interval between queries
)

// fresh returns the result of a usage query that starts after the call. Concurrent callers share
// one query.
func (h *usageQuerier) fresh(ctx context.Context) (*UsageReport, error) {
	if h.queryDrives == nil {
		return nil, errs.E("object.Held", errs.Unsupported, "usage counters are not available in this process")
	}
	return h.queries.Request().Wait(ctx, "object.Held")
}

// init prepares h to query the drives for s.
func (h *usageQuerier) init(s *Store) {
	h.queryDrives, h.now = s.c.Held, s.c.Now
	h.queries.Go = s.background.Go
	h.queries.Delay = func() { h.delay(s.closeStarted) }
	h.queries.Call = func() (*UsageReport, error) { return h.query(s) }
}

// delay waits until usageQueryInterval has passed since the last query, or until ending is closed.
func (h *usageQuerier) delay(ending <-chan struct{}) {
	h.mu.Lock()
	wait := usageQueryInterval - h.now().Sub(h.ended)
	h.mu.Unlock()
	if wait <= 0 {
		return
	}
	t := time.NewTimer(min(wait, usageQueryInterval))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ending:
	}
}

// query asks the drives, and records the result.
func (h *usageQuerier) query(s *Store) (*UsageReport, error) {
	s.quotas.queryStarted()
	at := h.now()
	ctx, cancel := context.WithTimeout(s.closing, usageQueryTimeout)
	defer cancel()
	result, err := h.queryDrives(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended = h.now(); err != nil {
		return result, err
	}
	result.At = at
	if !result.Inexact {
		result.Exact = at
	} else if h.last != nil {
		result.Exact = h.last.Exact
	}
	h.last = result
	s.quotas.querySucceeded()
	return result, nil
}

// lastResult returns the last result, or nil if there is none.
func (h *usageQuerier) lastResult() *UsageReport {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// LastUsageReport returns the result of this process's last successful usage query, or nil.
func (s *Store) LastUsageReport() *UsageReport { return s.driveUsage.lastResult() }

// QueryUsageReport returns the result of a usage query to the drives that starts after the call.
func (s *Store) QueryUsageReport(ctx context.Context) (*UsageReport, error) {
	return s.driveUsage.fresh(ctx)
}

// Usage returns the usage of every bucket, normally from the drives' counters (see UsageReport). If
// those are unavailable or inexact, it falls back to ListUsage, which is expensive. fresh applies
// only to that fallback, and bypasses its cache.
func (s *Store) Usage(ctx context.Context, fresh bool) (Usage, error) {
	started := time.Now()
	h, err := s.driveUsage.fresh(ctx)
	if ctx.Err() != nil {
		return Usage{}, err
	}
	if err != nil || h.Inexact {
		return s.ListUsage(ctx, fresh)
	}
	return Usage{At: h.At, Took: time.Since(started), Exact: h.Exact, Buckets: s.bucketUsages(h)}, nil
}

// KnownUsage returns the usage from the drives' counters, or the last result if they do not respond
// before ctx is done. It returns false if there is no result at all.
func (s *Store) KnownUsage(ctx context.Context) (Usage, bool) {
	h, err := s.driveUsage.fresh(ctx)
	if err != nil {
		h = s.driveUsage.lastResult()
	}
	if h == nil {
		return Usage{}, false
	}
	return Usage{At: h.At, Exact: h.Exact, Buckets: s.bucketUsages(h)}, true
}

// bucketUsages returns the usage of each existing bucket.
func (s *Store) bucketUsages(h *UsageReport) (list []BucketUsage) {
	for _, b := range s.control.Buckets() {
		list = append(list, usageOf(&b, h.Buckets[b.ID]))
	}
	return list
}

// usageOf converts a bucket's raw counters to a BucketUsage.
func usageOf(b *Bucket, u metadata.Usage) BucketUsage {
	n := BucketUsage{Bucket: b.Name, Owner: b.Owner}
	for _, i := range u {
		class := cmp.Or(i.Class, "STANDARD")
		at := slices.IndexFunc(n.Classes, func(c ClassUsage) bool { return c.Class == class })
		if at < 0 && (i.Kind == metadata.UsageCurrent || i.Kind == metadata.UsageNoncurrent) {
			at = len(n.Classes)
			n.Classes = append(n.Classes, ClassUsage{Class: class})
		}
		switch i.Kind {
		case metadata.UsageCurrent:
			n.Objects += i.Count
			n.Classes[at].Objects, n.Classes[at].Bytes = i.Count, i.Bytes
		case metadata.UsageNoncurrent:
			n.Noncurrent += i.Count
			n.NoncurrentBytes += i.Bytes
			n.Classes[at].Noncurrent, n.Classes[at].NoncurrentBytes = i.Count, i.Bytes
		case metadata.UsageMarkers:
			n.DeleteMarkers = i.Count
			continue
		case metadata.UsageUploads:
			n.Uploads, n.UploadBytes = i.Count, i.Bytes
			continue
		}
		n.Versions += i.Count
		n.Bytes += i.Bytes
	}
	slices.SortFunc(n.Classes, func(a, b ClassUsage) int { return strings.Compare(a.Class, b.Class) })
	return n
}
