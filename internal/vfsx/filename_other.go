//go:build !linux || portable

package vfsx

// inodeAt returns the inode that path refers to.
func inodeAt(path string) (Inode, error) { return statInode(path) }

// isOnFUSE reports false, because FUSE is recognized only on Linux.
func isOnFUSE(string, Inode) bool { return false }
