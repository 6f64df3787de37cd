package integration

import (
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

var (
	icebergTables    = flag.Int("iceberg-tables", 0, "run TestIcebergBenchmark with this number of tables")
	icebergSeaweedFS = flag.Bool("iceberg-seaweedfs", false, "run TestIcebergBenchmarkAgainstSeaweedFS")
)

// measuredCatalog is a catalog with the namespace db, and its results by workload.
type measuredCatalog struct {
	lakeClient
	name    string
	pid     int
	results map[string]*catalogResult
}

type catalogResult struct {
	latencies []time.Duration
	rates     []float64     // requests per second in each round
	cpu       time.Duration // of the server
}

// startMeasuredLake starts a warehouse on one drive, without versioning and encryption.
func startMeasuredLake(t *testing.T, name string) *measuredCatalog {
	s := start(t, 1)
	_, users, _ := strings.Cut(lakeState, "\nusers:")
	s.declareLake(t, "buckets: {lake: {iceberg: true}}\nusers:"+users, lakeSecret)
	c := &measuredCatalog{s.lakeClient(t, "ENGINEER"), name, s.proc.Pid, map[string]*catalogResult{}}
	c.want(200, createDB)
	return c
}

// startSeaweedFSCatalog starts SeaweedFS without authentication.
func startSeaweedFSCatalog(t *testing.T) *measuredCatalog {
	dir, addresses := t.TempDir(), map[string]string{}
	cmd := exec.CommandContext(t.Context(), "weed", "server", "-dir="+dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-s3")
	port := func(name string) string { return strings.TrimPrefix(addresses[name], "127.0.0.1:") }
	for name := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc " +
		"filer.port filer.port.grpc s3.port s3.port.grpc s3.port.iceberg") {
		addresses[name] = freeAddress(t)
		cmd.Args = append(cmd.Args, "-"+name+"="+port(name))
	}
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	startDaemon(t, cmd)
	api := &server{scheme: "http", addr: addresses["s3.port.iceberg"], client: newServer(t, 0).client}
	poll(t, 5*time.Minute, 200*time.Millisecond, "SeaweedFS to start", func() error { return api.probe("/v1/config") })
	r, _ := http.NewRequest(http.MethodPost, "http://"+addresses["s3.port"], strings.NewReader(`{"name":"lake"}`))
	r.Header = http.Header{"X-Amz-Target": {"S3Tables.CreateTableBucket"}, "Content-Type": {"application/x-amz-json-1.1"}}
	if response, body := answer(t, api.client, r); response.StatusCode != http.StatusOK {
		t.Fatalf("CreateTableBucket: %s: %s", response.Status, body)
	}
	c := lakeClient{t: t, s: api, authorize: func(r *http.Request, _ string) { r.URL.Path = strings.TrimPrefix(r.URL.Path, "/_iceberg") }}
	c.want(200, createDB)
	return &measuredCatalog{c, "SeaweedFS", cmd.Process.Pid, map[string]*catalogResult{}}
}

func (c *measuredCatalog) create(table string) {
	c.want(200, fmt.Sprintf(`POST namespaces/db/tables {"name":%q,"schema":%s}`, table, lakeSchema))
}

// commit adds a snapshot to a table that has the given number of them.
func (c *measuredCatalog) commit(table string, snapshots int) (status int, response string) {
	var base lakeTable
	base.Metadata.Current, base.Metadata.Sequence = int64(snapshots), int64(snapshots)
	return c.do(appendTo(table, base, int64(snapshots+1)))
}

// measure runs one round of a workload, in which each client sends count requests.
func (c *measuredCatalog) measure(workload string, clients, count int, send func(client, i int) (status int, response string)) {
	latencies, cpu, begin := make([]time.Duration, clients*count), harness.CPUTime(c.t, c.pid), time.Now()
	var running sync.WaitGroup
	for client := range clients {
		running.Go(func() {
			for i := range count {
				sent := time.Now()
				if status, response := send(client, i); status != http.StatusOK {
					c.t.Errorf("%s, %s: %d %s", c.name, workload, status, response)
					return
				}
				latencies[client*count+i] = time.Since(sent)
			}
		})
	}
	if running.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
	if c.results[workload] == nil {
		c.results[workload] = new(catalogResult)
	}
	r := c.results[workload]
	r.rates = append(r.rates, float64(len(latencies))/time.Since(begin).Seconds())
	r.latencies, r.cpu = append(r.latencies, latencies...), r.cpu+harness.CPUTime(c.t, c.pid)-cpu
}

func reportCatalogs(t *testing.T, catalogs []*measuredCatalog, workloads ...string) {
	for _, workload := range workloads {
		for _, c := range catalogs {
			r := c.results[workload]
			slices.Sort(r.latencies)
			slices.Sort(r.rates)
			t.Logf("%s, %s: %.0f/s (%.0f to %.0f), median latency %v, server CPU %v per request", workload, c.name,
				r.rates[len(r.rates)/2], r.rates[0], r.rates[len(r.rates)-1], r.latencies[len(r.latencies)/2], r.cpu/time.Duration(len(r.latencies)))
		}
	}
}

// TestIcebergBenchmark alternates between a warehouse of 100 tables and a large one.
func TestIcebergBenchmark(t *testing.T) {
	if *icebergTables < 100 {
		t.Skip("set -iceberg-tables to 100 or more")
	}
	sizes := []int{100, *icebergTables}
	var catalogs []*measuredCatalog
	for _, size := range sizes {
		c := startMeasuredLake(t, fmt.Sprint(size, " tables"))
		for i := range size {
			c.create(fmt.Sprint("t", i))
		}
		catalogs = append(catalogs, c)
	}
	for round := range 15 {
		for n, c := range catalogs {
			table := func(i int) string { return fmt.Sprint("t", i%100*(sizes[n]/100)) }
			c.measure("load", 1, 300, func(_, i int) (int, string) { return c.do("GET namespaces/db/tables/" + table(i)) })
			c.measure("commit", 1, 100, func(_, i int) (int, string) { return c.commit(table(i), round) })
			c.measure("1 KiB PUT", 1, 100, func(_, i int) (int, string) {
				link := c.s.link(t, "PUT", fmt.Sprint("/lake/small/", round, "/", i), "X-Amz-Expires=60", region)
				status, text, _ := c.s.fetch(t, "PUT", link, fmt.Sprintf("%1024d", i))
				return status, text
			})
		}
	}
	reportCatalogs(t, catalogs, "load", "commit", "1 KiB PUT")
}

// In each round, every writer adds 50 snapshots to a new table. Both servers store one copy.
func TestIcebergBenchmarkAgainstSeaweedFS(t *testing.T) {
	if !*icebergSeaweedFS {
		t.Skip("set -iceberg-seaweedfs")
	}
	catalogs := []*measuredCatalog{startMeasuredLake(t, "Ostraka"), startSeaweedFSCatalog(t)}
	for _, writers := range []int{1, 8} {
		workload := fmt.Sprint("commit, writers: ", writers)
		for round := range 5 {
			table := func(writer int) string { return fmt.Sprintf("t%d_%d_%d", writers, round, writer) }
			for _, c := range catalogs {
				for writer := range writers {
					c.create(table(writer))
				}
				c.measure(workload, writers, 50, func(writer, i int) (int, string) { return c.commit(table(writer), i) })
			}
		}
		reportCatalogs(t, catalogs, workload)
	}
}
