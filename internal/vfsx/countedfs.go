package vfsx

import (
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Wrap returns a file system whose calls c counts. That includes the direct I/O of a Files on it.
func (c *Calls) Wrap(fsys vfs.FS) vfs.FS { return countedFS{FS: fsys, calls: c} }

// WrapChecks is like Wrap, for periodic checks of a drive. They usually read from the page cache, so
// their reads do not show that the disk works.
func (c *Calls) WrapChecks(fsys vfs.FS) vfs.FS { return countedFS{FS: fsys, calls: c, checks: true} }

type countedFS struct {
	vfs.FS
	calls  *Calls
	checks bool
}

func (f countedFS) at(name string) diskCalls {
	d := f.calls.at(name)
	d.checks = f.checks
	return d
}

func (f countedFS) open(kind callKind, name string, open func() (vfs.File, error)) (vfs.File, error) {
	d := f.at(name)
	file, err := count(d, kind, open)
	if err != nil {
		return nil, err
	}
	return &callsFile{File: file, disk: d}, nil
}

func (f countedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(writeCall, name, func() (vfs.File, error) { return f.FS.Create(name, c) })
}

func (f countedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(lookupCall, name, func() (vfs.File, error) { return f.FS.Open(name, opts...) })
}

func (f countedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(writeCall, name, func() (vfs.File, error) { return f.FS.OpenReadWrite(name, c, opts...) })
}

func (f countedFS) OpenDir(name string) (vfs.File, error) {
	return f.open(lookupCall, name, func() (vfs.File, error) { return f.FS.OpenDir(name) })
}

func (f countedFS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(writeCall, newname, func() (vfs.File, error) { return f.FS.ReuseForWrite(oldname, newname, c) })
}

func (f countedFS) Link(oldname, newname string) error {
	return f.at(newname).run(writeCall, func() error { return f.FS.Link(oldname, newname) })
}

func (f countedFS) Remove(name string) error {
	return f.at(name).run(writeCall, func() error { return f.FS.Remove(name) })
}

func (f countedFS) RemoveAll(name string) error {
	return f.at(name).run(writeCall, func() error { return f.FS.RemoveAll(name) })
}

func (f countedFS) Rename(oldname, newname string) error {
	return f.at(newname).run(writeCall, func() error { return f.FS.Rename(oldname, newname) })
}

func (f countedFS) MkdirAll(dir string, perm os.FileMode) error {
	return f.at(dir).run(writeCall, func() error { return f.FS.MkdirAll(dir, perm) })
}

func (f countedFS) Lock(name string) (io.Closer, error) {
	return count(f.at(name), writeCall, func() (io.Closer, error) { return f.FS.Lock(name) })
}

func (f countedFS) List(dir string) ([]string, error) {
	return count(f.at(dir), otherCall, func() ([]string, error) { return f.FS.List(dir) })
}

func (f countedFS) Stat(name string) (vfs.FileInfo, error) {
	return count(f.at(name), lookupCall, func() (vfs.FileInfo, error) { return f.FS.Stat(name) })
}

func (f countedFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	return count(f.at(path), otherCall, func() (vfs.DiskUsage, error) { return f.FS.GetDiskUsage(path) })
}

func (f countedFS) Unwrap() vfs.FS { return f.FS }

type callsFile struct {
	vfs.File
	disk diskCalls
}

func (f *callsFile) Read(p []byte) (int, error) {
	return count(f.disk, readCall, func() (int, error) { return f.File.Read(p) })
}

func (f *callsFile) ReadAt(p []byte, off int64) (int, error) {
	return count(f.disk, readCall, func() (int, error) { return f.File.ReadAt(p, off) })
}

func (f *callsFile) Write(p []byte) (int, error) {
	return count(f.disk, writeCall, func() (int, error) { return f.File.Write(p) })
}

func (f *callsFile) WriteAt(p []byte, off int64) (int, error) {
	return count(f.disk, writeCall, func() (int, error) { return f.File.WriteAt(p, off) })
}

func (f *callsFile) Preallocate(offset, length int64) error {
	return f.disk.run(writeCall, func() error { return f.File.Preallocate(offset, length) })
}

// SyncTo counts as a write, because it may only start the writeback.
func (f *callsFile) SyncTo(length int64) (bool, error) {
	return count(f.disk, writeCall, func() (bool, error) { return f.File.SyncTo(length) })
}

func (f *callsFile) Sync() error                 { return f.disk.run(syncCall, f.File.Sync) }
func (f *callsFile) SyncData() error             { return f.disk.run(syncCall, f.File.SyncData) }
func (f *callsFile) Close() error                { return f.disk.run(otherCall, f.File.Close) }
func (f *callsFile) Stat() (vfs.FileInfo, error) { return count(f.disk, otherCall, f.File.Stat) }

// countedWriter counts the calls of a Writer that uses direct I/O.
type countedWriter struct {
	Writer
	disk diskCalls
}

func (w *countedWriter) Write(p []byte) (int, error) {
	return count(w.disk, writeCall, func() (int, error) { return w.Writer.Write(p) })
}

func (w *countedWriter) writeVectors(pieces [][]byte) error {
	return w.disk.run(writeCall, func() error { return WriteAll(w.Writer, pieces) })
}

func (w *countedWriter) SyncData() error { return w.disk.run(syncCall, w.Writer.SyncData) }
func (w *countedWriter) Close() error    { return w.disk.run(otherCall, w.Writer.Close) }

// countedReader counts the calls of a Reader that uses direct I/O.
type countedReader struct {
	Reader
	disk diskCalls
}

func (r *countedReader) ReadAt(p []byte, off int64) (int, error) {
	return count(r.disk, readCall, func() (int, error) { return r.Reader.ReadAt(p, off) })
}

func (r *countedReader) Close() error { return r.disk.run(otherCall, r.Reader.Close) }
