package vfsx

import (
	"crypto/rand"
	"io/fs"
	"os"
	"path/filepath"
)

// MakePrivate durably creates a new OS file that only the current user can access.
func MakePrivate(path, text string) error {
	f, err := createPrivate(path)
	if err != nil {
		return err
	}
	if err := writeAndClose(f, []byte(text)); err != nil {
		return err
	}
	return SyncParent(path)
}

// RestrictOwnDir removes the access of the group and other users to the directory that info describes,
// and reports whether it has succeeded. It changes no symbolic link's target, no mount point, and no
// directory of another user, because an operator has set those up.
func RestrictOwnDir(path string, info fs.FileInfo) bool {
	if _, isOnDisk := InodeOf(info); !isOnDisk {
		return false
	}
	own, err := os.Lstat(path)
	if err != nil || !own.IsDir() || isMountPoint(path, own) {
		return false
	}
	if uid, _, ok := OwnerOf(path); !ok || uid != os.Geteuid() || os.Chmod(path, own.Mode()&^0o077) != nil {
		return false
	}
	after, err := os.Stat(path) // Some file systems ignore chmod.
	return err == nil && !IsExposed(after)
}

// isMountPoint reports whether a directory is a mount point, or if that cannot be determined.
func isMountPoint(path string, info fs.FileInfo) bool {
	parent, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return true
	}
	inner, _ := InodeOf(info)
	outer, _ := InodeOf(parent)
	return inner.Dev != outer.Dev || isMountRoot(path)
}

// CannotRestrict reports whether a probe file shows that the file system cannot make a file in dir
// private. That is so on exFAT and NTFS, whose modes come from mount options, and under an inherited
// ACL that denies chmod. If the probe fails, it reports false.
func CannotRestrict(dir string) bool {
	name := filepath.Join(dir, "mode-"+rand.Text()+TempSuffix)
	defer os.Remove(name) // The file is empty, so a leftover is harmless.
	f, err := createPrivate(name)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	return err == nil && IsExposed(info)
}
