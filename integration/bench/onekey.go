package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	oneKeyWriters  = 32
	oneKeyDuration = 4 * time.Second
)

// measureOneKey measures writers that overwrite the same key through all nodes of a cluster.
func measureOneKey(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	r := &row{Nodes: nodes, Op: "PUT", Size: "4KiB", Rounds: map[string][]phase{}}
	for round := range rounds {
		for _, server := range servers {
			fmt.Fprintf(os.Stderr, "%s, round %d of %d, %s\n", oneKeySuite, round+1, rounds, server.name)
			p, err := overwrite(ctx, server.store, fmt.Sprint("one-key-", round))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", server.name, err)
			}
			r.Rounds[server.name] = append(r.Rounds[server.name], p)
		}
		slices.Reverse(servers)
	}
	return []*row{r}, nil
}

// overwrite runs one round in a new bucket. The latencies include those of failed requests.
func overwrite(ctx context.Context, s *store, bucket string) (phase, error) {
	clients, err := newClients(s.nodes)
	if err != nil {
		return phase{}, err
	}
	for _, c := range clients {
		if err := c.createBucket(ctx, bucket); err != nil {
			return phase{}, err
		}
	}

	var mu sync.Mutex // guards p and latencies
	var p phase
	var latencies []float64
	var writers sync.WaitGroup
	start := time.Now()
	for i := range oneKeyWriters {
		writers.Go(func() {
			for time.Since(start) < oneKeyDuration && ctx.Err() == nil {
				one := timeRequest(ctx, func(ctx context.Context) error { return clients[i%len(clients)].put(ctx, bucket, 4<<10) })
				mu.Lock()
				p.Ops += one.Ops
				p.Errors += one.Errors
				latencies = append(latencies, one.P50)
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	if err := ctx.Err(); err != nil {
		return phase{}, err
	}

	slices.Sort(latencies)
	p.PerSecond = float64(p.Ops) / time.Since(start).Seconds()
	p.P50 = latencies[len(latencies)/2]
	p.P99 = latencies[len(latencies)*99/100]
	return p, nil
}

// oneKeyTable has a line for each of the servers that was measured.
func oneKeyTable(rows []*row, servers []string) string {
	var lines [][]string
	for _, r := range rows {
		for _, name := range r.measured(servers) {
			failed := r.total(name, failures)
			lines = append(lines, []string{
				name,
				r.figure(name, rate).cell(false),
				r.figure(name, p50).cell(false),
				r.figure(name, p99).cell(false),
				fraction(failed, failed+r.total(name, successes)),
			})
		}
	}
	return markdown(1, []string{"Server", "PUTs/s", "p50 ms", "p99 ms", "Failed PUTs"}, lines)
}
