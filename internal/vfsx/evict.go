package vfsx

import "github.com/cockroachdb/pebble/v2/vfs"

// Evicter is implemented by file systems that model their own page cache, such as those of tests.
type Evicter interface {
	Evict(name string)
}

// EvictFrom is like Evict for a file of fsys, which may wrap another file system.
func EvictFrom(fsys vfs.FS, name string) {
	for ; fsys != nil; fsys = fsys.Unwrap() {
		if e, ok := fsys.(Evicter); ok {
			e.Evict(name)
			return
		}
		if fsys == vfs.Default {
			Evict(name)
			return
		}
	}
}
