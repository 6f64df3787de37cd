package s3api

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
)

// Defaults of Config.
const (
	DefaultRegion         = "us-east-1"
	DefaultMaxHeaderBytes = 8 << 10 // as on AWS; user metadata has its own limit
	serverName            = "Ostraka"
)

// Config configures a Handler.
type Config struct {
	Store    Store
	Verifier Verifier
	// Decider authorizes requests. If it is nil, Authorizer is used.
	Decider auth.Decider
	// Authorizer authorizes requests from precomputed conditions.
	Authorizer Authorizer
	// Domains lists the domains for virtual-hosted-style requests (bucket.domain). Requests to
	// other hosts are path-style.
	Domains []string
	// WebsiteDomains lists the domains under which buckets are served as websites (bucket.domain).
	// A request to the domain itself is served from the bucket with that name.
	WebsiteDomains []string
	// OwnHosts lists names of the endpoint itself, with or without a port. Requests to them are
	// path-style even if the name looks like bucket.domain.
	OwnHosts []string
	// Region is the endpoint's region. It defaults to DefaultRegion.
	Region string
	// RegionConfigured is true if the operator has chosen Region. MinIO compatibility mode then
	// checks the location of a new bucket as AWS does.
	RegionConfigured bool
	// AnyRegion allows creating buckets with any region name and stores that name, because clients
	// of single-site servers often use arbitrary regions. Otherwise, a LocationConstraint must
	// equal Region.
	AnyRegion bool
	// Proxies lists the proxies that are trusted to report the client's address and protocol.
	Proxies origin.Proxies
	// Schemes maps each lowercase host name under which a proxy publishes the server to "http" or
	// "https". The scheme is used to build URLs in responses.
	Schemes map[string]string
	// Next handles paths under /-/, which is never a bucket. If it is nil, they return 404.
	Next http.Handler
	// Query, if set, handles the IAM and STS APIs at the root path, and account-level S3 Control
	// requests. If its response at the root path has Vary: Origin, DefaultOrigins may read it.
	Query http.Handler
	// Policies, if set, converts bucket policies between the clients' form and the stored one.
	Policies PolicyDialect
	// OwnerName returns an account's display name. If it is nil, the canonical ID is used.
	OwnerName func(id string) string
	// Accounts resolves the principals in policies and ACLs. If it is nil, only the bucket owner
	// and the caller are known.
	Accounts Accounts
	// OpenBuckets creates buckets with ACLs enabled and Block Public Access off, as AWS did until
	// 2023. It also enables behaviors of other object stores; see compat_openbuckets.go.
	OpenBuckets bool
	// MinIO, if set, reports whether the cluster is in MinIO compatibility mode, which includes
	// OpenBuckets, except that new buckets ignore ACLs; see compat_minio.go.
	MinIO func() bool
	// IgnoreLeadingSlash, if set, reports whether slashes at the start of a key are removed; see
	// compat_minio_leadingslash.go.
	IgnoreLeadingSlash func() bool
	// DefaultOrigins, if set, returns the patterns of the origins that buckets without CORS rules
	// allow; see cors_default.go.
	DefaultOrigins func() []string
	// Space, if set, returns the storage space of a bucket as the account with the given canonical
	// ID may see it, or zero if there is nothing to show. It enables Veeam's SOSAPI; see
	// compat_veeam.go.
	Space func(ctx context.Context, b bucket.Bucket, account string) (object.Space, error)
	// Encryption encrypts and decrypts objects. If it is nil, requests that need it are rejected.
	Encryption *sse.KeyManager
	// Compression, if set, compresses unencrypted objects in buckets that have compression enabled.
	Compression *compress.Compressor
	// QuickETags skips computing MD5 for single-part uploads. Their ETag is <32 hex>-1, from a
	// faster hash of the content.
	QuickETags bool
	// EncryptBuckets enables SSE-S3 by default for new buckets, as AWS has done since 2023.
	EncryptBuckets bool
	// Targets provides the event notification targets. If it is nil, notifications cannot be
	// configured.
	Targets Targets
	// Replication checks the destinations of replication rules. If it is nil, rules cannot be set.
	Replication ReplicationChecker
	// Changes provides the changes for listeners. If it is nil, listening is not implemented.
	Changes ChangeFeed
	// Features reports the features that the cluster supports. If nil, it supports all of them.
	Features upgrade.Gate
	// Freshness, if set, is used to make sure that no request acts on outdated settings. A cluster
	// needs it; see access_recheck.go.
	Freshness freshness.Source
	// Observer, if set, is called for every request.
	Observer Observer
	// ObserveTouched, if set, reports whether a Record lists the other objects of its request (see
	// Record.Touched). For DeleteObjects there can be up to 1000.
	ObserveTouched func() bool
	// Audit, if set, receives an entry for each request to create, delete or configure a bucket.
	Audit *audit.Log
	// Logger, if set, logs server errors.
	Logger *slog.Logger
	// MaxRequests limits the number of concurrent requests; excess requests wait and then fail with
	// SlowDown. Zero means no limit. Anonymous requests to non-public buckets have a separate limit
	// of one sixteenth of it.
	MaxRequests int
	// Budget, if set, limits buffered bodies, and should be the budget of Store. Requests with a
	// body then have MaxRequests slots of their own, and a large transfer gives up its slot.
	Budget *budget.Budget
	// RateLimits, if set, limits the requests and bytes per second of accounts, users and buckets.
	RateLimits RateLimits
	// Relieve, if set, is called when MaxRequests is reached. It may abort a request that is only
	// waiting for its client.
	Relieve func() bool
	// Public reports whether a bucket's policy may allow anonymous requests. If it is nil, no
	// bucket is treated as public.
	Public func(bucket string) bool
	// MaxHeaderBytes limits the size of a request's headers. It defaults to DefaultMaxHeaderBytes.
	MaxHeaderBytes int
	// Patience is how long a copy or multipart completion runs before its response starts, and the
	// keepalive interval after that. It defaults to DefaultKeepaliveInterval.
	Patience time.Duration
	// Now returns the current time. It defaults to time.Now.
	Now func() time.Time
	// HostID identifies this process in x-amz-id-2. It defaults to a random value.
	HostID string
	// StoreID identifies the cluster, so that it can detect replication of a bucket to itself.
	StoreID string
}
