package vfsx

import "github.com/cockroachdb/pebble/v2/vfs"

// EvictRange asks the kernel to drop the synced pages in a range of an open file from its cache, so
// that the next read comes from the disk.
func EvictRange(f vfs.File, start, end int64) {
	const step = 1 << 20 // One call of evictPage covers more than this.
	fd := f.Fd()
	if fd == vfs.InvalidFd {
		return
	}
	for off := start - start%step; off < end; off += step {
		evictPage(int(fd), off)
	}
}
