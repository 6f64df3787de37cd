package integration

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Eight writers append to one table through three nodes and a gateway, while nodes are killed. Some
// writers behave as if a response was lost, and send the commit again to another node.
func TestIcebergCommitsSurviveKills(t *testing.T) {
	t.Parallel()
	nodes := formCluster(t)
	gateway := newMember(t, "gateway", 0, nodes[0], "g1")
	gateway.start()
	nodes[0].declareLake(t, lakeState, lakeSecret)
	first := gateway.lakeClient(t, "ENGINEER")
	first.want(200, createDB, createLakeTable("t", "db/t"), createLakeTable("vended", "db/vended"))
	vended := first.want(200, "GET namespaces/db/tables/vended")
	if got := vended.rights(t, gateway.server, "db/vended/1") + vended.rights(t, gateway.server, "db/t/1"); got != "get put list" ||
		vended.Config["s3.endpoint"] != gateway.url() {
		t.Errorf("through a gateway, the credentials for %s allow %q", vended.Config["s3.endpoint"], got)
	}
	clients := []lakeClient{first}
	for _, m := range nodes {
		clients = append(clients, lakeClient{t: t, s: m.server, token: first.token})
	}

	var outcomes sync.Map // snapshot ID → status
	var acknowledged atomic.Int64
	var stopped atomic.Bool
	var writers sync.WaitGroup
	stop := func() { stopped.Store(true); writers.Wait() }
	defer stop()
	for w := range int64(8) {
		writers.Go(func() {
			r := random(uint64(w))
			for id := 1<<62 + w; !stopped.Load(); id += 8 {
				c := clients[r.IntN(len(clients))]
				var base lakeTable
				if status, body := c.do("GET namespaces/db/tables/t"); status != 200 || json.Unmarshal([]byte(body), &base) != nil {
					continue
				}
				commit := appendTo("t", base, id)
				status, _ := c.do(commit)
				if status == 200 && r.IntN(4) == 0 {
					if status, _ = clients[r.IntN(len(clients))].do(commit); status != 200 && status != 409 {
						status = 200
					}
				}
				if outcomes.Store(id, status); status == 200 {
					acknowledged.Add(1)
				}
			}
		})
	}
	progress := func() {
		goal := acknowledged.Load() + 10
		poll(t, 3*time.Minute, 10*time.Millisecond, "commits", func() error {
			if n := acknowledged.Load(); n < goal {
				return fmt.Errorf("%d of %d", n, goal)
			}
			return nil
		})
	}
	for round := range *icebergKills {
		progress()
		nodes[round%3].kill()
		nodes[round%3].start()
	}
	progress()
	stop()

	stored := map[int64]int{}
	table := first.want(200, "GET namespaces/db/tables/t").Metadata
	for _, s := range table.Snapshots {
		stored[s.ID]++
	}
	counts := map[int]int{}
	for id, status := range outcomes.Range {
		n, unknown := stored[id.(int64)], status == 0 || status == 500
		if counts[status.(int)]++; n > 1 || !unknown && (n == 1) != (status == 200) {
			t.Errorf("snapshot %d got the status %d, and is in the table %d times", id, status, n)
		}
	}
	if t.Log("commits by status:", counts); table.Sequence != int64(len(stored)) {
		t.Errorf("%d snapshots, but the last sequence number is %d", len(stored), table.Sequence)
	}
}

var (
	icebergKills  = flag.Int("iceberg-kills", 3, "the number of nodes that TestIcebergCommitsSurviveKills kills")
	icebergTables = flag.Int("iceberg-tables", 0, "run TestIcebergBenchmark with this number of tables")
)

// TestIcebergBenchmark interleaves requests to a warehouse of 100 tables and to a large one.
func TestIcebergBenchmark(t *testing.T) {
	if *icebergTables == 0 {
		t.Skip("set -iceberg-tables")
	}
	sizes := []int{100, *icebergTables}
	var clients []lakeClient
	for _, size := range sizes {
		s := start(t, 6)
		s.declareLake(t, plainLakeState(), lakeSecret)
		c := s.lakeClient(t, "ENGINEER")
		c.want(200, createDB)
		for i := range size {
			c.want(200, fmt.Sprintf(`POST namespaces/db/tables {"name":"t%d","schema":%s}`, i, lakeSchema))
		}
		clients = append(clients, c)
	}
	samples := map[string][]time.Duration{}
	for i := range 1000 {
		for n, c := range clients {
			measure := func(name string, f func()) {
				begin := time.Now()
				f()
				name = fmt.Sprintf("%s, %d tables", name, sizes[n])
				samples[name] = append(samples[name], time.Since(begin))
			}
			name := fmt.Sprint("t", i%100*(sizes[n]/100))
			var base lakeTable
			measure("load", func() { base = c.want(200, "GET namespaces/db/tables/"+name) })
			measure("commit", func() { c.want(200, appendTo(name, base, int64(i+1))) })
			link := c.s.link(t, "PUT", fmt.Sprint("/lake/small/", i), "X-Amz-Expires=60", region)
			measure("1 KiB PUT", func() {
				if status, text, _ := c.s.fetch(t, "PUT", link, fmt.Sprintf("%1024d", i)); status != 200 {
					t.Fatal(status, text)
				}
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(samples)) {
		slices.Sort(samples[name])
		t.Logf("%s: median %v", name, samples[name][len(samples[name])/2])
	}
}

// plainLakeState is lakeState without versioning and encryption.
func plainLakeState() string {
	_, users, _ := strings.Cut(lakeState, "\nusers:")
	return "buckets: {lake: {iceberg: true}}\nusers:" + users
}
