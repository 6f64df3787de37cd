//go:build linux || darwin

package vfsx

import "syscall"

func countOSInodes(dir string) (total, free uint64) {
	var st syscall.Statfs_t
	if syscall.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return st.Files, st.Ffree
}
