//go:build !linux || portable

package vfsx

// inodeAt returns the inode that path refers to.
func inodeAt(path string) (Inode, error) { return statInode(path) }
