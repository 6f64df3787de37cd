package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/upkeep/merge"
)

// Metrics counts requests as they complete, and collects all other metrics at scrape time. It
// implements s3api.Observer. All metric names start with ostraka_, except those of the Go runtime
// and the process.
type Metrics struct {
	registry *prometheus.Registry
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	first    *prometheus.HistogramVec
	received prometheus.Counter
	sent     prometheus.Counter
	quorum   *prometheus.CounterVec
}

// Sources are the components that Metrics reads at scrape time.
type Sources struct {
	Drives  Drives
	Samples *Sampler
	Stats   func() object.Stats
	Backlog Backlog
	Healer  Healer
	Version string
	// Health, if set, returns a Healer that covers the whole cluster, which replaces Healer.
	Health func() Healer
	// CertificateLeft returns the time until the HTTPS certificate expires, which is negative after
	// expiry. It is nil without HTTPS.
	CertificateLeft func() time.Duration
	// KeyProblems, if set, returns how many problems of the given kind this process has. The kind
	// is one of KeyProblemKinds.
	KeyProblems func(kind string) int
	// HasLeader reports whether the control plane has a leader. If nil, it is assumed to have one.
	HasLeader func() bool
	// Redundancy returns the redundancy as this process sees it. If nil, these metrics are omitted.
	Redundancy func(ctx context.Context) adminapi.Redundancy
	// Usage returns bucket usage before ctx is done, without listing any bucket. If it is nil or
	// returns nil, the usage metrics are omitted. These metrics reveal bucket names to any client
	// that can read them.
	Usage func(ctx context.Context) *adminapi.Usage
	// Merged returns this process's deduplication totals. If nil, these metrics are omitted.
	Merged func() merge.Done
	// Findings returns the doctor's findings. If nil, that metric is omitted.
	Findings func(ctx context.Context) []Finding
}

// The values of the label "kind" of ostraka_key_problems.
const (
	MasterKeyFileProblem = "master_key_file"
	KMSProblem           = "kms"
	ACMEProblem          = "acme"
)

// KeyProblemKinds lists all kinds of key problems.
var KeyProblemKinds = []string{MasterKeyFileProblem, KMSProblem, ACMEProblem}

// latencies are the histogram bounds in seconds. They range from a cached metadata read to a large
// upload.
var latencies = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 120}

// NewMetrics creates the metrics and their registry.
func NewMetrics(src Sources) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ostraka_requests_total",
			Help: "Completed S3 requests, by operation, HTTP status and S3 error code."}, []string{"operation", "status", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "ostraka_request_seconds",
			Help: "Duration of S3 requests, from receiving the request headers to the end of the response.", Buckets: latencies}, []string{"operation"}),
		first: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "ostraka_request_first_byte_seconds",
			Help: "Time to first byte of S3 requests, from receiving the request headers to sending the response headers.", Buckets: latencies}, []string{"operation"}),
		received: prometheus.NewCounter(prometheus.CounterOpts{Name: "ostraka_received_bytes_total", Help: "Bytes received in S3 request bodies."}),
		sent:     prometheus.NewCounter(prometheus.CounterOpts{Name: "ostraka_sent_bytes_total", Help: "Bytes sent in S3 response bodies."}),
		quorum: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ostraka_quorum_failures_total",
			Help: "Requests that failed because too few drives responded. The kind label is 'unavailable', or 'outcome unknown' if the request might have taken effect."}, []string{"kind"}),
	}
	for _, k := range []errs.Kind{errs.Unavailable, errs.Unknown} {
		m.quorum.WithLabelValues(k.String())
	}
	m.registry.MustRegister(m.requests, m.seconds, m.first, m.received, m.sent, m.quorum, newSnapshot(src), newFindingMetrics(src.Findings),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Count adds a counter that is read at scrape time. Call it before the metrics are served.
func (m *Metrics) Count(name, help string, read func() uint64) {
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(read()) }))
}

// Gauge adds a gauge that is read at scrape time. Call it before the metrics are served.
func (m *Metrics) Gauge(name, help string, read func() int64) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(read()) }))
}

// Register adds collectors. Call it before the metrics are served.
func (m *Metrics) Register(collectors ...prometheus.Collector) {
	m.registry.MustRegister(collectors...)
}

