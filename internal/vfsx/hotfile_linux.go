//go:build !portable

package vfsx

import (
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// readAheadMargin is the number of bytes after a read that must also be cached. Otherwise, even a hit
// can start the kernel's read-ahead.
const readAheadMargin = 2 << 20

// residencyLifetime is how long a page that was found in the cache is assumed to stay there. A page that
// has left it sooner causes a miss, but can start a read.
const residencyLifetime = 50 * time.Millisecond

// nowaitAvoidsIO reports whether RWF_NOWAIT alone keeps a read away from the disk.
var nowaitAvoidsIO = sync.OnceValue(func() bool {
	var name unix.Utsname
	return unix.Uname(&name) == nil && releaseAvoidsIO(unix.ByteSliceToString(name.Release[:]))
})

// releaseAvoidsIO reports whether a kernel release is one from 5.9 to 6.4. Before and after those,
// RWF_NOWAIT may start reads without waiting for them, which blocks once a hung disk's queue is full.
// From 6.5 on, cachestat(2) can rule that out.
func releaseAvoidsIO(release string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major == 5 && minor >= 9 || major == 6 && minor < 5
}

// mayCallCachestat reports whether cachestat(2) cannot get the process killed.
var mayCallCachestat = sync.OnceValue(func() bool {
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	return survivesCachestat(err != nil || mode != unix.SECCOMP_MODE_DISABLED, os.Getenv)
})

// survivesCachestat reports whether a process with or without a system call filter can call
// cachestat(2). The filters of container engines make an unlisted call fail. That of a systemd unit
// kills the process by default, and the usual group @system-service omits cachestat. The packaged
// unit allows the call, and reports that with a variable.
func survivesCachestat(isFiltered bool, getenv func(string) string) bool {
	return !isFiltered || getenv("INVOCATION_ID") == "" || getenv("CACHESTAT_ALLOWED") == "1"
}

// UsePageCache implements pageCache. It turns off updates of the access time, which can wait for the
// file system's journal. Only the file's owner may do that.
func (c *kernelCache) UsePageCache() bool {
	_, err := unix.FcntlInt(c.file.Fd(), unix.F_SETFL, unix.O_NOATIME)
	return err == nil
}

// ReadCached implements pageCache. On a file system without RWF_NOWAIT, it always returns false.
func (c *kernelCache) ReadCached(p []byte, off int64) bool {
	end := min(off+int64(len(p))+readAheadMargin, c.size)
	if !nowaitAvoidsIO() && !c.wasResident(off, end, time.Now(), c.isResident) {
		return false
	}
	n, err := unix.Preadv2(int(c.file.Fd()), [][]byte{p}, off, unix.RWF_NOWAIT)
	return err == nil && n == len(p)
}

// wasResident reports whether isResident has accepted each of the bytes [start, end) within
// residencyLifetime. The margins of consecutive reads overlap, so this saves most of the kernel's work.
func (c *kernelCache) wasResident(start, end int64, now time.Time, isResident func(start, end int64) bool) bool {
	known := c.resident.Load()
	if known == nil || start < known.start || start >= known.end || now.Sub(known.since) > residencyLifetime {
		known = &residentRange{start: start, end: start, since: now}
	} else if end <= known.end {
		return true
	}

	if !isResident(known.end, end) {
		return false
	}
	c.resident.Store(&residentRange{start: known.start, end: end, since: known.since})
	return true
}

// isResident reports whether all pages of the bytes [start, end) are known to be in the cache.
func (c *kernelCache) isResident(start, end int64) bool {
	if start < 0 || start >= end || !mayCallCachestat() {
		return false
	}
	var stat unix.Cachestat_t
	if unix.Cachestat(uint(c.file.Fd()), &unix.CachestatRange{Off: uint64(start), Len: uint64(end - start)}, &stat, 0) != nil {
		return false
	}
	page := int64(os.Getpagesize())
	return int64(stat.Cache) > (end-1)/page-start/page
}
