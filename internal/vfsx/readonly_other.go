//go:build !linux

package vfsx

// IsReadOnly reports false. On this system, only a failed write reveals a read-only file system.
func IsReadOnly(string) bool { return false }