// Describe sends the descriptors of all registered metrics, including those without samples.
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) { m.registry.Describe(ch) }

// Handler serves the metrics.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4})
}

// Observe implements s3api.Observer.
func (m *Metrics) Observe(_ context.Context, r *s3api.Record) {
	op := cmp.Or(r.Operation, "none")
	m.requests.WithLabelValues(op, strconv.Itoa(r.Status), r.Code).Inc()
	m.seconds.WithLabelValues(op).Observe(r.Duration.Seconds())
	m.first.WithLabelValues(op).Observe(r.FirstByte.Seconds())
	m.received.Add(float64(max(r.BytesIn, 0)))
	m.sent.Add(float64(max(r.BytesOut, 0)))
	k := errs.KindOf(r.Err)
	if (k == errs.Unavailable || k == errs.Unknown) && !errors.Is(r.Err, metadata.ErrContention) {
		m.quorum.WithLabelValues(k.String()).Inc()
	}
}

// snapshot is a Prometheus collector for the statistics that other packages maintain.
type snapshot struct {
	src                                                      Sources
	build, certificate, keyProblems                          *prometheus.Desc
	state, total, free, reserve, store, debt, syncs, ioError *prometheus.Desc
	metadataTotal, metadataFree, metadataReserve             *prometheus.Desc
	hits, misses, hitBytes, added                            *prometheus.Desc
	backlog, asked, damaged, rereads, leader                 *prometheus.Desc
	heal                                                     healDescs
	capacity                                                 capacityDescs
	usage                                                    usageDescs
	merged                                                   mergeDescs
}

func newSnapshot(src Sources) *snapshot {
	d := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &snapshot{
		src:         src,
		build:       d("ostraka_build_info", "Always 1. The label contains the Ostraka version.", "version"),
		certificate: d("ostraka_tls_certificate_days_left", "Days until the HTTPS certificate expires. Negative if it has expired."),
		keyProblems: d("ostraka_key_problems", "Number of current problems with this process's master key file, KMS or ACME certificates.", "kind"),
		state:       d("ostraka_drive_state", "1 for the current state of the drive, 0 for the other states.", "path", "state"),
		total:       d("ostraka_drive_total_bytes", "Size of the drive's file system.", "path"),
		free:        d("ostraka_drive_free_bytes", "Free space, in bytes, on the drive's file system.", "path"),
		reserve:     d("ostraka_drive_reserve_bytes", "Free space that the drive keeps in reserve. If less space is free, the drive rejects new shards.", "path"),
		store:       d("ostraka_drive_record_store_bytes", "Size of the drive's metadata database.", "path"),
		debt:        d("ostraka_drive_compaction_debt_bytes", "Bytes awaiting compaction in the drive's metadata database.", "path"),
		syncs:       d("ostraka_drive_syncs_total", "Syncs of the metadata database, shard files and shard directories since the drive was opened.", "path"),
		ioError:     d("ostraka_drive_errors_total", "I/O errors of the drive since it was opened.", "path", "kind"),
		hits:        d("ostraka_cache_hits_total", "Block lookups that hit the read cache."),
		misses:      d("ostraka_cache_misses_total", "Block lookups that missed the read cache."),
		hitBytes:    d("ostraka_cache_hit_bytes_total", "Bytes served from the read cache."),
		added:       d("ostraka_cache_added_blocks_total", "Blocks added to the read cache."),
		backlog:     d("ostraka_repair_backlog", "Repairs that are queued on this process's drives. At most 10,000 are counted per drive."),
		asked:       d("ostraka_repairs_asked_total", "Repairs requested by this process's reads and writes."),
		damaged:     d("ostraka_damaged_shards_total", "Shards that reads found missing or damaged."),
		rereads:     d("ostraka_rereads_total", "Reads that reloaded the metadata record and retried because a shard had been deleted."),
		leader:      d("ostraka_control_plane_leader", "1 if the control plane has a leader, as seen by this process, otherwise 0. Without a leader, buckets, keys, drives and nodes cannot be changed."),
		heal:        newHealDescs(d),
		capacity:    newCapacityDescs(d),
		usage:       newUsageDescs(d),
		merged:      newMergeDescs(d),

		metadataTotal: d("ostraka_drive_metadata_total_bytes",
			"Size of the file system that contains the drive's metadata directory. Absent if the drive stores its own metadata.", "path"),
		metadataFree: d("ostraka_drive_metadata_free_bytes", "Free space, in bytes, on the file system that contains the drive's metadata directory.", "path"),
		metadataReserve: d("ostraka_drive_metadata_reserve_bytes",
			"Bytes reserved in the drive's metadata directory. If less space is free there, the drive rejects new shards.", "path"),
	}
}

