package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

// streamSize is the size of the object that one stream transfers over a long link.
const streamSize = 64 << 20

var longLinks = []condition{{RoundTrip: 30 * time.Millisecond}, {RoundTrip: 100 * time.Millisecond}}

// measureLongLinks measures the rates of single streams under the relay's condition, in MiB/s.
func measureLongLinks(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	c := *servers[0].delays.condition.Load()
	put := &row{Nodes: siteNodes, Op: fmt.Sprint("PUT 64 MiB, ", c), Condition: c, Rounds: map[string][]phase{}}
	get := &row{Nodes: siteNodes, Op: fmt.Sprint("GET 64 MiB, ", c), Condition: c, Rounds: map[string][]phase{}}
	for round := range rounds + 1 { // In round 0, the nodes open their connections and measure each other.
		for _, server := range servers {
			fmt.Fprintf(os.Stderr, "%s, %v, round %d of %d, %s\n", longLinksSuite, c, round, rounds, server.name)
			phases, err := timeStreams(ctx, server)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", server.name, err)
			}
			if round > 0 {
				put.Rounds[server.name] = append(put.Rounds[server.name], phases[0])
				get.Rounds[server.name] = append(get.Rounds[server.name], phases[1])
			}
		}
		slices.Reverse(servers)
	}
	return []*row{put, get}, nil
}

// timeStreams uploads an object, and downloads it.
func timeStreams(ctx context.Context, server contender) ([]phase, error) {
	clients, err := newClients([]string{server.endpoint})
	if err != nil {
		return nil, err
	}
	r := singleRequests{core: minio.Core{Client: clients[0].Client}, bucket: "long-links"}
	if err := clients[0].createBucket(ctx, r.bucket); err != nil {
		return nil, err
	}

	r.record(ctx, "PUT", r.put(onlyKey, streamSize))
	r.record(ctx, "GET", r.get(onlyKey, minio.GetObjectOptions{}))
	if r.err != nil {
		return nil, r.err
	}
	for i := range r.phases {
		r.phases[i].PerSecond = (streamSize >> 20) / (r.phases[i].P50 / 1e6)
	}
	return r.phases, nil
}

func longLinkTable(rows []*row, servers []string) string {
	return serverTable(rows, servers, "One stream, in MiB/s", func(r *row, server string) string { return r.figure(server, rate).cell(false) })
}
