package vfsx

import "github.com/cockroachdb/pebble/v2/vfs"

// InodeCounter is implemented by file systems that count their own inodes, such as those of tests.
type InodeCounter interface {
	CountInodes(dir string) (total, free uint64)
}

// CountInodes returns the total and the free inodes of the file system that contains dir. Both are
// 0 if the file system does not report them, as is common if it has no fixed limit.
func CountInodes(fsys vfs.FS, dir string) (total, free uint64) {
	count := inodeCounterOf(fsys)
	total, free = count(dir)
	if total > 0 && free == 0 && canCreateFile(fsys, dir) {
		// Some file systems report their used inodes as the total, and never report a free one.
		if total, free = count(dir); free == 0 {
			return 0, 0
		}
	}
	if free > total { // CephFS reports -1.
		return 0, 0
	}
	return total, free
}

// inodeCounterOf returns the function that counts the inodes of fsys, or of a file system that it
// wraps.
func inodeCounterOf(fsys vfs.FS) func(dir string) (total, free uint64) {
	for ; fsys != nil; fsys = fsys.Unwrap() {
		if c, ok := fsys.(InodeCounter); ok {
			return c.CountInodes
		}
		if fsys == vfs.Default {
			return countOSInodes
		}
	}
	return func(string) (total, free uint64) { return 0, 0 }
}

// canCreateFile reports whether it could create and remove an empty file in dir.
func canCreateFile(fsys vfs.FS, dir string) bool {
	name := fsys.PathJoin(dir, "inode"+TempSuffix)
	f, err := fsys.Create(name, WriteCategory)
	if err != nil {
		return false
	}
	_ = f.Close() // Nothing was written.
	return fsys.Remove(name) == nil
}
