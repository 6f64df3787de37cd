package resources

import "golang.org/x/sys/unix"

// fileLimits is the division of the process's file descriptors. Drives take priority, because they
// fail if they cannot open a file.
type fileLimits struct {
	DatabaseFiles int // open tables and logs per metadata database
	ShardFiles    int // open shard files of all streams
	Requests      int // concurrent S3 requests without a body, and as many again with one
	Connections   int // client connections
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

// OpenFiles returns the process's open file limit. The Go runtime raises the soft limit to the hard
// limit at startup.
func OpenFiles() int {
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
	s := fileLimits{DatabaseFiles: mostStore}
	mostConns := left
	if drives > 0 {
		s.DatabaseFiles = min(max(left/4/drives, leastStore), mostStore)
		left -= s.DatabaseFiles * drives
		mostConns = left / 2
	}
	s.Connections = max(min(mostConns, int(memory/2/connMemory)), leastConns)
	s.ShardFiles = max(left-s.Connections, 0)
	s.Requests = max(min(s.Connections/2, int(memory/requestMemory), max(cpus*requestsPerCPU, baseRequests)), leastServing)
	return s
}
