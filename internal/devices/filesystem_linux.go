package devices

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fileSystemOf describes dir, which has no symbolic links. existing is its longest accessible part.
func fileSystemOf(existing, dir string) FileSystem {
	m := kernel.mountAt(dir)
	f := m.describe(dir)
	if len(m.point) > len(existing) { // The mount is below a directory that this process cannot search.
		return f
	}
	if m.kind == "zfs" {
		f.ID = m.source // The name of the dataset.
	} else {
		f.ID = lastingID(existing)
	}
	return f
}

// describe returns what the mount reveals about dir, which is at or below its mount point.
func (m mount) describe(dir string) FileSystem {
	if m.kind == "" {
		return FileSystem{}
	}
	root := m.root
	for option := range strings.SplitSeq(m.options, ",") {
		// A Btrfs subvolume counts as a file system, because it has its own ID.
		if subvolume, ok := strings.CutPrefix(option, "subvol="); ok {
			root = strings.TrimPrefix(root, unescape(subvolume))
		}
	}
	root = filepath.Join("/", root, strings.TrimPrefix(dir, m.point))
	return FileSystem{Type: m.kind, Root: root, Bound: !endsWith(dir, root)}
}

// lastingID returns the ID of the file system of dir, or "". Only ext4 and Btrfs derive the ID in
// statfs(2) from their UUID. Most others report the device number there.
func lastingID(dir string) string {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return ""
	}
	switch uint32(stat.Type) { // The field's type depends on the architecture.
	case unix.EXT4_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		return fmt.Sprintf("%08x%08x", uint32(stat.Fsid.Val[0]), uint32(stat.Fsid.Val[1]))
	case unix.XFS_SUPER_MAGIC:
		return xfsUUID(dir)
	}
	return ""
}

// xfsGeometry is struct xfs_fsop_geom_v4, and xfsGetGeometry is XFS_IOC_FSGEOMETRY_V4. See
// ioctl_xfs_fsgeometry(2).
type xfsGeometry struct {
	_    [64]byte
	uuid [16]byte
	_    [32]byte
}

const xfsGetGeometry = 0x8070587c

// xfsUUID returns the UUID of the XFS file system of dir, or "" if dir cannot be opened.
func xfsUUID(dir string) string {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)

	var geometry xfsGeometry
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), xfsGetGeometry, uintptr(unsafe.Pointer(&geometry))); errno != 0 {
		return ""
	}
	return hex.EncodeToString(geometry.uuid[:])
}
