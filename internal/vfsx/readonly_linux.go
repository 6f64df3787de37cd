package vfsx

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// IsReadOnly reports whether the OS file system that contains dir rejects all writes. It does not
// access the disk.
func IsReadOnly(dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	if fs.Flags&unix.ST_RDONLY != 0 {
		return true
	}
	var st unix.Stat_t
	if fs.Type != unix.EXT4_SUPER_MAGIC || unix.Stat(dir, &st) != nil {
		return false
	}
	mountinfo, _ := os.ReadFile("/proc/self/mountinfo") // Without it, the state is unknown.
	return isStoppedByError(string(mountinfo), fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)))
}

// isStoppedByError reports whether ext4 has stopped writing to a device. Recent kernels do not set
// ST_RDONLY after an error, and show a mount option instead.
func isStoppedByError(mountinfo, device string) bool {
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[2] == device {
			options := strings.Split(fields[len(fields)-1], ",")
			return slices.Contains(options, "emergency_ro") || slices.Contains(options, "shutdown")
		}
	}
	return false
}
