package machine

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// mount is a line of /proc/self/mountinfo, see proc_pid_mountinfo(5).
type mount struct {
	point   string // in this process's mount namespace
	kind    string // file system type
	root    string // the directory within the file system that is mounted
	options string // file system options
}

// parseMounts parses mountinfo, skipping malformed lines.
func parseMounts(raw []byte) (list []mount) {
	for line := range bytes.Lines(raw) {
		f := strings.Fields(string(line))
		dash := slices.Index(f, "-") // The dash follows the optional fields.
		if len(f) < 5 || dash < 5 || dash+1 >= len(f) {
			continue
		}
		m := mount{point: unescape(f[4]), kind: f[dash+1], root: unescape(f[3])}
		if dash+3 < len(f) {
			m.options = f[dash+3]
		}
		list = append(list, m)
	}
	return list
}

// unescape decodes octal escapes such as \040, which the kernel uses for white space and
// backslashes.
func unescape(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(c))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

// readMounts returns the mounts of this process, or nil if they cannot be read.
func readMounts() []mount {
	raw, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil
	}
	return parseMounts(raw)
}

// mountOf returns the mount that contains path, which must not contain symbolic links.
func mountOf(list []mount, path string) (mount, bool) {
	for ; ; path = filepath.Dir(path) {
		for i := len(list) - 1; i >= 0; i-- { // A later mount hides an earlier one.
			if list[i].point == path {
				return list[i], true
			}
		}
		if path == filepath.Dir(path) {
			return mount{}, false
		}
	}
}

// mountedAt reports whether a file system is mounted at the directory itself, or at DiskOf(path).
func mountedAt(path string) bool {
	path = DiskOf(path)
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	if list := readMounts(); list != nil {
		m, ok := mountOf(list, path)
		return ok && m.point == path
	}
	at, ok := deviceOf(path)
	above, okAbove := deviceOf(filepath.Dir(path))
	return ok && okAbove && at != above
}

// layered lists the file systems of container layers, whose contents are deleted with the
// container.
var layered = []string{"overlay", "aufs", "fuse.fuse-overlayfs"}

// smallInits lists the minimal init programs that containers run as PID 1 to start their real
// command.
var smallInits = []string{"tini", "docker-init", "dumb-init", "catatonit"}

// isContainerEntrypoint reports whether this process is a container's main command, as opposed to a
// trial or a test that merely runs inside one. comm is the name of PID 1.
func isContainerEntrypoint(pid, parent int, comm string) bool {
	return pid == 1 || parent == 1 && slices.Contains(smallInits, comm)
}

// inContainerLayer returns the paths that are in a container's writable layer. It also returns
// whether this process is a container's main command.
func inContainerLayer(paths []string) (within []string, contained bool) {
	comm, _ := os.ReadFile("/proc/1/comm") // empty if unknown
	contained = isContainerEntrypoint(os.Getpid(), os.Getppid(), strings.TrimSpace(string(comm)))
	// Docker and Podman create these files, regardless of the storage driver.
	marked := exists("/.dockerenv") || exists("/run/.containerenv")
	list := readMounts()
	for _, path := range paths {
		real, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue
		}
		if m, ok := mountOf(list, real); ok && m.point == "/" && (slices.Contains(layered, m.kind) || contained && marked) {
			within = append(within, path)
		}
	}
	return within, contained
}

// checkContainerStorage refuses to format drives in the writable layer of a container whose main
// command is the server. The drives would be deleted with the container, and so would the drive
// markers that could warn the next container of the loss.
func checkContainerStorage(cfg *config.Server, log *slog.Logger) error {
	within, contained := inContainerLayer(slices.Concat(cfg.Drives, cfg.Spares, cfg.MetadataDirs))
	if len(within) == 0 {
		return nil
	}
	what := fmt.Sprintf("%s: no volume is mounted there, so all data will be lost when this container is removed", strings.Join(within, ", "))
	// MinIO runs without a volume, and CI jobs rely on that.
	if cfg.NewStore || !contained || cfg.StartsInMinIOMode() {
		log.Warn(what)
		return nil
	}
	return errs.E("server", errs.Precondition, what+". Mount a volume (docker run -v /srv/ostraka:/data …), or use --new-store if the data is disposable")
}

