package statefile

import (
	"maps"

	"golang.org/x/sys/unix"
)

// fileStamp identifies one version of a regular file. It is zero for a missing file, and for a pipe
// or device, which cannot be read a second time.
type fileStamp struct {
	inode        uint64
	size         int64
	mtime, ctime unix.Timespec
}

// stampOf follows symbolic links, because Kubernetes updates a volume by switching a link.
func stampOf(path string) fileStamp {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil || s.Mode&unix.S_IFMT != unix.S_IFREG {
		return fileStamp{}
	}
	return fileStamp{inode: s.Ino, size: s.Size, mtime: s.Mtim, ctime: s.Ctim}
}

// fileWatch detects changes to a set of files by polling. The zero value watches no file.
type fileWatch struct {
	read   map[string]fileStamp // by path, from just before the file was read
	polled map[string]fileStamp // from the last call of changed
}

// add starts to watch a file. Call it before reading the file, so that no change is missed.
func (w *fileWatch) add(path string) {
	if w.read == nil {
		w.read = map[string]fileStamp{}
	}
	w.read[path] = stampOf(path)
}

// changed reports whether a file has changed since it was added, and all files have stayed the same
// since the previous call. The second condition skips files that are still being written.
func (w *fileWatch) changed() bool {
	now := make(map[string]fileStamp, len(w.read))
	for path := range w.read {
		now[path] = stampOf(path)
	}
	stable := maps.Equal(now, w.polled)
	w.polled = now
	return stable && !maps.Equal(now, w.read)
}
