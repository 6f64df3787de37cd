package object

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file enforces quotas. A write is admitted if it fits into the quota, given the usage that
// the drives last reported plus this process's writes since then. Before a write is rejected, the
// drives are queried again.
//
// A quota can be exceeded by writes that this estimate misses: those that other processes finished
// in the last few seconds (maxUsageAge) or still have in flight, and changes that the drives'
// counters missed (see UsageReport).

const (
	maxUsageAge     = 5 * time.Second // maximum age of a usage result that can admit a write
	usageRefreshAge = maxUsageAge / 2 // age at which the result is refreshed in the background
	quotaWait       = time.Second     // how long a write waits for a usage query
	quotaBackoff    = maxUsageAge     // how long writes skip that wait after a failed query
)

// strictRecordCharge is the number of bytes that each version, delete marker and open upload adds to
// the usage of a bucket with a strict undo window. Without it, empty objects could fill the drives, and
// the window would keep them. It equals the limit on the headers of a request.
const strictRecordCharge = 8 << 10

// RecordCharge returns the number of bytes that quotas add for each version, delete marker and open
// upload of b.
func RecordCharge(b *Bucket) int64 {
	if b.Config.UndoWindow().Strict {
		return strictRecordCharge
	}
	return 0
}

// quotas tracks this process's writes that the last usage result may not include.
type quotas struct {
	rejected rejections

	mu sync.Mutex // guards the fields below
	// These maps count the bytes of this process's writes:
	//
	//   - open: writes in flight.
	//   - since: writes that finished after the latest usage query started.
	//   - before: writes that finished before the latest query started, but after the last
	//     successful one started.
	open, since, before map[uint64]int64 // bytes by bucket ID
	failed              time.Time        // when a query last failed or timed out
}

// queryStarted is called when a usage query starts. Its result will include all writes that have
// finished.
func (q *quotas) queryStarted() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, n := range q.since {
		addBytes(&q.before, id, n)
	}
	q.since = nil
}

// querySucceeded is called when a usage query succeeds.
func (q *quotas) querySucceeded() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.before = nil
}

func addBytes(m *map[uint64]int64, id uint64, n int64) {
	if *m == nil {
		*m = map[uint64]int64{}
	}
	if (*m)[id] += n; (*m)[id] == 0 {
		delete(*m, id)
	}
}

// quotaLimits returns the quotas of a bucket and of its account in bytes. Zero means unlimited.
func (s *Store) quotaLimits(b *Bucket) (own, account int64) {
	own = b.Config.Quota().Bytes
	if s.c.AccountQuota != nil {
		account = s.c.AccountQuota(b.Owner).Bytes
	}
	return own, account
}

// Space is an amount of storage in bytes. Available can be less than Capacity minus Used.
type Space struct{ Capacity, Used, Available int64 }

// QuotaSpace returns the quotas of a bucket and of its account, with the usage that counts against
// them. The Space of a quota that is not set is zero.
func (s *Store) QuotaSpace(ctx context.Context, b Bucket) (own, account Space, err error) {
	ownLimit, accountLimit := s.quotaLimits(&b)
	if ownLimit == 0 && accountLimit == 0 {
		return Space{}, Space{}, nil
	}
	h := s.recentUsage(ctx)
	if h == nil {
		return Space{}, Space{}, errs.E("object.QuotaSpace", errs.Unavailable, "the drives have not reported their usage")
	}
	space := func(limit int64, counts func(*Bucket) bool) Space {
		if limit == 0 {
			return Space{}
		}
		used := s.estimateUsage(h, counts)
		return Space{Capacity: limit, Used: used, Available: max(limit-used, 0)}
	}
	return space(ownLimit, func(x *Bucket) bool { return x.ID == b.ID }), space(accountLimit, func(x *Bucket) bool { return x.Owner == b.Owner }), nil
}

func noQuota(bool) {}

// admitQuota checks that a write of size bytes fits into the quotas, and returns ErrQuotaExceeded
// or ErrAccountQuota if it does not. When the write finishes, the caller must call end, passing
// true if the bytes were stored. If the drives do not report their usage, admit uses the last usage
// that they reported, or else the saved one. If there is none, admit allows every write. The
// RecordCharge of the write itself need not fit; it counts against later writes.
func (s *Store) admitQuota(ctx context.Context, op string, loc *keyLocation, size int64) (end func(done bool), err error) {
	if err := s.checkNotBehind(ctx, op); err != nil { // The data would be uploaded in vain.
		return nil, err
	}
	if !s.hasQuota(ctx, &loc.bucket) {
		return noQuota, nil
	}
	if f := s.checkQuota(ctx, loc, size); f != nil {
		s.quotas.rejected.record(loc.bucket.ID, size, s.now())
		return nil, fail(op, f)
	}
	return s.trackWrite(loc.bucket.ID, size+RecordCharge(&loc.bucket)), nil
}

// hasQuota reports whether a quota applies to a request's writes to b.
func (s *Store) hasQuota(ctx context.Context, b *Bucket) bool {
	own, account := s.quotaLimits(b)
	return (own > 0 || account > 0) && ctx.Value(noQuotaKey{}) == nil
}

