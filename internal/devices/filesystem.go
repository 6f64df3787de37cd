package devices

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// FileSystem describes where a directory is stored, in terms that outlast a reboot. Unlike Place, it
// has no device number or name. It is also the same whether or not the directory is mounted onto
// itself, as systemd does for a service. The zero value means unknown.
type FileSystem struct {
	// Type is the file system's type, such as ext4.
	Type string `json:"type,omitempty"`
	// ID is derived from the file system's UUID. It is empty if the kernel reveals no lasting ID.
	ID string `json:"id,omitempty"`
	// Root is the directory's path within the file system: the mount root, followed by the path below
	// the mount point.
	Root string `json:"root,omitempty"`
	// Bound is true if a bind mount shows the directory under another path than Root.
	Bound bool `json:"bound,omitempty"`
}

// FileSystemOf returns the file system of the absolute path dir. If dir does not exist, it returns the
// file system on which dir would be created. It needs no permission to read dir.
func FileSystemOf(dir string) FileSystem {
	existing, rest, ok := resolve(dir)
	if !ok {
		return FileSystem{}
	}
	return fileSystemOf(existing, filepath.Join(existing, rest))
}

// maxResolveSteps bounds the directories and links that resolve visits.
const maxResolveSteps = 256

// resolve splits dir into its longest accessible part, without symbolic links, and the rest. It also
// follows a link whose target is missing.
func resolve(dir string) (existing, rest string, ok bool) {
	for range maxResolveSteps {
		existing, err := filepath.EvalSymlinks(dir)
		if err == nil {
			return existing, rest, true
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.ENOTDIR) {
			break
		}
		target, err := os.Readlink(dir)
		switch {
		case err != nil:
			rest = filepath.Join(filepath.Base(dir), rest)
			dir = filepath.Dir(dir)
		case filepath.IsAbs(target):
			dir = filepath.Clean(target)
		default:
			parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
			if err != nil {
				return "", "", false
			}
			dir = filepath.Join(parent, target)
		}
	}
	return "", "", false
}

// IsVolatile reports whether the file system is in memory, and so is empty after a reboot.
func (f FileSystem) IsVolatile() bool { return f.Type == "tmpfs" || f.Type == "ramfs" }

// IsUnion reports whether the file system pools several disks, between which a mover can copy files.
// Unraid's user shares are of the type fuse.shfs.
func (f FileSystem) IsUnion() bool { return f.Type == "fuse.mergerfs" || f.Type == "fuse.shfs" }

// Differs reports whether a path that was on the file system was now leads to other storage. A
// missing bind mount counts, because it hides the data just as a missing disk does. If either value
// is unknown, the result is false.
func (f FileSystem) Differs(was FileSystem) bool {
	switch {
	case f.ID != "" && was.ID != "":
		return f.ID != was.ID || f.lacksBindMount(was)
	case f.Type != "" && was.Type != "":
		return f.Type != was.Type || f.Root != was.Root
	}
	return false
}

// LacksMount is like Differs, but is false if another disk is mounted in place of the previous one.
// Without a mount, the path leads to the file system above the mount point, in which it is deeper.
func (f FileSystem) LacksMount(was FileSystem) bool {
	return f.Differs(was) && (depth(f.Root) > depth(was.Root) || f.ID == was.ID && f.lacksBindMount(was))
}

func (f FileSystem) lacksBindMount(was FileSystem) bool {
	return was.Bound && !f.Bound && f.Root != was.Root
}

// IsMountedOver reports whether f is mounted at the mount point of was, or below it. That is the
// opposite of a missing mount.
func (f FileSystem) IsMountedOver(was FileSystem) bool { return endsWith(was.Root, f.Root) }

// depth returns the number of names in an absolute path.
func depth(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// endsWith reports whether the last names of path are those of the absolute path end.
func endsWith(path, end string) bool { return end == "/" || strings.HasSuffix(path, end) }