// anonymousVolume matches the directory of a volume that an engine has created for an image's VOLUME.
// It is named with 64 random digits: .../ID/_data with Docker and Podman, and .../volumes/ID with
// containerd.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}/_data$|/volumes/[0-9a-f]{64}$`)

// WarnOfAnonymousVolumes logs a warning if drives or their metadata are on a container's anonymous
// volume. It does not access the drives.
func WarnOfAnonymousVolumes(cfg *config.Server, log *slog.Logger) {
	paths := onAnonymousVolumes(readMounts(), slices.Concat(cfg.Drives, cfg.Spares, cfg.MetadataDirs))
	if len(paths) > 0 {
		log.Warn("data is on an anonymous volume, which is deleted or left behind when this container is removed; "+
			"move it to a named volume or a directory of the host", "paths", paths)
	}
}

// DescribeEphemeral describes the paths whose data would not outlast the server's container. A
// container's layer counts only if the server is its main command, as in checkContainerStorage.
func DescribeEphemeral(paths []string) []string {
	return describeEphemeral(readMounts(), paths, inContainerLayer)
}

func describeEphemeral(list []mount, paths []string, inLayer func([]string) ([]string, bool)) (details []string) {
	if within, contained := inLayer(paths); contained {
		for _, path := range within {
			details = append(details, path+" is in the container's own layer")
		}
	}
	for _, path := range onAnonymousVolumes(list, paths) {
		details = append(details, path+" is on an anonymous volume")
	}
	return details
}

func onAnonymousVolumes(list []mount, paths []string) (within []string) {
	for _, path := range paths {
		abs, _ := filepath.Abs(path) // It fails only without a working directory.
		if m, ok := mountOf(list, abs); ok && anonymousVolume.MatchString(m.root) {
			within = append(within, path)
		}
	}
	return within
}

// deviceOf returns the device that contains path, or false if that cannot be determined.
func deviceOf(path string) (uint64, bool) {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil {
		return 0, false
	}
	return uint64(s.Dev), true // The type of Dev depends on the platform.
}

// AddedDriveWarning is like MissingMountWarning. It also warns if path, unlike the drives, would be
// deleted with the server's container.
func AddedDriveWarning(path string, drives []string) string {
	return cmp.Or(layerWarning(path, drives, inContainerLayer), MissingMountWarning(path, drives))
}

// layerWarning implements the part of AddedDriveWarning that concerns containers, using inLayer in
// place of inContainerLayer.
func layerWarning(path string, drives []string, inLayer func([]string) ([]string, bool)) string {
	within, contained := inLayer(append([]string{path}, drives...))
	if contained && slices.Equal(within, []string{path}) {
		return fmt.Sprintf("no volume is mounted at %s, so its data would be lost when this container is removed: is the new disk mounted?", path)
	}
	return ""
}

// MissingMountWarning returns a warning if the empty directory at path looks like a mount point
// whose disk is not mounted, judging by the directories of the drives that are in service.
func MissingMountWarning(path string, drives []string) string {
	return missingMountWarning(path, drives, deviceOf)
}

// missingMountWarning implements MissingMountWarning, using device to look up devices. It returns
// "" if nothing suggests a missing mount. It never warns if all drives share one file system, as in
// a trial.
func missingMountWarning(path string, drives []string, device func(string) (uint64, bool)) string {
	dev, ok := device(path)
	above, okAbove := device(filepath.Dir(path))
	root, okRoot := device("/")
	if !ok || !okAbove || !okRoot || len(drives) == 0 {
		return ""
	}
	mounted, own, onRoot, shared := true, true, false, ""
	seen := map[uint64]bool{}
	for _, d := range drives {
		at, ok := device(d)
		over, okOver := device(filepath.Dir(d))
		if !ok || !okOver {
			return ""
		}
		mounted = mounted && at != over
		own = own && !seen[at]
		seen[at] = true
		onRoot = onRoot || at == root
		if at == dev {
			shared = d
		}
	}
	switch {
	case dev == above && mounted:
		return fmt.Sprintf("nothing is mounted at %s, while every other drive is a mount point: is the new disk mounted?", path)
	case own && len(drives) > 1 && shared != "":
		return fmt.Sprintf("%s is on the same file system as the drive at %s, while every other drive has its own: is the new disk mounted?", path, shared)
	case own && !onRoot && dev == root:
		return fmt.Sprintf("%s is on the root file system, unlike every other drive: is the new disk mounted?", path)
	}
	return ""
}
