package vfsx

import "golang.org/x/sys/unix"

// isMountRoot reports whether the kernel marks path as the root of a mount, as Linux does from 5.8.
// This also detects a bind mount within one file system.
func isMountRoot(path string) bool {
	var st unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, path, 0, 0, &st) == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}
