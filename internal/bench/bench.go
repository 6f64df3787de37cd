// Package bench generates load against S3 endpoints and reports the cost of each operation: server
// CPU (user and system time of the server's processes, from /proc), disk I/O, throughput and
// latency. It can also measure the floor, which is the cost of each stage of the work in isolation
// on the same machine and in the same run. Two endpoints are loaded alternately, so that a
// comparison stays valid if the machine's speed drifts.
//
// The package is responsible for the load and the report. It knows nothing about the server's
// internals, imports no other package of this project, and works with any S3 endpoint.
//
//	bench.go      options and the order of phases
//	ops.go        the operations
//	transfers.go  ranges, copies and signed uploads
//	cliupload.go  multipart uploads as the AWS CLI sends them
//	dataset.go    objects that are kept between runs
//	phase.go      timing one operation with many clients
//	syncs.go      counting the server's syncs
//	report.go     results as tables and JSON
//	versus.go     comparing two endpoints
//	plot.go       latency plots
//	floor.go      the cost of each stage in isolation
//
// Every phase is limited both by time and by a number of operations.
package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Target is an endpoint.
type Target struct {
	Endpoint  string // URL with scheme, such as http://127.0.0.1:9000
	AccessKey string
	SecretKey string
	Session   string // session token for temporary credentials
	Region    string
	Roots     *x509.CertPool // trusted CAs; if nil, the system roots are used
	PIDs      []int          // server processes to measure; if empty, CPU is not reported
}

// Options configures a benchmark run.
type Options struct {
	Target
	Versus   *Target       // optional second endpoint, loaded alternately with the first
	Pairs    int           // number of alternating rounds
	Bucket   string        // created if missing; objects under the prefix "bench-" are written and removed
	Ops      []string      // names from Operations; if empty, DefaultOps
	Sizes    []int64       // object sizes in bytes
	Duration time.Duration // duration of each phase
	// unmeasured warm-up time before each phase; skipped for phases with a fixed number of
	// operations
	WarmUp  time.Duration
	MaxOps  int  // maximum operations per phase
	Clients int  // concurrent clients; if 0, 16 up to 64 KiB, 8 up to 4 MiB, and 4 above
	Skewed  bool // request a few keys much more often than the rest
	// If Dataset is not 0, reads use a dataset with this many objects of each size. Missing objects
	// are written first. No objects are removed after the run.
	Dataset int
	// RangeSize is the number of bytes that the operation range reads. It is capped at the object size.
	RangeSize int64
	Encrypt   bool // Uploads and copies request SSE-S3.
	// also measure the floor, which is the cost of each stage of the work in isolation
	Floor    bool
	FloorDir string // directory, on the drives' file system, for the floor's disk stages
	Seed     uint64 // seeds the object data and the request order
	Progress func(Progress)
}

// Progress reports the progress of a phase.
type Progress struct {
	Endpoint string
	Op       string
	Size     int64
	Ops      int
	Errors   int
	Passed   time.Duration
}

// runner loads one endpoint.
type runner struct {
	o         Options
	target    Target
	core      *minio.Core
	floor     floor
	transport *http.Transport
	phases    uint64 // number of phases started
}

// Run runs the benchmark, with one timed phase for each combination of object size and operation.
// Unless o.Dataset is set, it removes the objects that it wrote, even after an error. Failed
// operations are counted and not retried. If every operation of a phase fails, Run stops and returns
// the first error.
func Run(ctx context.Context, o Options) (*Report, error) {
	if o.MaxOps <= 0 || o.Duration <= 0 || len(o.Sizes) == 0 {
		return nil, errors.New("bench: sizes, a duration and an operation limit are required")
	}
	if o.Dataset < 0 || o.Dataset > maxDataset {
		return nil, fmt.Errorf("bench: the dataset must have between 0 and %d objects", maxDataset)
	}
	if len(o.Ops) == 0 {
		o.Ops = DefaultOps
	}
	for i, name := range o.Ops {
		o.Ops = slices.Clone(o.Ops)
		if o.Ops[i] = strings.ToLower(strings.TrimSpace(name)); !slices.Contains(Operations(), o.Ops[i]) {
			return nil, fmt.Errorf("bench: unknown operation %q; use one of %s", name, strings.Join(Operations(), ", "))
		}
	}
	if slices.Contains(o.Ops, "range") && (o.RangeSize <= 0 || slices.Contains(o.Sizes, 0)) {
		return nil, errors.New("bench: the operation range needs ranges and objects of at least one byte")
	}
	first, err := open(ctx, o, o.Target)
	if err != nil {
		return nil, err
	}
	defer first.close()
	report := &Report{}
	if o.Floor {
		if first.floor, err = measureFloor(o.FloorDir); err != nil {
			return nil, fmt.Errorf("bench: floor: %w", err)
		}
		report.Floor = first.floor.stages
	}
	if o.Versus == nil {
		for _, size := range o.Sizes {
			results, err := first.size(ctx, size, 0)
			report.Results = append(report.Results, results...)
			if err != nil {
				return report, err
			}
		}
		return report, nil
	}
	second, err := open(ctx, o, *o.Versus)
	if err != nil {
		return nil, err
	}
	defer second.close()
	return report, versus(ctx, report, first, second)
}

