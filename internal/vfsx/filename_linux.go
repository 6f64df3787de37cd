//go:build !portable

package vfsx

import (
	"errors"

	"golang.org/x/sys/unix"
)

// inodeAt returns the inode that path refers to. Unlike stat, it bypasses the attribute cache of FUSE.
// It also requests no timestamps, because since Linux 6.13, the next write would then have to update
// the inode (multigrain timestamps).
func inodeAt(path string) (Inode, error) {
	var st unix.Statx_t
	err := ignoringEINTR(func() error {
		return unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_FORCE_SYNC, unix.STATX_INO, &st)
	})
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) { // Old kernels and seccomp profiles lack statx.
		return statInode(path)
	}
	return Inode{Dev: unix.Mkdev(st.Dev_major, st.Dev_minor), Ino: st.Ino}, pathError("statx", path, err)
}

// isOnFUSE reports whether the file at path, which has the given inode, is known to be on a FUSE file
// system that has no block device of its own.
func isOnFUSE(path string, inode Inode) bool {
	if unix.Major(inode.Dev) != 0 {
		return false
	}
	var st unix.Statfs_t
	err := ignoringEINTR(func() error { return unix.Statfs(path, &st) })
	return err == nil && st.Type == unix.FUSE_SUPER_MAGIC
}
