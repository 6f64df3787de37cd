package main

import (
	"context"
	"slices"
	"time"
)

// A suite is a way to deploy the servers, and the workloads that are measured on that deployment.
type suite struct {
	name     string
	nodes    int
	drives   int  // of all nodes together; 0 means four
	allPeers bool // If false, MinIO is the only peer.
	secure   bool // The servers use HTTPS.
	delayed  bool // The workloads have conditions.
	limited  bool // The servers' disk reads at most limitedDiskRate.

	withFileServer bool // versitygw is a peer, although allPeers is false.
	limitsMemory   bool // Each server has serverMemory bytes, including its page cache.

	noSlowStart bool // see network.skipSlowStart
	// links, if set, makes the suite deploy its servers once for each condition, which applies from
	// before their start. TCP remembers the shortest round trip of a connection, so a connection that
	// was opened without the delay would transfer data far too slowly afterwards.
	links []condition

	workloads []workload
	// measure, if set, runs instead of workloads.
	measure func(ctx context.Context, servers []contender, rounds int) ([]*row, error)
}

// A workload is one run of `ostraka bench`.
type workload struct {
	size, ops string
	args      []string
	label     string // if set, the name of the workload's only row
	// conditions are measured in turn within each round, so that they can be compared.
	conditions []condition
	// repeated is set if the dataset is read warmUpReads times before the first round.
	repeated bool
}

// coldOp is the operation that runs after the server's files were evicted from the page cache.
const coldOp = "get-once"

// warmUpReads is the number of times that each object is read before repeated reads are measured. Some
// releases fill the page cache only during the third read, which costs twice as much as later ones.
const warmUpReads = 3

// limitedDiskRate is the speed of a SATA SSD, in bytes per second.
const limitedDiskRate = 500e6

const (
	singleSuite    = "single"
	clusterSuite   = "cluster"
	httpsSuite     = "https"
	largeSuite     = "large"
	oneDriveSuite  = "large-one-drive"
	largeTLSSuite  = "large-https"
	memorySuite    = "memory"
	limitedSuite   = "limited-disk"
	oneKeySuite    = "one-key"
	latencySuite   = "latency"
	pausedSuite    = "paused"
	hardDisksSuite = "hard-disks"

	oneDriveTLSSuite    = "large-https-one-drive"
	oneDriveMemorySuite = "memory-one-drive"

	roundTripsSuite  = "round-trips"
	longLinksSuite   = "long-links"
	idleTrafficSuite = "idle-traffic"
	idleCPUSuite     = "idle-cpu"
)

var (
	nearby   = condition{RoundTrip: time.Millisecond}
	degraded = condition{RoundTrip: time.Millisecond, SlowNode: true}
	distant  = condition{RoundTrip: 20 * time.Millisecond}

	allSmall    = workload{size: "4KiB", ops: "put,get,head,list,delete-many,delete"}
	small       = workload{size: "4KiB", ops: "put,get"}
	medium      = workload{size: "1MiB", ops: "put,get"}
	large       = workload{size: "64MiB", ops: "put,get,cli-upload"}
	coldGet     = workload{size: "64MiB", ops: coldOp, args: []string{"--dataset", "8"}}
	repeatedGet = workload{size: "64MiB", ops: "get", args: []string{"--dataset", "4"}, repeated: true}
	// With two clients, requests rarely wait for a CPU. The dataset of large objects exceeds Ostraka's
	// cache. The warm-up keeps the change of conditions out of the measurement.
	latencyArgs = []string{"--clients", "2", "--dataset", "200", "--warm-up", "100ms"}
)

var suites = []suite{
	{name: singleSuite, nodes: 1, allPeers: true, workloads: []workload{allSmall, medium, large, coldGet, repeatedGet}},
	{name: clusterSuite, nodes: nodes, allPeers: true, workloads: []workload{small, medium, large, coldGet}},
	{name: httpsSuite, nodes: nodes, secure: true, workloads: []workload{small, medium, large}},
	{name: largeSuite, nodes: 1, withFileServer: true, workloads: slices.Concat(everydayWorkloads, plainHTTPWorkloads)},
	{name: oneDriveSuite, nodes: 1, drives: 1, withFileServer: true, workloads: slices.Concat(everydayWorkloads, plainHTTPWorkloads)},
	{name: largeTLSSuite, nodes: 1, secure: true, workloads: everydayWorkloads},
	{name: memorySuite, nodes: 1, limitsMemory: true, workloads: []workload{mostOfMemory}},
	{name: oneDriveTLSSuite, nodes: 1, drives: 1, secure: true, workloads: everydayWorkloads},
	{name: oneDriveMemorySuite, nodes: 1, drives: 1, limitsMemory: true, workloads: []workload{mostOfMemory}},
	{name: limitedSuite, nodes: 1, limited: true, workloads: []workload{repeatedGet}},
	{name: oneKeySuite, nodes: nodes, measure: measureOneKey},
	{name: latencySuite, nodes: nodes, delayed: true, workloads: []workload{
		{size: "4KiB", ops: "put,get,head", args: latencyArgs, conditions: []condition{nearby, degraded, distant}},
		{size: "1MiB", ops: "get", args: latencyArgs, conditions: []condition{nearby, degraded}},
	}},
	{name: pausedSuite, nodes: nodes, measure: measurePauses},
	{name: roundTripsSuite, nodes: siteNodes, drives: siteNodes, allPeers: true, delayed: true, noSlowStart: true, measure: measureRoundTrips},
	{name: longLinksSuite, nodes: siteNodes, drives: siteNodes, allPeers: true, delayed: true, links: longLinks, measure: measureLongLinks},
	{name: idleTrafficSuite, nodes: siteNodes, drives: siteNodes, allPeers: true, delayed: true, measure: measureIdleTraffic},
	{name: idleCPUSuite, nodes: 1, drives: 1, allPeers: true, measure: measureIdleCPU},
	{name: hardDisksSuite, nodes: 1}, // It deploys its own servers; see harddisks.go.
}

// includes reports whether the suite measures the server.
func (s suite) includes(p peer) bool {
	if !s.allPeers {
		return isOstraka(p.name) || p.name == minioName || s.withFileServer && p.name == versityName
	}
	return s.nodes == 1 || p.cluster != nil
}
