package server

import (
	"fmt"
	"log/slog"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// fileLimits is the division of the process's file descriptors. Drives take priority, because they
// fail if they cannot open a file.
type fileLimits struct {
	store    int // open tables and logs per metadata database
	shards   int // open shard files of all streams
	requests int // concurrent S3 requests without a body, and as many again with one
	conns    int // client connections
}

// limits are the resources of the process that a stack may use.
type limits struct {
	fileLimits
	memoryLimits
	bodies budget.Config
}

// These constants bound each share of the file descriptors, and reserve resources for other uses.
const (
	// mostStore is the maximum number of open files per metadata database. 250,000 small objects
	// occupy about 400 files, and a read can need any of them.
	mostStore    = 4000
	leastStore   = 16
	leastServing = 4
	leastConns   = 16
	ownFiles     = 60  // standard streams, listeners, locks, operator connections and the Go runtime
	nodeFiles    = 400 // connections to and from other nodes, in a cluster
	connMemory   = 64 << 10
	// requestMemory is the heap memory of one request, such as a listing, apart from its body.
	requestMemory = 2 << 20
	// More requests than requestsPerCPU would only wait for a CPU. Requests also wait for drives, so
	// even a small machine may run baseRequests.
	requestsPerCPU = 256
	baseRequests   = 1024
)

// openFiles returns the process's open file limit. The Go runtime raises the soft limit to the hard
// limit at startup.
func openFiles() int {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return 1024
	}
	return int(min(l.Cur, 1<<30))
}

// divideFiles divides the given number of file descriptors among the metadata databases, connections
// and shard files. Connections and requests are also limited by memory, which is the heap limit in
// bytes.
func divideFiles(files int, memory int64, cpus, drives int, inCluster bool) fileLimits {
	left := files - ownFiles
	if inCluster {
		left -= min(nodeFiles, files/4)
	}
	s, mostConns := fileLimits{store: mostStore}, left
	if drives > 0 {
		s.store = min(max(left/4/drives, leastStore), mostStore)
		left -= s.store * drives
		mostConns = left / 2
	}
	s.conns = max(min(mostConns, int(memory/2/connMemory)), leastConns)
	s.shards = max(left-s.conns, 0)
	s.requests = max(min(s.conns/2, int(memory/requestMemory), max(cpus*requestsPerCPU, baseRequests)), leastServing)
	return s
}

// processLimits divides the process's open files and memory, and warns if the open file limit is too
// low. heap is the heap limit in bytes.
func processLimits(cfg *config.Server, heap int64, problems *doctor.LastingProblems, log *slog.Logger) limits {
	files, drives := openFiles(), len(cfg.Drives)
	s := divideFiles(files, heap, runtime.GOMAXPROCS(0), drives, cfg.InCluster())
	log.Debug("open files", "limit", files, "record_store", s.store, "shards", s.shards, "requests", s.requests, "connections", s.conns)
	if s.requests < min(baseRequests/4, int(heap/requestMemory)) {
		log.Warn(fmt.Sprintf("the open file limit of %d allows only %d concurrent requests and %d connections: raise the limit (ulimit -n, or LimitNOFILE= in a systemd unit)",
			files, s.requests, s.conns))
		problems.Update(doctor.OpenFileLimit, true, doctor.LowFileLimit(files, s.requests))
	}
	m := divideMemory(heap, drives)
	m.records = metadataCacheSize(int64(cfg.MetadataCacheSize), m, heap, drives, runtime.GOMAXPROCS(0))
	if cfg.MetadataCacheSize != 0 && m.records != int64(cfg.MetadataCacheSize) {
		log.Warn("adjusted --metadata-cache-size: it must hold the write buffers, and fit in half of the heap that --memory-limit allows",
			"requested", cfg.MetadataCacheSize, "size", config.Size(m.records))
	}
	return limits{s, m, divideBodies(bodyMemory(cfg.MemoryLimit, machineMemory()), heap, s, drives, cfg.InCluster())}
}
