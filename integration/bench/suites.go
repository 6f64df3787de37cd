package main

import (
	"slices"
	"time"
)

// A suite is a way to deploy the servers, and the workloads that are measured on that deployment.
type suite struct {
	name      string
	nodes     int
	secure    bool // The servers use HTTPS.
	delayed   bool // The workloads have conditions.
	workloads []workload
}

// A workload is one run of `ostraka bench`.
type workload struct {
	size, ops string
	args      []string
	// conditions are measured in turn within each round, so that they can be compared.
	conditions []condition
}

// coldOp is the operation that runs after the server's files were evicted from the page cache.
const coldOp = "get-once"

const singleSuite, clusterSuite, httpsSuite, latencySuite = "single", "cluster", "https", "latency"

var (
	nearby   = condition{RoundTrip: time.Millisecond}
	degraded = condition{RoundTrip: time.Millisecond, SlowNode: true}
	distant  = condition{RoundTrip: 20 * time.Millisecond}

	transfers = []workload{{size: "4KiB", ops: "put,get"}, {size: "1MiB", ops: "put,get"}, {size: "64MiB", ops: "put,get"}}
	coldGet   = workload{size: "64MiB", ops: coldOp, args: []string{"--dataset", "12"}}
	// With two clients, requests rarely wait for a CPU. The dataset of large objects exceeds Ostraka's
	// cache. The warm-up keeps the change of conditions out of the measurement.
	latencyArgs = []string{"--clients", "2", "--dataset", "200", "--warm-up", "100ms"}
)

var suites = []suite{
	{name: singleSuite, nodes: 1, workloads: []workload{{size: "4KiB", ops: "put,get,head,list,delete-many,delete"}, transfers[1], transfers[2], coldGet}},
	{name: clusterSuite, nodes: nodes, workloads: append(slices.Clone(transfers), coldGet)},
	{name: httpsSuite, nodes: nodes, secure: true, workloads: transfers},
	{name: latencySuite, nodes: nodes, delayed: true, workloads: []workload{
		{"4KiB", "put,get,head", latencyArgs, []condition{nearby, degraded, distant}},
		{"1MiB", "get", latencyArgs, []condition{nearby, degraded}},
	}},
}

// includes reports whether the suite measures the server.
func (s suite) includes(p peer) bool {
	if s.secure || s.delayed {
		return p.name == ostraka || p.name == minioName || p.name == baselineName && s.delayed
	}
	return s.nodes == 1 || p.cluster != nil
}
