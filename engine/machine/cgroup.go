package machine

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// CgroupMemoryLimit returns the lowest memory limit of this process's control groups, or 0 if there
// is none. system is the root file system.
//
// /proc/self/cgroup contains the path of the process's group, and the limits of all its ancestors
// apply too; see cgroups(7). MemoryMax= in a systemd unit sets such a limit. MemoryHigh= counts too,
// because the kernel throttles a process that exceeds it. In a container, the path may be relative
// to the host, while the container's own group is mounted as the root.
func CgroupMemoryLimit(system fs.FS) (least int64) {
	raw, err := fs.ReadFile(system, "proc/self/cgroup")
	if err != nil {
		return 0
	}
	mounts, err := fs.ReadFile(system, "proc/self/mountinfo")
	if err != nil {
		return 0
	}
	look := func(dir, name string) {
		text, err := fs.ReadFile(system, path.Join(strings.TrimPrefix(dir, "/"), name))
		if err != nil {
			return
		}
		// "max", or a number near 2⁶³ in cgroup v1, means unlimited.
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 && n < 1<<60 && (least == 0 || n < least) {
			least = n
		}
	}
	for line := range strings.Lines(string(raw)) { // HIERARCHY:CONTROLLERS:PATH
		f := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(f) != 3 {
			continue
		}
		kind, names := "cgroup", []string{"memory.limit_in_bytes"}
		switch {
		case f[0] == "0" && f[1] == "":
			kind, names = "cgroup2", []string{"memory.max", "memory.high"}
		case !strings.Contains(","+f[1]+",", ",memory,"):
			continue
		}
		for _, m := range parseMounts(mounts) {
			if m.kind != kind || kind == "cgroup" && !strings.Contains(","+m.options+",", ",memory,") {
				continue
			}
			// If the mount's root is itself a group, make the path relative to it.
			at := f[2]
			if m.root != "/" {
				at = strings.TrimPrefix(at, m.root)
			}
			for at = path.Clean("/" + at); ; at = path.Dir(at) {
				for _, name := range names {
					look(path.Join(m.point, at), name)
				}
				if at == "/" {
					break
				}
			}
		}
	}
	return least
}
