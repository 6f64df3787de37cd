package object

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// Control is the part of the control plane that a Store uses. Reads use this process's copy of the
// state, and changes return once they are applied to it. Errors have the kind errs.NotFound if a
// bucket does not exist, errs.Exists if it already does, and errs.Unavailable if there is no
// leader.
type Control interface {
	Layout() *placement.Layout // nil until the first layout is applied
	Bucket(name string) (Bucket, bool)
	BucketByID(id uint64) (Bucket, bool)
	Buckets() []Bucket // sorted by name
	// Refresh makes the local state at least as new as the leader's was at the time of the call.
	Refresh(ctx context.Context) error
	CreateBucket(ctx context.Context, b Bucket) (Bucket, error)
	BeginDeleteBucket(ctx context.Context, id uint64) (epoch uint64, err error)
	FinishDeleteBucket(ctx context.Context, id, epoch uint64) error
	ReopenBucket(ctx context.Context, id, epoch uint64) error
	SetVersioning(ctx context.Context, id uint64, v Versioning) error
	SetBucketConfig(ctx context.Context, id uint64, document string, value []byte) error
	// ChangeBucketConfig stores the document that change computes from the current configuration.
	// change may be called several times.
	ChangeBucketConfig(ctx context.Context, id uint64, document string, change func(is *bucket.Config) ([]byte, error)) error
}

// Drives looks up local and remote drives by number. Shards returns false if the drive is known to
// be offline.
type Drives interface {
	Shards(num uint16) (node.Drive, bool)
}

// Config configures a Store. Control, Drives and Meta are required.
type Config struct {
	// MayHaveForgotten, if set, reports whether a restore of the control plane may have lost the bucket with
	// the given ID. Background work then preserves the bucket's objects, although it does not exist.
	MayHaveForgotten func(bucket uint64) bool

	Control Control
	Drives  Drives
	// Freshness, if set, fetches changes from other nodes if drives reject a request as outdated.
	Freshness freshness.Source
	// Far reports whether a drive belongs to another process. Reads of large objects prefer local
	// drives. If nil, all drives are local.
	Far func(drive uint16) bool
	// OutOfRoom, if set, reports whether a drive is offline because its disk is full.
	OutOfRoom func(drive uint16) bool
	Meta      *metadata.Client
	Coders    *erasure.Coders // shared codecs and buffers; created if nil
	Encoder   *erasure.Encoder
	Buffers   *bufpool.Pool
	Budget    *budget.Budget // if set, admits transfers of data that is not inline; see store_budget.go
	Logger    *slog.Logger
	Now       func() time.Time
	// InlineLimit is the largest size that is stored inline in the metadata database. Zero means 64
	// KiB, and a negative value disables inline storage.
	InlineLimit int
	// CopyLimit is the largest size for which each member stores a full copy (see
	// write_fullcopy.go). Zero means 8 KiB, and a negative value disables full copies.
	CopyLimit int
	// ChunkSize is the size of the chunks that larger data is split into. Zero means 64 MiB.
	ChunkSize int64
	// MinPartSize is the minimum size of every part but the last. Zero means 5 MiB. Smaller values
	// are for tests.
	MinPartSize int64
	// CacheBytes is the size of the cache of decoded blocks. Zero means 64 MiB, and a negative
	// value disables the cache.
	CacheBytes int64
	// Late is the maximum number of committed writes that wait for slow drives to persist their
	// shards. Each such write keeps a file open on every slow drive. The default and maximum is
	// 16384.
	Late int
	// CallTimeout is the timeout of one non-streaming call to a drive. Zero means 10 seconds.
	CallTimeout time.Duration
	// RecodeAfter is how long a retried completion must find its multipart object. Deduplication,
	// and in some cases re-encoding, waits that long. Zero means one hour.
	RecodeAfter time.Duration
	// ShortPageDelay is how long a listing searches among deleted keys before it may return a page
	// that is not full.
	ShortPageDelay time.Duration
	// ClassProfile, if set, returns the profile that an operator assigned to a storage class. All
	// processes must return the same result, because data with a different profile is re-encoded.
	ClassProfile func(class string) (erasure.Profile, bool)
	// Retired, if set, reports whether a drive is permanently out of service.
	Retired func(num uint16) bool
	// MayHaveLostData, if set, reports whether versions may have too few shards. Deletions in
	// replicated buckets then count the shards first.
	MayHaveLostData func() bool
	// AfterLosses, if set, reports whether a time is later than all losses. Deleting a version from
	// such a time reads only the chunks that have missing shards.
	AfterLosses func(time.Time) bool
	// Features reports which features the cluster supports. If nil, it supports all of them.
	Features upgrade.Gate
	// Locks decides when retention periods expire. If nil, the wall clock is used, with no
	// protection against setting it forward.
	Locks LockClock
	// CheckClock, if set, judges the wall clock. See version_clock.go for the writes that a wrong
	// clock prevents.
	CheckClock func() wallclock.Status
	// AdmitsReplicas, if set, returns the date up to which a bucket now admits replicas that exceed
	// the usual limits, or the zero time.
	AdmitsReplicas func(bucket uint64, now time.Time) time.Time
	// Held is a callback that queries the drives for bucket usage. The Store fills in the time
	// fields of the result. If the callback is nil, usage is computed by listing the buckets.
	Held func(ctx context.Context) (*UsageReport, error)
	// AccountQuota, if set, returns the combined quota of an account's buckets.
	AccountQuota func(owner string) bucket.Quota
	// SavedUsage, if set, returns the usage that quotas assume until a usage query has succeeded, or nil.
	SavedUsage func() *UsageReport
	// Changes, if set, receives the committed changes of buckets that have listeners.
	Changes *live.Topic[Change]
	// OnRepair, if set, is called after a read has queued a repair on a drive. It must not block.
	OnRepair func()
	// Events is the notification sender. If nil, a write detects an outage of the target only by
	// waiting.
	Events EventSender
}

