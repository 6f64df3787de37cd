// Package resources divides the memory and the file descriptors of a process among its components,
// and configures the Go garbage collector. The components enforce their own shares.
package resources

import (
	"fmt"
	"log/slog"
	"runtime"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// Limits are the resources of the process that a server may use.
type Limits struct {
	fileLimits
	memoryLimits
	Bodies budget.Config
	// ObjectCache is the size of the cache for object data, in bytes. If 0, there is no cache.
	ObjectCache int64
	// ReceiveBuffer is the size of a client connection's receive buffer. If 0, the kernel chooses it.
	ReceiveBuffer int
}

// Divide divides the process's open files and memory, and warns if the open file limit is too
// low. heap is the heap limit in bytes.
func Divide(cfg *config.Server, heap int64, problems *doctor.LastingProblems, log *slog.Logger) Limits {
	files := OpenFiles()
	drives := len(cfg.Drives)
	s := divideFiles(files, heap, runtime.GOMAXPROCS(0), drives, cfg.InCluster())
	log.Debug("open files", "limit", files, "record_store", s.DatabaseFiles, "shards", s.ShardFiles, "requests", s.Requests, "connections", s.Connections)
	if s.Requests < min(baseRequests/4, int(heap/requestMemory)) {
		log.Warn(fmt.Sprintf("the open file limit of %d allows only %d concurrent requests and %d connections: "+
			"raise the limit (ulimit -n, or LimitNOFILE= in a systemd unit)",
			files, s.Requests, s.Connections))
		problems.Update(doctor.OpenFileLimit, true, doctor.LowFileLimit(files, s.Requests))
	}
	m := divideMemory(heap, drives)
	m.MetadataCache = metadataCacheSize(int64(cfg.MetadataCacheSize), m, heap, drives, runtime.GOMAXPROCS(0))
	if cfg.MetadataCacheSize != 0 && m.MetadataCache != int64(cfg.MetadataCacheSize) {
		log.Warn("adjusted --metadata-cache-size: it must hold the write buffers, and fit in half of the heap that --memory-limit allows",
			"requested", cfg.MetadataCacheSize, "size", config.Size(m.MetadataCache))
	}

	total := MachineMemory()
	objectCache := objectCacheSize(int64(cfg.CacheSize), total)
	if objectCache < int64(cfg.CacheSize) {
		log.Warn("adjusted --cache-size, because the process has less than 512 MiB of memory", "requested", cfg.CacheSize, "size", config.Size(objectCache))
	}
	m.PageCache = pageCacheSize(total, heap, m.MetadataCache+objectCache, drives)
	return Limits{
		fileLimits:    s,
		memoryLimits:  m,
		Bodies:        divideBodies(bodyMemory(cfg.MemoryLimit, total), heap, s, drives, cfg.InCluster()),
		ObjectCache:   objectCache,
		ReceiveBuffer: receiveBufferSize(groupMemory()),
	}
}
