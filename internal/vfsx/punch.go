package vfsx

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// CanPunch reports whether Punch frees single pages of the files in dir. After an error, the answer
// is unknown.
func CanPunch(fsys vfs.FS, dir string) (bool, error) {
	d, err := fsys.OpenDir(dir)
	if err != nil {
		return false, err
	}
	defer d.Close()
	if d.Fd() == vfs.InvalidFd {
		return true, nil
	}
	ok, err := probePunch(int(d.Fd()))
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	return ok, err
}

// Punch frees a range of a file, which then reads as zeros. The change is durable after f.Sync. If
// the file system has no holes, the error matches errors.ErrUnsupported. An in-memory file is
// overwritten instead.
func Punch(f vfs.File, offset, length int64) error {
	if length == 0 {
		return nil
	}
	if counted, ok := f.(*callsFile); ok {
		return counted.disk.run(writeCall, func() error { return Punch(counted.File, offset, length) })
	}
	if f.Fd() != vfs.InvalidFd {
		return punch(int(f.Fd()), offset, length)
	}
	fi, err := f.Stat()
	if err == nil && offset < fi.Size() {
		_, err = f.WriteAt(make([]byte, min(length, fi.Size()-offset)), offset)
	}
	return err
}
