package cli

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// lockedDirectories returns the directories in which other processes have a file named lock open, as a
// server has in each drive in service. It needs Linux's /proc, and omits the processes that the user may
// not examine.
func lockedDirectories() (dirs []string) {
	ownMounts, _ := os.Readlink("/proc/self/ns/mnt")
	for pid := range lockHolders() {
		process := filepath.Join("/proc", pid)
		mounts, _ := os.Readlink(filepath.Join(process, "ns", "mnt"))
		descriptors, _ := os.ReadDir(filepath.Join(process, "fd"))
		for _, descriptor := range descriptors {
			file, _ := os.Readlink(filepath.Join(process, "fd", descriptor.Name()))
			if filepath.Base(file) != "lock" {
				continue
			}
			dirs = append(dirs, filepath.Dir(file))
			if mounts != ownMounts { // The path may be valid only in a container.
				dirs = append(dirs, filepath.Join(process, "root", filepath.Dir(file)))
			}
		}
	}
	return dirs
}

// lockHolders returns the IDs of the other processes that hold a POSIX lock; see proc_locks(5).
func lockHolders() map[string]bool {
	pids := map[string]bool{}
	locks, _ := os.ReadFile("/proc/locks")
	for line := range strings.Lines(string(locks)) {
		if fields := strings.Fields(line); len(fields) > 4 && fields[1] == "POSIX" {
			pids[fields[4]] = true
		}
	}
	delete(pids, strconv.Itoa(os.Getpid()))
	return pids
}
