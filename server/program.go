package server

import "os"

// isProgramReplaced reports whether a restart would run another program than this process does. It
// works only on Linux, where /proc/self/exe refers to the running file even after its deletion.
func isProgramReplaced() bool {
	installed, err := os.Executable()
	return err == nil && filesDiffer("/proc/self/exe", installed)
}

// filesDiffer reports whether both files exist, and differ in size or modification time. It ignores
// their inodes, which also change when the same package is reinstalled.
func filesDiffer(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	if err != nil {
		return false
	}
	return first.Size() != second.Size() || !first.ModTime().Equal(second.ModTime())
}
