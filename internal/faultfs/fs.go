package faultfs

import (
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Wrap returns a file system that passes each call on fsys and its files to hook.
func Wrap(fsys vfs.FS, hook Hook) vfs.FS {
	return &hookedFS{base: fsys, resolve: func(string) (vfs.FS, Hook) { return fsys, hook }}
}

// Route returns the file system of a simulated machine. For each call, resolve returns the file system
// and the hook of the drive that contains the path. An open file keeps its hook. The base only provides
// the syntax of paths. Directory listings are sorted, so that a seed determines the run.
func Route(base vfs.FS, resolve func(path string) (vfs.FS, Hook)) vfs.FS {
	return sortedFS{&hookedFS{base: base, resolve: resolve}}
}

type sortedFS struct{ *hookedFS }

func (f sortedFS) List(dir string) ([]string, error) {
	names, err := f.hookedFS.List(dir)
	slices.Sort(names)
	return names, err
}

// WithoutRecycling returns a file system that creates a new file instead of recycling an old one, as
// vfs.FS allows. Use it above Pebble's errorfs, which does not intercept the calls on a recycled log.
func WithoutRecycling(fsys vfs.FS) vfs.FS { return unrecycledFS{fsys} }

type unrecycledFS struct{ vfs.FS }

func (f unrecycledFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Remove(old); err != nil {
		return nil, err
	}
	return f.Create(name, category)
}

// hookedFS does not embed a file system, so that a new method of vfs.FS cannot bypass the hook.
type hookedFS struct {
	base    vfs.FS
	resolve func(path string) (vfs.FS, Hook)
}

func (f *hookedFS) call(c *Call, do func(vfs.FS) error) error {
	fsys, hook := f.resolve(c.Path)
	c.do = func() error { return do(fsys) }
	return hook(c)
}

// query makes a call that has a result.
func query[T any](f *hookedFS, op Op, name string, do func(vfs.FS, string) (T, error)) (result T, err error) {
	err = f.call(&Call{Op: op, Path: name}, func(fsys vfs.FS) (err error) {
		result, err = do(fsys, name)
		return err
	})
	return result, err
}

func (f *hookedFS) open(c *Call, do func(vfs.FS) (vfs.File, error)) (vfs.File, error) {
	fsys, hook := f.resolve(c.Path)
	var file vfs.File
	c.do = func() (err error) {
		file, err = do(fsys)
		return err
	}
	if err := hook(c); err != nil {
		return nil, err
	}
	return &hookedFile{File: file, hook: hook, path: c.Path, openedBy: c.Op}, nil
}

func (f *hookedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(&Call{Op: Open, Path: name}, func(fsys vfs.FS) (vfs.File, error) { return fsys.Open(name, opts...) })
}

func (f *hookedFS) OpenDir(name string) (vfs.File, error) {
	return f.open(&Call{Op: OpenDir, Path: name}, func(fsys vfs.FS) (vfs.File, error) { return fsys.OpenDir(name) })
}

func (f *hookedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(&Call{Op: Modify, Path: name}, func(fsys vfs.FS) (vfs.File, error) {
		return fsys.OpenReadWrite(name, category, opts...)
	})
}

func (f *hookedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(&Call{Op: Create, Path: name}, func(fsys vfs.FS) (vfs.File, error) { return fsys.Create(name, category) })
}

func (f *hookedFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(&Call{Op: Create, Path: name, OldPath: old}, func(fsys vfs.FS) (vfs.File, error) {
		return fsys.ReuseForWrite(old, name, category)
	})
}

func (f *hookedFS) MkdirAll(name string, perm os.FileMode) error {
	return f.call(&Call{Op: Mkdir, Path: name}, func(fsys vfs.FS) error { return fsys.MkdirAll(name, perm) })
}

func (f *hookedFS) Link(old, name string) error {
	return f.call(&Call{Op: Link, Path: name, OldPath: old}, func(fsys vfs.FS) error { return fsys.Link(old, name) })
}

func (f *hookedFS) Rename(old, name string) error {
	return f.call(&Call{Op: Rename, Path: name, OldPath: old}, func(fsys vfs.FS) error { return fsys.Rename(old, name) })
}

func (f *hookedFS) Remove(name string) error {
	return f.call(&Call{Op: Remove, Path: name}, func(fsys vfs.FS) error { return fsys.Remove(name) })
}

func (f *hookedFS) RemoveAll(name string) error {
	return f.call(&Call{Op: Remove, Path: name}, func(fsys vfs.FS) error { return fsys.RemoveAll(name) })
}

func (f *hookedFS) List(dir string) ([]string, error)      { return query(f, List, dir, vfs.FS.List) }
func (f *hookedFS) Stat(name string) (vfs.FileInfo, error) { return query(f, Stat, name, vfs.FS.Stat) }
func (f *hookedFS) Lock(name string) (io.Closer, error)    { return query(f, Lock, name, vfs.FS.Lock) }

func (f *hookedFS) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	return query(f, StatFS, name, vfs.FS.GetDiskUsage)
}

