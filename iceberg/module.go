// Package iceberg serves an Apache Iceberg REST catalog for the buckets that are enabled as warehouses.
// Package tablemeta implements the metadata formats.
//
// The catalog's state consists of small JSON records in the bucket, which S3 clients cannot change:
//
//	.iceberg/journal.json                     the latest transaction
//	.iceberg/namespaces/@PARENT/NAME.json     a namespace's location and properties
//	.iceberg/tables/@NAMESPACE/NAME.json      a table's or view's pointer: its metadata file and hash
//	.iceberg/locations/LOCATION/location.json the reservation of a location
//	.iceberg/purges/ID.json                   a dropped table whose objects are being deleted
//
// Every write of a record is conditional on its ETag, and no ETag repeats. A commit writes a metadata
// file and then replaces one pointer. Every other change is a transaction (journal.go):
//
//  1. Read the journal, and apply the remaining intents of the transaction that it names.
//  2. Read records and decide.
//  3. Add an intent with the new value to each record that changes.
//  4. Replace the journal, unless it has changed since step 1. This is the commit point.
//  5. Replace each intent with its value.
//
// A reader that finds an intent consults the journal, so a crash at any step needs no recovery. Step 4
// serializes the transactions of a bucket, which keeps names unique and locations disjoint. Step 3
// orders a transaction against commits. A writer that finds an undecided intent waits briefly, and then
// aborts the transaction by changing the journal. No step depends on a clock for its correctness.
package iceberg

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/s3api"
)

const (
	op = "iceberg"
	// MountPath is the path of the catalog's URI. No bucket name starts with an underscore.
	MountPath = "/_iceberg"
)

// Config holds the dependencies of the feature.
type Config struct {
	feature.Env
	Encryption  *sse.KeyManager
	Compression *compress.Compressor
	RateLimits  s3api.RateLimits
	MinIOMode   func() bool
	// Rewinding reports whether a point-in-time restore of a bucket is in progress.
	Rewinding func(b *bucket.Bucket) bool
}

// Service is the catalog of one process.
type Service struct {
	Config
	decider auth.Decider
	open    func(bucket.Bucket) *warehouse
	routes  []route

	committed metadataCache

	requests, accounts           *keyedLimiter
	keyFailures, addressFailures *keyedThrottle
	beyondQuota                  *keyedThrottle // bytes by account
	bodyBytes                    atomic.Int64

	retries prometheus.Counter
	reports *prometheus.CounterVec
}

// New returns the catalog.
func New(c Config) *Service {
	s := &Service{
		Config: c, decider: auth.ModeDecider{Decider: c.IAM, IsMinIOMode: c.MinIOMode}, routes: routes(),
		requests: newKeyedLimiter(maxRequests), accounts: newKeyedLimiter(maxAccountRequests),
		keyFailures: newKeyedThrottle(0.2, 10), addressFailures: newKeyedThrottle(5, 100),
		beyondQuota: newKeyedThrottle(dailyBytesBeyondQuota/(24*60*60), dailyBytesBeyondQuota),
		retries: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ostraka_iceberg_commit_retries_total", Help: "Iceberg commits that were checked again because another change to the table came first.",
		}),
		reports: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ostraka_iceberg_reports_total", Help: "Scan and commit reports that Iceberg clients have sent.",
		}, []string{"type"}),
	}
	locks := newKeyedLimiter(1)
	s.open = func(b bucket.Bucket) *warehouse { return &warehouse{b, bucketFiles{&s.Config, b}, locks} }
	return s
}

// Module returns the Iceberg catalog feature.
func (s *Service) Module() feature.Module {
	m := feature.Module{
		Name: "iceberg",
		Routes: []admin.Route{
			// Reports the state of a bucket's Iceberg catalog.
			admin.Get("iceberg", "admin:GetIceberg", s.status, "bucket").OrOnBucket("s3:ListBucket"),
			// Enables a catalog. Fails with 412 if the reserved prefix is in use, its state is invalid, or
			// another feature conflicts.
			admin.Post("iceberg/enable", "admin:SetIceberg", s.serveEnable).OrOnBucket("s3:PutBucketPolicy"),
			// Disables a catalog.
			admin.Post("iceberg/disable", "admin:SetIceberg", s.serveDisable).OrOnBucket("s3:PutBucketPolicy"),
		},
		Mounts:  []feature.Mount{{Path: MountPath, Handler: s.handler}},
		Metrics: []prometheus.Collector{s.retries, s.reports},
	}
	if !s.IsGateway() {
		m.Jobs = []feature.Job{s.runPurges}
	}
	return m
}
