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
	// described at Held. Later writes may or may not be included.
	At      time.Time
	Took    time.Duration // including pauses
	Exact   time.Time     // when the usage was last known to be exact; zero if never
	Listed  bool          // computed by a full listing, because the drives' counters were not available
	Buckets []BucketUsage // sorted by name
}

// Held is a report of how much each bucket holds, according to the drives' usage counters. Each key
// is counted by one drive. If that drive has missed an acknowledged change, the count is
// inaccurate, usually for less than a minute.
type Held struct {
	Buckets map[uint64]metadata.Usage // by bucket ID
	Inexact bool                      // some drives have incomplete counts, and no other drive can replace them
	At      time.Time                 // when the query started
	Exact   time.Time                 // when this process last saw an exact result; zero if never
}

// held is a helper that queries the drives for bucket usage and caches the last result.
type held struct {
	ask func(ctx context.Context) (*Held, error)
	now func() time.Time

	queries coalesce.Queue[*Held]

	mu    sync.Mutex // guards the fields below
	last  *Held
	ended time.Time // when the last query ended
}

const (
	heldWithin = 10 * time.Second       // timeout of one query
	heldPause  = 200 * time.Millisecond // minimum interval between queries
)

// fresh returns the result of a usage query that starts after the call. Concurrent callers share
// one query.
func (h *held) fresh(ctx context.Context) (*Held, error) {
	if h.ask == nil {
		return nil, errs.E("object.Held", errs.Unsupported, "usage counters are not available in this process")
	}
	return h.queries.Request().Wait(ctx, "object.Held")
}

// init prepares h to query the drives for s.
func (h *held) init(s *Store) {
	h.ask, h.now = s.c.Held, s.c.Now
	h.queries.Go = s.background.Go
	h.queries.Delay = func() { h.delay(s.ending) }
	h.queries.Call = func() (*Held, error) { return h.query(s) }
}

// delay waits until heldPause has passed since the last query, or until ending is closed.
func (h *held) delay(ending <-chan struct{}) {
	h.mu.Lock()
	wait := heldPause - h.now().Sub(h.ended)
	h.mu.Unlock()
	if wait <= 0 {
		return
	}
	t := time.NewTimer(min(wait, heldPause))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ending:
	}
}

// query asks the drives, and records the result.
func (h *held) query(s *Store) (*Held, error) {
	s.quotas.queryStarted()
	at := h.now()
	ctx, cancel := context.WithTimeout(s.closing, heldWithin)
	defer cancel()
	result, err := h.ask(ctx)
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

// known returns the last result, or nil if there is none.
func (h *held) known() *Held {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// Held returns the result of a usage query to the drives that starts after the call.
func (s *Store) Held(ctx context.Context) (*Held, error) { return s.held.fresh(ctx) }

// Usage returns the usage of every bucket, normally from the drives' counters (see Held). If those
// are unavailable or inexact, it falls back to ListUsage, which is expensive. fresh applies only to
// that fallback, and bypasses its cache.
func (s *Store) Usage(ctx context.Context, fresh bool) (Usage, error) {
	begun := time.Now()
	h, err := s.held.fresh(ctx)
	if ctx.Err() != nil {
		return Usage{}, err
	}
	if err != nil || h.Inexact {
		return s.ListUsage(ctx, fresh)
	}
	return Usage{At: h.At, Took: time.Since(begun), Exact: h.Exact, Buckets: s.named(h)}, nil
}

// KnownUsage returns the usage from the drives' counters, or the last result if they do not respond
// before ctx is done. It returns false if there is no result at all.
func (s *Store) KnownUsage(ctx context.Context) (Usage, bool) {
	h, err := s.held.fresh(ctx)
	if err != nil {
		h = s.held.known()
	}
	if h == nil {
		return Usage{}, false
	}
	return Usage{At: h.At, Exact: h.Exact, Buckets: s.named(h)}, true
}

// named returns the usage of each existing bucket.
func (s *Store) named(h *Held) (list []BucketUsage) {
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
