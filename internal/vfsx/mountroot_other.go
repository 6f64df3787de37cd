//go:build !linux

package vfsx

// isMountRoot reports false, because a mount point has its own device number on these systems.
func isMountRoot(string) bool { return false }
