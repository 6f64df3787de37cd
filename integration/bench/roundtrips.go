package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// siteNodes is the number of nodes in the suites for clusters across sites.
const siteNodes = 3

// far is the condition under which round trips are counted. Its delay is much longer than the time
// that a server spends on a request.
var far = condition{RoundTrip: 300 * time.Millisecond}

// rangeObjectSize is the size of the object from which ranges are read.
const rangeObjectSize = 4 << 20

// rangeOffsets lie in different data shards, in Ostraka as well as in MinIO. At least one of those
// shards is therefore on another node.
var rangeOffsets = []int64{0, 768 << 10}

// measureRoundTrips times single requests over a long round trip. The servers are measured
// concurrently, because they spend nearly all of the time waiting.
func measureRoundTrips(ctx context.Context, servers []contender, rounds int) ([]*row, error) {
	results := make([][][]phase, len(servers)) // by server and round
	failed := make([]error, len(servers))
	defer servers[0].delays.impose(far, servers[0].store)()
	var running sync.WaitGroup
	for i, server := range servers {
		running.Go(func() { results[i], failed[i] = timeSingleRequests(ctx, server, rounds) })
	}
	running.Wait()
	if err := errors.Join(failed...); err != nil {
		return nil, err
	}

	var rows []*row
	for i, server := range servers {
		for _, phases := range results[i] {
			for j, p := range phases {
				if j == len(rows) {
					rows = append(rows, &row{Nodes: siteNodes, Op: p.Op, Condition: far, Rounds: map[string][]phase{}})
				}
				rows[j].Rounds[server.name] = append(rows[j].Rounds[server.name], p)
			}
		}
	}
	return rows, nil
}

// timeSingleRequests returns the phases of each round. An extra round comes first, in which the nodes
// open their connections and measure each other.
func timeSingleRequests(ctx context.Context, server contender, rounds int) (all [][]phase, err error) {
	clients, err := newClients([]string{server.endpoint})
	if err != nil {
		return nil, err
	}
	r := singleRequests{core: minio.Core{Client: clients[0].Client}, bucket: "round-trips"}
	if err := clients[0].createBucket(ctx, r.bucket); err != nil {
		return nil, fmt.Errorf("%s: %w", server.name, err)
	}
	for round := range rounds + 1 {
		fmt.Fprintf(os.Stderr, "%s, round %d of %d, %s\n", roundTripsSuite, round, rounds, server.name)
		r.phases = nil
		r.sendAll(ctx, fmt.Sprint(round, "/"))
		if r.err != nil {
			return nil, fmt.Errorf("%s: %w", server.name, r.err)
		}
		all = append(all, r.phases)
	}
	return all[1:], nil
}

// singleRequests sends one request at a time. It sends none after an error.
type singleRequests struct {
	core   minio.Core
	bucket string
	phases []phase
	err    error
}

// sendAll times each kind of request once. It uses new keys, so that no cache has their data.
func (r *singleRequests) sendAll(ctx context.Context, prefix string) {
	for _, object := range []struct {
		name string
		size int
	}{{"4 KiB", 4 << 10}, {"100 KiB", 100 << 10}, {"1 MiB", 1 << 20}} {
		key := fmt.Sprint(prefix, object.size)
		r.record(ctx, "PUT "+object.name, r.put(key, object.size))
		r.record(ctx, "GET "+object.name, r.get(key, minio.GetObjectOptions{}))
	}

	key := prefix + "ranges"
	r.send(ctx, r.put(key, rangeObjectSize))
	slowest := phase{Op: "GET, a range of 4 KiB"}
	for _, offset := range rangeOffsets {
		var o minio.GetObjectOptions
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+4<<10-1))
		slowest.P50 = max(slowest.P50, r.send(ctx, r.get(key, o)).P50)
	}
	r.phases = append(r.phases, slowest)

	r.record(ctx, "HEAD", func(ctx context.Context) error {
		_, err := r.core.StatObject(ctx, r.bucket, key, minio.StatObjectOptions{})
		return err
	})
	r.record(ctx, "ListObjectsV2", func(ctx context.Context) error { return client{r.core.Client}.list(ctx, r.bucket) })
	r.record(ctx, "DELETE", func(ctx context.Context) error {
		return r.core.RemoveObject(ctx, r.bucket, key, minio.RemoveObjectOptions{})
	})
	r.sendMultipart(ctx, prefix+"parts")
}

func (r *singleRequests) sendMultipart(ctx context.Context, key string) {
	var upload string
	r.record(ctx, "CreateMultipartUpload", func(ctx context.Context) (err error) {
		upload, err = r.core.NewMultipartUpload(ctx, r.bucket, key, minio.PutObjectOptions{})
		return err
	})

	var part minio.ObjectPart
	data := randomData(4 << 10)
	r.record(ctx, "UploadPart 4 KiB", func(ctx context.Context) (err error) {
		part, err = r.core.PutObjectPart(ctx, r.bucket, key, upload, 1, data, data.Size(), minio.PutObjectPartOptions{DisableContentSha256: true})
		return err
	})

	r.record(ctx, "CompleteMultipartUpload", func(ctx context.Context) error {
		parts := []minio.CompletePart{{PartNumber: 1, ETag: part.ETag}}
		_, err := r.core.CompleteMultipartUpload(ctx, r.bucket, key, upload, parts, minio.PutObjectOptions{})
		return err
	})
}

// record times a request, and adds it to the phases.
func (r *singleRequests) record(ctx context.Context, op string, request func(context.Context) error) {
	p := r.send(ctx, request)
	p.Op = op
	r.phases = append(r.phases, p)
}

// send times a request. It first lets the nodes finish the work that follows the previous response.
func (r *singleRequests) send(ctx context.Context, request func(context.Context) error) phase {
	if r.err != nil {
		return phase{}
	}
	time.Sleep(far.RoundTrip)
	return timeRequest(ctx, func(ctx context.Context) error {
		r.err = request(ctx)
		return r.err
	})
}

func (r *singleRequests) put(key string, size int) func(context.Context) error {
	data := randomData(size)
	return func(ctx context.Context) error {
		_, err := r.core.PutObject(ctx, r.bucket, key, data, data.Size(), "", "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	}
}

func (r *singleRequests) get(key string, o minio.GetObjectOptions) func(context.Context) error {
	return func(ctx context.Context) error {
		body, _, _, err := r.core.GetObject(ctx, r.bucket, key, o)
		if err != nil {
			return err
		}
		defer body.Close()
		_, err = io.Copy(io.Discard, body)
		return err
	}
}

// randomData returns data that no server can compress or deduplicate.
func randomData(size int) *bytes.Reader {
	data := make([]byte, size)
	_, _ = rand.Read(data) // It never fails.
	return bytes.NewReader(data)
}

// roundTripTable shows the lowest latency of each request, divided by the round trip.
func roundTripTable(rows []*row, servers []string) string {
	return serverTable(rows, servers, "Request", func(r *row, server string) string {
		return fmt.Sprintf("%.1f", r.figure(server, p50).low/float64(r.Condition.RoundTrip.Milliseconds()))
	})
}

// serverTable returns a table with a line for each row, and a column for each server that was measured.
func serverTable(rows []*row, servers []string, subject string, cell func(r *row, server string) string) string {
	if len(rows) == 0 {
		return ""
	}
	servers = rows[0].measured(servers)
	var lines [][]string
	for _, r := range rows {
		cells := []string{r.Op}
		for _, server := range servers {
			cells = append(cells, cell(r, server))
		}
		lines = append(lines, cells)
	}
	return markdown(1, append([]string{subject}, servers...), lines)
}