// Describe implements prometheus.Collector.
func (s *snapshot) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{s.build, s.certificate, s.keyProblems, s.state, s.total, s.free, s.reserve, s.store, s.debt, s.syncs, s.ioError, s.hits, s.misses,
		s.hitBytes, s.added, s.backlog, s.asked, s.damaged, s.rereads, s.leader, s.metadataTotal, s.metadataFree, s.metadataReserve} {
		ch <- d
	}
	s.heal.describe(ch)
	s.capacity.describe(ch)
	s.usage.describe(ch)
	s.merged.describe(ch)
}

func boolGauge(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// driveStates are all values of DriveStatus.State.
var driveStates = []string{"online", "full", "absent", "empty", "foreign", "quarantined", "retired", "replaced", "faulty", "hung"}

// Collect implements prometheus.Collector.
func (s *snapshot) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge(s.build, 1, s.src.Version)
	if s.src.CertificateLeft != nil {
		gauge(s.certificate, s.src.CertificateLeft().Hours()/24)
	}
	if s.src.KeyProblems != nil {
		for _, kind := range KeyProblemKinds {
			gauge(s.keyProblems, float64(s.src.KeyProblems(kind)), kind)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), sampleWait)
	defer cancel()
	samples, paths := s.src.Samples.Sample(ctx), s.src.Drives.Status()
	list := driveStatuses(paths, samples)
	s.capacity.collect(ctx, s.src.Redundancy, list, gauge)
	for i, d := range list {
		for _, state := range driveStates {
			v := 0.0
			if d.State == state {
				v = 1
			}
			gauge(s.state, v, d.Path, state)
		}
		sample, ok := samples[paths[i].Num]
		if !ok || !paths[i].Known {
			continue
		}
		info := sample.Info
		gauge(s.total, float64(info.Total), d.Path)
		gauge(s.free, float64(info.Avail), d.Path)
		gauge(s.reserve, float64(info.Reserve), d.Path)
		if m := info.Metadata; m != nil {
			gauge(s.metadataTotal, float64(m.Total), d.Path)
			gauge(s.metadataFree, float64(m.Avail), d.Path)
			gauge(s.metadataReserve, float64(m.Reserve), d.Path)
		}
		gauge(s.store, float64(info.StoreBytes), d.Path)
		gauge(s.debt, float64(info.CompactionDebt), d.Path)
		count(s.syncs, info.Syncs, d.Path)
		count(s.ioError, info.ReadErrors, d.Path, "read")
		count(s.ioError, info.WriteErrors, d.Path, "write")
		count(s.ioError, info.SlowWrites, d.Path, "slow write")
	}
	st := s.src.Stats()
	count(s.hits, st.CacheHits)
	count(s.misses, st.CacheMisses)
	count(s.hitBytes, st.CacheHitBytes)
	count(s.added, st.CacheAdded)
	count(s.asked, st.RepairsAsked)
	count(s.damaged, st.DamagedShards)
	count(s.rereads, st.Rereads)
	led := 1.0
	if s.src.HasLeader != nil && !s.src.HasLeader() {
		led = 0
	}
	gauge(s.leader, led)
	if n, err := s.src.Backlog.Backlog(ctx); err == nil {
		gauge(s.backlog, float64(n))
	}
	at := map[uint16]string{}
	for _, p := range paths {
		if p.Known {
			at[p.Num] = p.Path
		}
	}
	healer := s.src.Healer
	if s.src.Health != nil {
		healer = s.src.Health()
	}
	s.heal.collect(healer, at, gauge, count)
	s.usage.collect(ctx, s.src.Usage, gauge)
	s.merged.collect(s.src.Merged, count)
}