// open connects to an endpoint and creates the bucket if necessary.
func open(ctx context.Context, o Options, t Target) (*runner, error) {
	u, err := url.Parse(t.Endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("bench: the endpoint must be a URL such as http://127.0.0.1:9000, not %q", t.Endpoint)
	}
	if _, err := cpuTime(t.PIDs); err != nil {
		return nil, fmt.Errorf("bench: cannot read the server's CPU time: %w", err)
	}
	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		MaxIdleConnsPerHost: 256, DisableCompression: true, WriteBufferSize: 256 << 10, ReadBufferSize: 256 << 10,
		TLSClientConfig: &tls.Config{RootCAs: t.Roots, MinVersion: tls.VersionTLS12},
	}
	core, err := minio.NewCore(u.Host, &minio.Options{
		Creds: credentials.NewStaticV4(t.AccessKey, t.SecretKey, t.Session), Secure: u.Scheme == "https",
		Region: t.Region, BucketLookup: minio.BucketLookupPath, Transport: transport, MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("bench: %w", err)
	}
	r := &runner{o: o, target: t, core: core, transport: transport}
	ok, err := core.BucketExists(ctx, o.Bucket)
	if err == nil && !ok {
		err = core.MakeBucket(ctx, o.Bucket, minio.MakeBucketOptions{Region: t.Region})
	}
	if err != nil {
		r.close()
		return nil, fmt.Errorf("bench: %s: %w", t.Endpoint, err)
	}
	return r, nil
}

func (r *runner) close() { r.transport.CloseIdleConnections() }

// clients returns the number of clients to use for objects of the given size.
func (r *runner) clients(size int64) int {
	switch {
	case r.o.Clients > 0:
		return r.o.Clients
	case size <= 64<<10:
		return 16
	case size <= 4<<20:
		return 8
	}
	return 4
}

// size runs all phases for one object size. The round number becomes part of the object keys, so
// that repeated calls use different keys.
func (r *runner) size(ctx context.Context, size int64, round int) (list []Result, err error) {
	s := &set{r: r, size: size, clients: r.clients(size), prefix: fmt.Sprintf("bench-%d-%d-%d/", size, r.o.Seed, round), body: make([]byte, size)}
	fill(s.body, r.o.Seed)
	if r.o.Dataset == 0 {
		defer func() { // Bulk-delete the objects that the phases left.
			err = errors.Join(err, r.clean(context.WithoutCancel(ctx), s.prefix))
		}()
	} else if err := s.completeDataset(ctx); err != nil {
		return nil, fmt.Errorf("bench: writing the dataset: %w", err)
	}
	// Reads without a dataset, and deletes, need the objects that put writes.
	mustPut := r.o.Dataset == 0 || slices.Contains(r.o.Ops, "delete")
	for _, op := range operations {
		wanted := slices.Contains(r.o.Ops, op.name)
		if !wanted && (op.name != "put" || !mustPut) {
			continue
		}
		if op.before != nil {
			if err := op.before(ctx, s); err != nil {
				return list, fmt.Errorf("bench: before %s: %w", op.shown, err)
			}
		}
		clients, most, warm := s.clients, r.o.MaxOps, r.o.WarmUp
		if op.most != nil {
			clients, most = op.most(s)
			warm = 0 // This phase has a fixed number of operations, which a warm-up would use up.
		}
		of := size
		if op.size != nil {
			of = op.size(s)
		}
		syncs := r.syncs(ctx)
		res := r.phase(ctx, op.shown, of, clients, most, warm, func(ctx context.Context, c *client, i int) error { return op.do(ctx, s, c, i) })
		if syncs > 0 && res.issued > 0 {
			// The sync count includes the warm-up, because fetching the metrics in the middle of
			// the phase would add to the server's measured CPU time.
			res.Syncs = max(r.syncs(ctx)-syncs, 0) / float64(res.issued)
		}
		if op.name == "put" {
			s.written = res.issued
		}
		if wanted {
			list = append(list, res.Result)
		}
		if res.Ops == 0 && res.first == nil {
			return list, fmt.Errorf("bench: all %d %s operations finished during the warm-up; raise the operation limit or shorten the warm-up", res.issued, op.shown)
		}
		if res.Ops == 0 {
			return list, fmt.Errorf("bench: no %s of %d bytes succeeded: %w", op.shown, size, res.first)
		}
	}
	return list, nil
}

// clean removes all objects under prefix.
func (r *runner) clean(ctx context.Context, prefix string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	objects := r.core.Client.ListObjects(ctx, r.o.Bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true})
	var first error
	for e := range r.core.Client.RemoveObjects(ctx, r.o.Bucket, objects, minio.RemoveObjectsOptions{}) {
		if first == nil {
			first = e.Err
		}
	}
	return first
}
