package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
)

// idlePeriod is the time without requests that precedes some of the pauses.
const idlePeriod = 30 * time.Second

// A pause describes when a node is stopped, and which one.
type pause struct {
	leader bool // The node is the control plane leader. MinIO has none.
	idle   bool // The pause follows idlePeriod, and not other requests.
}

var pauses = []pause{{}, {idle: true}, {leader: true}, {leader: true, idle: true}}

func (p pause) String() string {
	role := "Follower"
	if p.leader {
		role = "Leader"
	}
	if p.idle {
		return role + ", idle"
	}
	return role
}

const denyPolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::%s/*"}]}`

// pauseRequests are sent at the instant of a pause, each to its own bucket.
var pauseRequests = []struct {
	name string
	// Requests for objects are sent to every running node, because nodes prefer different drives.
	everyNode bool
	// The bucket is empty if this is set, and otherwise has one object.
	emptyBucket bool
	send        func(c client, ctx context.Context, bucket string) error
}{
	{name: "GET 100 KiB", everyNode: true, send: client.get},
	{name: "PUT 100 KiB", everyNode: true, send: func(c client, ctx context.Context, bucket string) error {
		return c.put(ctx, bucket, 100<<10)
	}},
	{name: "ListObjectsV2", everyNode: true, send: client.list},
	{name: "PutBucketVersioning", send: func(c client, ctx context.Context, bucket string) error {
		return c.EnableVersioning(ctx, bucket)
	}},
	{name: "PutBucketPolicy", send: func(c client, ctx context.Context, bucket string) error {
		return c.SetBucketPolicy(ctx, bucket, fmt.Sprintf(denyPolicy, bucket))
	}},
	{name: "DeleteBucket", emptyBucket: true, send: func(c client, ctx context.Context, bucket string) error {
		return c.RemoveBucket(ctx, bucket)
	}},
}

// measurePauses times requests that are sent at the instant when one node stops. The servers are
// measured concurrently, because they spend nearly all of the time waiting. If a server other than
// Ostraka does not recover from a pause, it is left out of the remaining trials.
func measurePauses(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	var rows []*row
	for _, p := range pauses {
		for _, request := range pauseRequests {
			rows = append(rows, &row{Nodes: nodes, Op: request.name, Pause: p.String(), Rounds: map[string][]phase{}})
		}
	}

	var mu sync.Mutex // guards rows
	var running sync.WaitGroup
	failed := make([]error, len(servers))
	for i, server := range servers {
		running.Go(func() {
			for trial := range rounds * len(pauses) {
				p := pauses[trial%len(pauses)]
				if p.leader && !isOstraka(server.name) {
					continue
				}
				fmt.Fprintf(os.Stderr, "%s, round %d of %d, %s: %v\n", pausedSuite, trial/len(pauses)+1, rounds, server.name, p)
				phases, err := p.measure(ctx, server, trial)
				if err != nil && server.name != ostraka && ctx.Err() == nil {
					fmt.Fprintf(os.Stderr, "%s is left out of the remaining pauses: %v\n", server.name, err)
					return
				}
				if err != nil {
					failed[i] = fmt.Errorf("%s: %w", server.name, err)
					return
				}
				mu.Lock()
				for j, result := range phases {
					r := rows[trial%len(pauses)*len(pauseRequests)+j]
					r.Rounds[server.name] = append(r.Rounds[server.name], result)
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return rows, errors.Join(failed...)
}

// measure returns the slowest result of each of the pauseRequests. Successive trials pause different
// followers.
func (p pause) measure(ctx context.Context, server contender, trial int) ([]phase, error) {
	victim, err := untilRecovered(ctx, server)
	if err != nil {
		return nil, err
	}
	if !p.leader {
		victim = (victim + 1 + trial%(nodes-1)) % nodes
	}
	clients, err := newClients(slices.Delete(slices.Clone(server.nodes), victim, victim+1))
	if err != nil {
		return nil, err
	}

	bucket := func(request, node int) string { return fmt.Sprintf("paused-%d-%d-%d", trial, request, node) }
	results := make([][]phase, len(pauseRequests))
	for i, request := range pauseRequests {
		results[i] = make([]phase, 1)
		if request.everyNode {
			results[i] = make([]phase, len(clients))
		}
		for node := range results[i] {
			if err := clients[node].prepareBucket(ctx, bucket(i, node), request.emptyBucket); err != nil {
				return nil, err
			}
		}
	}
	if p.idle {
		select {
		case <-time.After(idlePeriod):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	process := server.processes[victim]
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		return nil, err
	}
	var senders sync.WaitGroup
	for i, request := range pauseRequests {
		for node := range results[i] {
			senders.Go(func() {
				results[i][node] = timeRequest(ctx, func(ctx context.Context) error { return request.send(clients[node], ctx, bucket(i, node)) })
			})
		}
	}
	senders.Wait()

	slowest := make([]phase, len(results))
	for i := range results {
		for _, result := range results[i] {
			slowest[i].P50 = max(slowest[i].P50, result.P50)
			slowest[i].Ops += result.Ops
			slowest[i].Errors += result.Errors
		}
	}
	return slowest, errors.Join(process.Signal(syscall.SIGCONT), ctx.Err())
}

// prepareBucket creates and lists a bucket. It does not read the object, which would then be cached.
func (c client) prepareBucket(ctx context.Context, bucket string, empty bool) error {
	if err := c.createBucket(ctx, bucket); err != nil {
		return err
	}
	if empty {
		if err := c.RemoveObject(ctx, bucket, onlyKey, minio.RemoveObjectOptions{}); err != nil {
			return err
		}
	}
	return c.list(ctx, bucket)
}

// untilRecovered waits until every node can reach all others, and returns the index of the leader.
func untilRecovered(ctx context.Context, server contender) (leader int, err error) {
	for _, endpoint := range server.nodes {
		err := until(ctx, "the recovery of "+endpoint, func(ctx context.Context) (err error) {
			if isOstraka(server.name) {
				leader, err = leaderOfCompleteCluster(ctx, server.bed, endpoint)
				return err
			}
			// This check passes only if the other three nodes form a write quorum.
			_, err = fetch(ctx, endpoint+"/minio/health/cluster?maintenance=true")
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return leader, nil
}

// leaderOfCompleteCluster fails unless the endpoint reports a leader, and all nodes as online.
func leaderOfCompleteCluster(ctx context.Context, b *testbed, endpoint string) (int, error) {
	out, err := b.admin(ctx, endpoint, "node", "list", "--json")
	if err != nil {
		return 0, err
	}
	var list struct {
		Missing []string
		Nodes   []struct {
			Name   string
			Leader bool
		}
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return 0, err
	}
	for _, n := range list.Nodes {
		for i := range nodes {
			if n.Leader && n.Name == nodeName(i) && len(list.Missing) == 0 {
				return i, nil
			}
		}
	}
	return 0, fmt.Errorf("the cluster has no leader, or is incomplete: %q", list.Missing)
}

// pausedTable has a line for each request, and a column for each server and pause that was measured.
func pausedTable(rows []*row, servers []string) string {
	head := []string{"Request"}
	var lines [][]string
	for _, name := range servers {
		for group := range slices.Chunk(rows, len(pauseRequests)) {
			if len(group[0].Rounds[name]) == 0 {
				continue
			}
			title := name + ": " + strings.ToLower(group[0].Pause)
			if !isOstraka(name) {
				title = strings.Replace(title, "follower", "any node", 1)
			}
			head = append(head, title)
			for i, r := range group {
				if i == len(lines) {
					lines = append(lines, []string{r.Op})
				}
				cell := r.figure(name, func(p phase) float64 { return p.P50 / 1e6 }).cell(false)
				if failed := r.total(name, failures); failed > 0 {
					cell += ", " + fraction(failed, failed+r.total(name, successes)) + " failed"
				}
				lines[i] = append(lines[i], cell)
			}
		}
	}
	return markdown(1, head, lines)
}
