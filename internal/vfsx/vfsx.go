// Package vfsx extends Pebble's file system interface (vfs.FS) with the features that drives need:
// direct I/O for shard files, a guard that fences off a file system after its first failed write,
// counters that reveal a disk that hangs, and helpers for syncing files and directories.
//
// The package does not decide what a failure means for a drive, and it holds no state beyond its
// open files.
//
// Invariants:
//
//   - A [Guard] that has tripped allows no further modification. A database that keeps running in
//     the background after a failed sync therefore cannot turn lost data into an apparent success.
//   - The sync of a file that a [Guard] or [Files] has created fails if the file has lost its name.
//   - A [Reader] or [Writer] that uses direct I/O accepts any offset, length and buffer. Unaligned
//     I/O goes through a bounce buffer.
package vfsx

import (
	"errors"
	"io"
	"io/fs"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// WriteCategory labels the files of this project in Pebble's write statistics.
const WriteCategory = vfs.WriteCategoryUnspecified

// SyncDir makes the entries of directory dir durable.
func SyncDir(fsys vfs.FS, dir string) error {
	d, err := fsys.OpenDir(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	return errors.Join(err, d.Close())
}

// WriteFile creates or truncates the named file, writes data and syncs it. It does not sync the
// directory.
func WriteFile(fsys vfs.FS, name string, data []byte) error {
	f, err := fsys.Create(name, WriteCategory)
	if err != nil {
		return err
	}
	return writeAndClose(f, data)
}

// ReadFile returns the content of a file of at most limit bytes.
func ReadFile(fsys vfs.FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > limit {
		return nil, errors.New("file exceeds its size limit")
	}
	return b, nil
}

// IsNotExist reports whether err means that a file or directory does not exist.
func IsNotExist(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}
