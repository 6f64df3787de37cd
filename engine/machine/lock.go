package machine

import (
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// DriveInUse reports whether another process has the drive at path open. Never call it for a drive that
// this process may have open, because closing the lock file would release this process's lock.
func DriveInUse(path string) bool {
	f, err := os.Open(filepath.Join(path, "lock"))
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart}
	return unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
