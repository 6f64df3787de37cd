//go:build !portable

package vfsx

import "golang.org/x/sys/unix"

// The block layer reports a medium error as ENODATA and an integrity error as EILSEQ, and direct I/O
// can pass both on. ext4 and XFS report damage to their own structures as EBADMSG or EUCLEAN. OpenZFS
// reports a failed checksum as EBADE.
var mediaErrors = []error{unix.EIO, unix.ENODATA, unix.EILSEQ, unix.EBADMSG, unix.EUCLEAN, unix.EBADE}

// evictPage asks the kernel to drop the page at offset off from the page cache. The kernel drops only
// whole folios, so the request covers the largest usual one.
func evictPage(fd int, off int64) {
	const folio = 2 << 20
	_ = unix.Fadvise(fd, off&^(folio-1), folio, unix.FADV_DONTNEED) // It is only advice.
}
