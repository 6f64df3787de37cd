//go:build !portable

package bufpool

import "syscall"

// hugePage is the size of a huge page on most machines.
const hugePage = 2 << 20

// adviseHuge requests huge pages for mem. With huge pages, the kernel has fewer pages to pin for
// direct I/O, and copies between buffers and sockets cause fewer page faults and misses. Huge pages
// are only an optimization, so errors are ignored.
func adviseHuge(mem []byte) { _ = syscall.Madvise(mem, syscall.MADV_HUGEPAGE) }