// chargesRecords reports whether a quota applies to a request's delete markers and uploads in b.
func (s *Store) chargesRecords(ctx context.Context, b *Bucket) bool {
	return RecordCharge(b) > 0 && s.hasQuota(ctx, b)
}

// checkQuota returns a failure if size more bytes would exceed a quota.
func (s *Store) checkQuota(ctx context.Context, loc *keyLocation, size int64) *Failure {
	f := s.exceededQuota(s.recentUsage(ctx), loc, size)
	if f != nil { // The cached result misses recent deletions and overwrites.
		if fresh := s.queryUsage(ctx, quotaWait); fresh != nil {
			f = s.exceededQuota(fresh, loc, size)
		}
	}
	return f
}

// exceededQuota is like checkQuota for one usage result, which may be nil.
func (s *Store) exceededQuota(h *UsageReport, loc *keyLocation, size int64) *Failure {
	if h == nil {
		return nil
	}
	own, account := s.quotaLimits(&loc.bucket)
	if own > 0 && s.estimateUsage(h, func(b *Bucket) bool { return b.ID == loc.bucket.ID })+size > own {
		return &Failure{Reason: ErrQuotaExceeded, Bucket: loc.bucket.Name, Key: string(loc.key), Size: own}
	}
	if account > 0 && s.estimateUsage(h, func(b *Bucket) bool { return b.Owner == loc.bucket.Owner })+size > account {
		return &Failure{Reason: ErrAccountQuota, Bucket: loc.bucket.Name, Key: string(loc.key), Size: account}
	}
	return nil
}

// admitMarker is like admitQuota for a delete marker, but the caller must always call end. If exceeded
// is not nil, the marker may be added only if it deletes a current object.
func (s *Store) admitMarker(ctx context.Context, loc *keyLocation, o *DeleteOptions) (end func(done bool), exceeded *Failure) {
	switch {
	case !s.chargesRecords(ctx, &loc.bucket):
		return noQuota, nil
	case o.Origin != nil:
		exceeded = s.checkQuota(ctx, loc, 0)
	default: // A client's deletion succeeds in either case, so it does not wait for a new query.
		exceeded = s.exceededQuota(s.recentUsage(ctx), loc, 0)
	}
	return s.trackWrite(loc.bucket.ID, RecordCharge(&loc.bucket)), exceeded
}

// trackWrite counts a write while it runs and, if it succeeds, until a usage query includes it.
func (s *Store) trackWrite(id uint64, size int64) func(done bool) {
	q := &s.quotas
	q.mu.Lock()
	addBytes(&q.open, id, size)
	q.mu.Unlock()
	return func(done bool) {
		q.mu.Lock()
		defer q.mu.Unlock()
		addBytes(&q.open, id, -size)
		if done {
			addBytes(&q.since, id, size)
		}
	}
}

// estimateUsage returns the estimated total usage of the selected buckets.
func (s *Store) estimateUsage(h *UsageReport, include func(*Bucket) bool) (sum int64) {
	q := &s.quotas
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range s.control.Buckets() {
		if include(&b) {
			sum += bytesOf(h.Buckets[b.ID], RecordCharge(&b)) + q.open[b.ID] + q.since[b.ID] + q.before[b.ID]
		}
	}
	return sum
}

// bytesOf returns the total of u, with a charge in bytes for each record that it counts.
func bytesOf(u metadata.Usage, charge int64) (n int64) {
	for _, i := range u {
		n += i.Bytes + i.Count*charge
	}
	return n
}

// recentUsage returns a usage result no older than maxUsageAge, querying the drives if necessary.
// If the query fails, it returns the last result, or else the saved one, or nil if there is neither.
func (s *Store) recentUsage(ctx context.Context) *UsageReport {
	h, now := s.driveUsage.lastResult(), s.now()
	if h != nil && now.Sub(h.At) < maxUsageAge {
		if now.Sub(h.At) > usageRefreshAge {
			s.driveUsage.queries.Request()
		}
		return h
	}
	if h == nil && s.c.SavedUsage != nil {
		h = s.c.SavedUsage()
	}

	s.quotas.mu.Lock()
	backingOff := !s.quotas.failed.IsZero() && now.Sub(s.quotas.failed) < quotaBackoff
	s.quotas.mu.Unlock()
	if backingOff {
		s.driveUsage.queries.Request()
		return h
	}
	if fresh := s.queryUsage(ctx, quotaWait); fresh != nil {
		return fresh
	}
	return h
}

// queryUsage queries the drives for usage. It returns nil if the query fails or times out.
func (s *Store) queryUsage(ctx context.Context, within time.Duration) *UsageReport {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	h, err := s.driveUsage.fresh(ctx)
	s.quotas.mu.Lock()
	defer s.quotas.mu.Unlock()
	if err != nil {
		if !errs.Is(err, errs.Canceled) {
			s.quotas.failed = s.now()
		}
		return nil
	}
	s.quotas.failed = time.Time{}
	return h
}