func (f *hookedFS) PathBase(path string) string    { return f.base.PathBase(path) }
func (f *hookedFS) PathDir(path string) string     { return f.base.PathDir(path) }
func (f *hookedFS) PathJoin(elem ...string) string { return f.base.PathJoin(elem...) }
func (f *hookedFS) Unwrap() vfs.FS                 { return f.base }

// hookedFile is an open file or directory.
type hookedFile struct {
	vfs.File
	hook     Hook
	path     string
	openedBy Op
	next     int64 // the offset of the next Read
	cached   bool  // set by UsePageCache
}

func (f *hookedFile) call(op Op, do func() error) error {
	return f.hook(&Call{Op: op, Path: f.path, OpenedBy: f.openedBy, do: do})
}

// transfer makes a read or write.
func (f *hookedFile) transfer(c *Call, do func([]byte) (int, error)) (int, error) {
	c.Path = f.path
	c.OpenedBy = f.openedBy
	c.Cached = f.cached
	c.do = func() (err error) {
		c.n, err = do(c.Data)
		return err
	}
	err := f.hook(c)
	return c.n, err
}

func (f *hookedFile) Read(p []byte) (int, error) {
	n, err := f.transfer(&Call{Op: Read, Data: p, Offset: f.next, sequential: true}, f.File.Read)
	f.next += int64(n)
	return n, err
}

func (f *hookedFile) ReadAt(p []byte, off int64) (int, error) {
	return f.transfer(&Call{Op: Read, Data: p, Offset: off}, func(p []byte) (int, error) { return f.File.ReadAt(p, off) })
}

// UsePageCache, ReadCached and DropPageCache simulate the page cache for vfsx.HotFile. Every read is a
// hit, unless the hook fails it.
func (f *hookedFile) UsePageCache() bool {
	f.cached = true
	return true
}

func (f *hookedFile) ReadCached(p []byte, off int64) bool {
	n, err := f.transfer(&Call{Op: ReadCached, Data: p, Offset: off}, func(p []byte) (int, error) { return f.File.ReadAt(p, off) })
	return n == len(p) && (err == nil || err == io.EOF)
}

func (f *hookedFile) DropPageCache(_, _ int64) {
	_ = f.call(Evict, func() error { return nil }) // It is only advice.
}

func (f *hookedFile) Write(p []byte) (int, error) {
	return f.transfer(&Call{Op: Write, Data: p}, f.File.Write)
}

func (f *hookedFile) WriteAt(p []byte, off int64) (int, error) {
	return f.transfer(&Call{Op: Write, Data: p}, func(p []byte) (int, error) { return f.File.WriteAt(p, off) })
}

func (f *hookedFile) Sync() error     { return f.call(Sync, f.File.Sync) }
func (f *hookedFile) SyncData() error { return f.call(Sync, f.File.SyncData) }
func (f *hookedFile) Close() error    { return f.call(Close, f.File.Close) }

func (f *hookedFile) SyncTo(length int64) (full bool, err error) {
	err = f.call(SyncRange, func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, err
}

func (f *hookedFile) Preallocate(off, length int64) error {
	return f.call(Preallocate, func() error { return f.File.Preallocate(off, length) })
}

func (f *hookedFile) Stat() (info vfs.FileInfo, err error) {
	err = f.call(Stat, func() (err error) {
		info, err = f.File.Stat()
		return err
	})
	return info, err
}
