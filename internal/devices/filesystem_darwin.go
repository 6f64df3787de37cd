package devices

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// fileSystemOf describes dir, which has no symbolic links. existing is its longest accessible part.
// The result has no ID, because statfs(2) reports only the device number.
func fileSystemOf(existing, dir string) FileSystem {
	var stat unix.Statfs_t
	if unix.Statfs(existing, &stat) != nil {
		return FileSystem{}
	}
	point := unix.ByteSliceToString(stat.Mntonname[:])
	return FileSystem{
		Type: unix.ByteSliceToString(stat.Fstypename[:]),
		Root: filepath.Join("/", strings.TrimPrefix(dir, point)),
	}
}
