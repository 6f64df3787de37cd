//go:build unix

package vfsx

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// InodeOf returns the inode behind fi; ok is false on file systems without inodes (in memory).
func InodeOf(fi fs.FileInfo) (Inode, bool) {
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		return Inode{Dev: uint64(st.Dev), Ino: st.Ino}, true //nolint:unconvert // its type depends on the platform
	}
	return Inode{}, false
}

// OwnerOf returns the user and the group that own a file; ok is false if they are unknown.
func OwnerOf(path string) (uid, gid int, ok bool) {
	fi, err := os.Stat(path)
	if err != nil {
		return 0, 0, false
	}
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, false
	}
	return int(st.Uid), int(st.Gid), true
}

// SyncParent syncs the directory that contains path.
func SyncParent(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// createPrivate creates a new file that only its owner can access.
func createPrivate(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Chmod(0o600); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// inherit gives tmp the owner of the file that it replaces, and keeps that file's group read
// permission.
func inherit(tmp string, from fs.FileInfo) error {
	var err error
	if of, ok := from.Sys().(*syscall.Stat_t); ok {
		err = os.Chown(tmp, int(of.Uid), int(of.Gid))
	}
	return errors.Join(err, os.Chmod(tmp, from.Mode().Perm()&0o640|0o400))
}