// Store implements object operations for one process. It is safe for concurrent use.
//
// Its methods take a bucket handle, which is any revision of the bucket, and operate on the newest
// revision with the same ID. A request authorized for one bucket therefore never affects a later
// bucket with the same name. Use HeadBucket to get a handle.
type Store struct {
	c              Config
	meta           *metadata.Client
	control        Control
	drives         Drives
	coders         *erasure.Coders
	encoder        *erasure.Encoder
	pool           *bufpool.Pool
	hashing        *hashScheduler
	log            *slog.Logger
	now            func() time.Time
	cache          *blockCache
	manifests      manifestCache
	covers         coverCache
	repairThrottle repairThrottle
	releases       releaseQueue
	stats          counters
	driveUsage     usageQuerier
	quotas         quotas
	usage          usageCache

	slowMembers slowMembers

	// background tracks goroutines that outlive their request, such as cleanups after failures.
	background   sync.WaitGroup
	closeStarted chan struct{} // closed when Close starts, which ends all delays
	closeOnce    sync.Once
	closing      context.Context
	stop         context.CancelFunc
	cleanSlots   chan struct{} // limits concurrent cleanups
	deletions    deletions
}

const (
	defaultInline  = 64 << 10
	defaultCopy    = 8 << 10
	maxCopies      = 64 << 10 // limit on the total size of all full copies of an object
	defaultTimeout = 10 * time.Second
	// maxCleanups limits concurrent cleanups. If one is skipped, the drives collect its garbage.
	maxCleanups      = 64
	maxAttempts      = 8  // retries per request, for missing rows or vanished shards
	driveConcurrency = 64 // concurrent non-streaming drive calls per request
)

// New returns a Store.
func New(c Config) *Store {
	if c.Buffers == nil {
		c.Buffers = bufpool.New(bufpool.Options{})
	}
	if c.Coders == nil {
		c.Coders = erasure.NewCoders(c.Buffers)
	}
	if c.Encoder == nil {
		c.Encoder = erasure.NewEncoder(erasure.Options{Coders: c.Coders})
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Locks == nil {
		c.Locks = wallClock{c.Now}
	}
	c.InlineLimit = cmp.Or(c.InlineLimit, defaultInline)
	c.ChunkSize = cmp.Or(c.ChunkSize, erasure.ChunkSize)
	c.MinPartSize = cmp.Or(c.MinPartSize, MinPartSize)
	if c.CacheBytes == 0 {
		c.CacheBytes = 64 << 20
	}
	c.CallTimeout = cmp.Or(c.CallTimeout, defaultTimeout)
	c.RecodeAfter = cmp.Or(c.RecodeAfter, time.Hour)
	c.ShortPageDelay = cmp.Or(c.ShortPageDelay, shortPageDelay)
	s := &Store{c: c, meta: c.Meta, control: c.Control, drives: c.Drives, coders: c.Coders, encoder: c.Encoder,
		pool: c.Buffers, log: c.Logger, now: c.Now, cache: newBlockCache(c.CacheBytes, c.Buffers),
		cleanSlots: make(chan struct{}, maxCleanups), usage: usageCache{page: usagePage}}
	s.hashing = newHashScheduler(s.pool)
	s.driveUsage.init(s)
	s.deletions.init()
	s.closeStarted = make(chan struct{})
	s.closing, s.stop = context.WithCancel(context.Background())
	return s
}

// Close waits for background work, cancels it if ctx is done, and frees the cache. No other method
// may be running.
func (s *Store) Close(ctx context.Context) error {
	s.closeOnce.Do(func() { close(s.closeStarted) })
	done := make(chan struct{})
	go func() { // exits with the cleanups, which are canceled below if ctx is done
		s.background.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		s.stop()
		<-done
	}
	s.stop()
	s.releaseAll()
	s.cache.close()
	return errs.Wrap("object.Close", s.coders.Wait(ctx))
}

// cleanup runs f in the background. If maxCleanups are already running, it skips f, and the drives
// collect the garbage later.
func (s *Store) cleanup(f func(ctx context.Context)) {
	select {
	case s.cleanSlots <- struct{}{}:
	default:
		return
	}
	s.background.Go(func() {
		defer func() { <-s.cleanSlots }()
		ctx, cancel := context.WithTimeout(s.closing, s.c.CallTimeout)
		defer cancel()
		f(ctx)
	})
}

// Flush waits for the background cleanups of finished requests.
func (s *Store) Flush(ctx context.Context) error {
	for range maxCleanups { // holding every slot means that no cleanup is running
		select {
		case s.cleanSlots <- struct{}{}:
			defer func() { <-s.cleanSlots }()
		case <-ctx.Done():
			return errs.Wrap("object.Flush", ctx.Err())
		}
	}
	return nil
}
