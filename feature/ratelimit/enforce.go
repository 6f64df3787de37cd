package ratelimit

import (
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/s3api"
)

const (
	// maxWaiting is the number of transfers that can wait for one limit on bytes before further
	// requests are rejected. Waiting transfers hold concurrency slots that other clients need. The
	// number is well above the parallelism of a multipart upload, which must be able to finish.
	maxWaiting = 64
	// A transfer proceeds in chunks of an eighth of a second's bytes, so that it stays active even if
	// maxWaiting transfers take turns. maxChunk bounds a chunk in bytes.
	chunksPerSecond = 8
	maxChunk        = 256 << 10
)

// The scopes of limits, as they appear in messages and metrics.
const (
	scopeAccount = "account"
	scopeUser    = "user"
	scopeBucket  = "bucket"
)

// subject identifies the requests that share an allowance.
type subject struct {
	account, user string // canonical ID and unique ID; user is "" for the whole account
	bucket        uint64
	// anonymous requests have their own allowance in each bucket, so that they cannot use up that of
	// authenticated clients.
	anonymous bool
}

func (s subject) scope() string {
	switch {
	case s.bucket != 0:
		return scopeBucket
	case s.user != "":
		return scopeUser
	}
	return scopeAccount
}

// allowance holds the token buckets of one subject. Each holds the tokens of one second.
type allowance struct {
	limit           limit
	scope           string
	requests, bytes *rate.Limiter // nil if unlimited
	waiting         atomic.Int64  // transfers that wait for bytes
}

// snapshot holds the limits of accounts and users. It is valid until any document changes.
type snapshot struct {
	mark   any
	limits map[subject]limit
}

// Enforcer applies the limits to the requests of this process. It implements s3api.RateLimits.
type Enforcer struct {
	state    func() *cluster.State
	cache    atomic.Pointer[snapshot]
	rejected *prometheus.CounterVec
	delayed  *prometheus.CounterVec

	mu         sync.Mutex // guards allowances
	allowances map[subject]*allowance
}

// NewEnforcer returns an Enforcer for the limits in the control plane.
func NewEnforcer(state func() *cluster.State) *Enforcer {
	e := &Enforcer{
		state: state, allowances: map[subject]*allowance{},
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ostraka_rate_limit_rejected_total", Help: "S3 requests that a rate limit rejected with SlowDown.",
		}, []string{"scope"}),
		delayed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ostraka_rate_limit_delay_seconds_total", Help: "Total time that uploads and downloads were delayed by a bandwidth limit.",
		}, []string{"scope"}),
	}
	for _, scope := range []string{scopeAccount, scopeUser, scopeBucket} {
		e.rejected.WithLabelValues(scope)
		e.delayed.WithLabelValues(scope)
	}
	return e
}

// principals returns the current limits of accounts and users.
func (e *Enforcer) principals() map[subject]limit {
	state := e.state()
	mark, cached := state.DocumentsMark(), e.cache.Load()
	if cached == nil || cached.mark != mark {
		cached = &snapshot{mark, map[subject]limit{}}
		for key, l := range collection.All(state) {
			account, user, _ := strings.Cut(key, "/")
			cached.limits[subject{account: account, user: user}] = *l
		}
		e.cache.Store(cached)
	}
	return cached.limits
}

// Throttle implements s3api.RateLimits. If no limit applies, it neither locks nor allocates.
func (e *Enforcer) Throttle(id *auth.Identity, b *bucket.Bucket) s3api.Throttle {
	var all []*allowance
	add := func(s subject, l limit) {
		if l != (limit{}) {
			all = append(all, e.allowance(s, l))
		}
	}
	if limits := e.principals(); len(limits) > 0 && !id.Anonymous {
		s := subject{account: id.AccountID}
		add(s, limits[s])
		if s.user = id.UniqueID; s.user != "" {
			add(s, limits[s])
		}
	}
	if b.Config.Document(bucket.RateLimitDocument) != nil {
		add(subject{bucket: b.ID, anonymous: id.Anonymous}, bucketLimit(b))
	}
	if all == nil {
		return nil
	}
	return &throttle{e, all}
}

// allowance returns the allowance of a subject. If its limit has changed, a new allowance starts.
func (e *Enforcer) allowance(s subject, l limit) *allowance {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := e.allowances[s]
	if a == nil || a.limit != l {
		a = &allowance{limit: l, scope: s.scope(), requests: newLimiter(l.Requests), bytes: newLimiter(l.Bytes)}
		e.allowances[s] = a
	}
	return a
}

func newLimiter(perSecond int64) *rate.Limiter {
	if perSecond <= 0 {
		return nil
	}
	return rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond, math.MaxInt)))
}

// dropUnused frees the allowances whose limits no longer exist.
func (e *Enforcer) dropUnused() {
	principals, buckets := e.principals(), map[uint64]bool{}
	for _, b := range e.state().Buckets() {
		if b.Config.Document(bucket.RateLimitDocument) != nil {
			buckets[b.ID] = true
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for s := range e.allowances {
		if _, ok := principals[s]; !ok && !buckets[s.bucket] {
			delete(e.allowances, s)
		}
	}
}

// throttle implements s3api.Throttle for the allowances of one request. Concurrent requests can
// pass Check for the same token. Charge then makes the balance negative, which preserves the
// average rate.
type throttle struct {
	e   *Enforcer
	all []*allowance
}

func (t *throttle) Check() error {
	for _, a := range t.all {
		unit := "requests"
		switch {
		case a.requests != nil && a.requests.Tokens() < 1:
		case a.waiting.Load() >= maxWaiting:
			unit = "bytes"
		default:
			continue
		}
		t.e.rejected.WithLabelValues(a.scope).Inc()
		return errs.E("ratelimit", errs.Busy, "the "+a.scope+" has reached its limit on "+unit+" per second")
	}
	return nil
}

func (t *throttle) Charge() {
	for _, a := range t.all {
		if a.requests != nil {
			a.requests.Reserve()
		}
	}
}

func (t *throttle) Chunk() int {
	chunk := int64(0)
	for _, a := range t.all {
		if n := min(max(a.limit.Bytes/chunksPerSecond, 1), maxChunk); a.bytes != nil && (chunk == 0 || n < chunk) {
			chunk = n
		}
	}
	return int(chunk)
}

// Wait takes n bytes from every allowance, and waits for the one that has them last.
func (t *throttle) Wait(ctx context.Context, n int) error {
	var slowest *allowance
	var delay time.Duration
	now := time.Now()
	for _, a := range t.all {
		if a.bytes == nil {
			continue
		}
		if d := a.bytes.ReserveN(now, n).DelayFrom(now); d > delay {
			slowest, delay = a, d
		}
	}
	if slowest == nil {
		return nil
	}
	slowest.waiting.Add(1)
	defer slowest.waiting.Add(-1)
	if !retry.Sleep(ctx, delay) {
		return errs.Wrap("ratelimit", ctx.Err())
	}
	t.e.delayed.WithLabelValues(slowest.scope).Add(delay.Seconds())
	return nil
}
