//go:build !portable

package vfsx

import (
	"io/fs"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFileSystemsThatAnErrorHasStoppedAreReadOnly(t *testing.T) {
	const mountinfo = "30 1 8:1 / /a rw shared:1 - ext4 /dev/sda1 rw,errors=remount-ro\n" +
		"31 1 8:17 / /b rw - ext4 /dev/sdb1 rw,errors=remount-ro,emergency_ro\n"
	if isStoppedByError(mountinfo, "8:1") || !isStoppedByError(mountinfo, "8:17") || IsReadOnly(t.TempDir()) {
		t.Error("want only the file system with emergency_ro to be read-only")
	}
}

func TestFailedChecksumOfZFSIsAMediaError(t *testing.T) {
	if !IsMediaError(&fs.PathError{Op: "read", Err: unix.EBADE}) {
		t.Error("EBADE is not a media error")
	}
}
