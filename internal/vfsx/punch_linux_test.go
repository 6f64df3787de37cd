//go:build !portable

package vfsx

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestBtrfsIsRecognizedBehindAnOverlay(t *testing.T) {
	overlay := unix.Statfs_t{Type: unix.OVERLAYFS_SUPER_MAGIC}
	if !keepsPunchedPages(&overlay) {
		t.Error("an overlay without an inode count is not detected as Btrfs")
	}
	overlay.Files = 1000
	if keepsPunchedPages(&overlay) || keepsPunchedPages(&unix.Statfs_t{Type: unix.XFS_SUPER_MAGIC}) {
		t.Error("another file system is mistaken for Btrfs")
	}
}
