package integration

import (
	"encoding/json"
	"flag"
	"fmt"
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

var icebergKills = flag.Int("iceberg-kills", 3, "the number of nodes that TestIcebergCommitsSurviveKills kills")
