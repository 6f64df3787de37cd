//go:build !linux && !darwin

package vfsx

func countOSInodes(string) (total, free uint64) { return 0, 0 }
