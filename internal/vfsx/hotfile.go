package vfsx

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fillSize is the size of the largest read of a HotFile. If larger reads fill the cache of ext4,
// all later reads spend more time on looking up its pages.
const fillSize = 256 << 10

// errNotCached means that a read would have had to access the disk.
var errNotCached = errors.New("the data is not in the page cache")

// pageCache is the part of the page cache that belongs to one open file. A file of a simulated file
// system can implement it.
type pageCache interface {
	// UsePageCache prepares the file, and reports whether ReadCached is supported.
	UsePageCache() bool
	// ReadCached fills p without accessing the disk, and reports whether that was possible.
	ReadCached(p []byte, off int64) bool
	// DropPageCache evicts at least the bytes [start, end).
	DropPageCache(start, end int64)
}

// HotFile is a Reader that reads through the page cache.
type HotFile struct {
	bufferedReader
	cache       pageCache // nil if the file has no descriptor
	nonblocking bool      // cache supports ReadCached
}

// OpenHot opens a file for reading through the page cache.
func (f Files) OpenHot(name string) (*HotFile, error) {
	r, err := f.openBuffered(name)
	if err != nil {
		return nil, err
	}

	file := r.File
	if counted, ok := file.(*callsFile); ok {
		// A cached read cannot hang. If it were counted, it would hide the reads that do.
		file = counted.File
	}
	h := &HotFile{bufferedReader: *r}
	if simulated, ok := file.(pageCache); ok {
		h.cache = simulated
	} else if file.Fd() != vfs.InvalidFd {
		h.cache = &kernelCache{file: file, size: r.size}
	}
	h.nonblocking = h.cache != nil && h.cache.UsePageCache()
	return h, nil
}

// ReadAt implements io.ReaderAt. It waits for the disk if necessary, and fills the cache.
func (h *HotFile) ReadAt(p []byte, off int64) (n int, err error) {
	for n < len(p) && err == nil {
		var got int
		got, err = h.File.ReadAt(p[n:min(len(p), n+fillSize)], off+int64(n))
		n += got
	}
	return n, err
}

// Cached returns a view of the file whose reads fail instead of accessing the disk, or nil if the
// system has no such reads. An error says nothing about the file or the disk. Do not use the view
// during or after Close.
func (h *HotFile) Cached() io.ReaderAt {
	if !h.nonblocking {
		return nil
	}
	return cachedView{h.cache}
}

// Evict asks the kernel to drop the bytes [start, end) from its cache. It may block.
func (h *HotFile) Evict(start, end int64) {
	if h.cache != nil {
		h.cache.DropPageCache(start, end)
	}
}

type cachedView struct{ cache pageCache }

func (v cachedView) ReadAt(p []byte, off int64) (int, error) {
	if !v.cache.ReadCached(p, off) {
		return 0, errNotCached
	}
	return len(p), nil
}

// kernelCache implements pageCache for a file of the operating system.
type kernelCache struct {
	file     vfs.File
	size     int64
	resident atomic.Pointer[residentRange] // nil if no range is known to be cached
}

// residentRange records that each of the bytes [start, end) was in the cache at or after a time.
type residentRange struct {
	start, end int64
	since      time.Time
}

// DropPageCache implements pageCache.
func (c *kernelCache) DropPageCache(start, end int64) {
	EvictRange(c.file, start, end)
	c.resident.Store(nil)
}
