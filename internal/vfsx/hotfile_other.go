//go:build !linux || portable

package vfsx

// Only Linux can read a file without waiting for the disk.

func (*kernelCache) UsePageCache() bool { return false }

func (*kernelCache) ReadCached([]byte, int64) bool { return false }
