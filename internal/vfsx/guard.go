package vfsx

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// MarkerPrefix is the name prefix of Pebble's marker files, which identify the current version of a
// file.
const MarkerPrefix = "marker."

// Guard wraps a file system for a database whose writes must not be trusted after one of them has
// failed. It reports every failed modification and every failed read. Once it has been tripped (see
// Trip), it rejects every modification with the error that tripped it. Reads continue to work.
//
// Some failures are hidden from Pebble: they are reported to onFault and trip the guard, but the
// operation returns nil. This applies to directory syncs, to all modifications of logs, MANIFESTs
// and similar files (see guardLog), and to directory listings once such a file has been created.
// Code that relies on these operations must check Tripped before it trusts their result.
//
// The Lock method does nothing. Instead, the creator of the guard holds the directory's lock. The
// creator can then release the lock even if the database cannot be closed and is still using the
// guard.
type Guard struct {
	fs      vfs.FS
	files   Files // records the names of new files
	onFault func(op, path string, write bool, err error)
	tripped atomic.Pointer[error]
	begun   atomic.Bool                 // a file that matches isLog has been created
	sums    *Sums                       // nil if checksums are not recorded
	onSlow  func(string, time.Duration) // optional; see ReportSlow
	slow    time.Duration

	manifest atomic.Pointer[fileName] // of the MANIFEST that was created last

	syncs    atomic.Uint64
	syncTook atomic.Int64 // duration of the last log or MANIFEST sync, in nanoseconds
}

// Syncs returns the number of file and directory syncs so far.
func (g *Guard) Syncs() uint64 { return g.syncs.Load() }

// SyncTook returns the duration of the last sync of a log or MANIFEST.
func (g *Guard) SyncTook() time.Duration { return time.Duration(g.syncTook.Load()) }

// rejectionDelay is how long a tripped guard waits before rejecting a file creation. Pebble retries
// a failed flush immediately and forever, and would otherwise keep a CPU busy until it is closed.
const rejectionDelay = 50 * time.Millisecond

// NewGuard wraps fs. onFault is called for each failed operation, on that operation's goroutine and
// before it returns. It must not block.
func NewGuard(fs vfs.FS, onFault func(op, path string, write bool, err error)) *Guard {
	return &Guard{fs: fs, files: NewFiles(fs, "", false), onFault: onFault}
}

// KeepSums makes the guard record the checksums of new logs and MANIFESTs in s. Call it before
// using the guard.
func (g *Guard) KeepSums(s *Sums) { g.sums = s }

// ReportSlow makes the guard report slow modifications. While a modification is running, onSlow is
// called once per period, on a separate goroutine. Call ReportSlow before using the guard. This
// replaces Pebble's disk health checks, which keep a ticker per open file and so wake up an idle
// process.
func (g *Guard) ReportSlow(period time.Duration, onSlow func(path string, took time.Duration)) {
	g.slow, g.onSlow = period, onSlow
}

// timed runs a function that modifies the named file, and reports the modification to onSlow if it
// is slow.
func (g *Guard) timed(name string, do func() error) error {
	if g.onSlow == nil {
		return do()
	}
	ended := make(chan struct{})
	defer close(ended)
	defer time.AfterFunc(g.slow, func() {
		for took := g.slow; ; took += g.slow {
			g.onSlow(name, took)
			select {
			case <-ended:
				return
			case <-time.After(g.slow):
			}
		}
	}).Stop()
	return do()
}

// Trip fences off the file system, so that every later modification fails with err. Only the first
// call has an effect.
func (g *Guard) Trip(err error) { g.tripped.CompareAndSwap(nil, &err) }

// Tripped returns the error that tripped the guard, or nil.
func (g *Guard) Tripped() error {
	if p := g.tripped.Load(); p != nil {
		return *p
	}
	return nil
}

// change runs one modification of the named file, unless the guard has tripped, and reports a
// failure to onFault.
func (g *Guard) change(op, name string, absentIsFine bool, do func() error) error {
	if err := g.Tripped(); err != nil {
		return err
	}
	err := g.timed(name, do)
	if err != nil && !(absentIsFine && IsNotExist(err)) {
		g.onFault(op, name, true, err)
	}
	return err
}

func (g *Guard) read(op, name string, err error) error {
	if err != nil && err != io.EOF && !IsNotExist(err) {
		g.onFault(op, name, false, err)
	}
	return err
}

func (g *Guard) wrap(f vfs.File, name string, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &guardFile{File: f, g: g, name: name}, nil
}

// wrapWritable is like wrap, for a file that is open for writing.
func (g *Guard) wrapWritable(f vfs.File, name string, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &guardFile{File: f, g: g, name: name, recorded: g.files.recordName(name)}, nil
}

// Create implements vfs.FS.
func (g *Guard) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(g.fs.PathBase(name), MarkerPrefix) {
		// Pebble makes a marker and the file that it points to durable with a single directory
		// sync. If power fails before that sync, Pebble relies on the file system not to persist
		// the marker without the file. Not every file system guarantees this order, so sync the
		// directory before creating the marker.
		dir := g.fs.PathDir(name)
		created := g.sums.syncing(dir)
		g.syncs.Add(1)
		if err := g.change("sync", dir, false, func() error { return SyncDir(g.fs, dir) }); err != nil {
			return g.wrapLog(nil, name, err), nil
		}
		g.sums.namesDurable(created)
	}
	if g.Tripped() != nil && !isLog(g.fs.PathBase(name)) {
		time.Sleep(rejectionDelay)
	}
	var f vfs.File
	err := g.change("create", name, false, func() (err error) { f, err = g.fs.Create(name, c); return err })
	if isLog(g.fs.PathBase(name)) {
		return g.wrapLog(f, name, err), nil
	}
	return g.wrapWritable(f, name, err)
}

// Link implements vfs.FS.
func (g *Guard) Link(oldname, newname string) error {
	return g.change("link", newname, false, func() error { return g.fs.Link(oldname, newname) })
}

// Open implements vfs.FS.
func (g *Guard) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := g.fs.Open(name, opts...)
	return g.wrap(f, name, g.read("open", name, err))
}

// OpenReadWrite implements vfs.FS.
func (g *Guard) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	var f vfs.File
	err := g.change("open", name, false, func() (err error) { f, err = g.fs.OpenReadWrite(name, c, opts...); return err })
	return g.wrapWritable(f, name, err)
}

// OpenDir implements vfs.FS.
func (g *Guard) OpenDir(name string) (vfs.File, error) {
	f, err := g.fs.OpenDir(name)
	if err = g.read("open directory", name, err); err != nil {
		return nil, err
	}
	return &guardDir{File: f, g: g, name: name}, nil
}

// Remove implements vfs.FS.
func (g *Guard) Remove(name string) error {
	return g.change("remove", name, true, func() error { return g.fs.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (g *Guard) RemoveAll(name string) error {
	return g.change("remove", name, true, func() error { return g.fs.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (g *Guard) Rename(oldname, newname string) error {
	err := g.change("rename", oldname, false, func() error { return g.fs.Rename(oldname, newname) })
	if err != nil && isLog(g.fs.PathBase(newname)) {
		g.Trip(err)
		return nil
	}
	return err
}

// ReuseForWrite implements vfs.FS. If the file is missing although its directory exists, the file
// was lost. The error then does not match IsNotExist, to distinguish this case from a drive that
// has disappeared.
func (g *Guard) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	var f vfs.File
	err := g.change("reuse", oldname, false, func() (err error) {
		f, err = g.fs.ReuseForWrite(oldname, newname, c)
		if IsNotExist(err) {
			if _, serr := g.fs.Stat(g.fs.PathDir(oldname)); serr == nil {
				return fmt.Errorf("the file is missing: %v", err)
			}
		}
		return err
	})
	if isLog(g.fs.PathBase(newname)) {
		return g.wrapLog(f, newname, err), nil
	}
	return g.wrapWritable(f, newname, err)
}

// MkdirAll implements vfs.FS.
func (g *Guard) MkdirAll(dir string, perm os.FileMode) error {
	return g.change("mkdir", dir, false, func() error { return g.fs.MkdirAll(dir, perm) })
}

// Lock implements vfs.FS. It does not lock anything; see Guard.
func (g *Guard) Lock(string) (io.Closer, error) { return noLock{}, nil }

type noLock struct{}

func (noLock) Close() error { return nil }

// List implements vfs.FS. At the end of Open, Pebble lists its directory again to find obsolete
// files. From then on, a failed listing trips the guard and returns an empty list; see guardLog.
func (g *Guard) List(dir string) ([]string, error) {
	if g.begun.Load() {
		var names []string
		if err := g.change("list", dir, false, func() (err error) { names, err = g.fs.List(dir); return err }); err != nil {
			g.Trip(err)
			return nil, nil
		}
		return names, nil
	}
	names, err := g.fs.List(dir)
	return names, g.read("list", dir, err)
}

// Stat implements vfs.FS.
func (g *Guard) Stat(name string) (vfs.FileInfo, error) {
	fi, err := g.fs.Stat(name)
	return fi, g.read("stat", name, err)
}

// PathBase implements vfs.FS.
func (g *Guard) PathBase(path string) string { return g.fs.PathBase(path) }

// PathJoin implements vfs.FS.
func (g *Guard) PathJoin(elem ...string) string { return g.fs.PathJoin(elem...) }

// PathDir implements vfs.FS.
func (g *Guard) PathDir(path string) string { return g.fs.PathDir(path) }

// GetDiskUsage implements vfs.FS.
func (g *Guard) GetDiskUsage(path string) (vfs.DiskUsage, error) { return g.fs.GetDiskUsage(path) }

// Unwrap implements vfs.FS.
func (g *Guard) Unwrap() vfs.FS { return g.fs }

type guardFile struct {
	vfs.File
	g        *Guard
	name     string
	recorded *fileName // nil if the file is only read
}

func (f *guardFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	return n, f.g.read("read", f.name, err)
}

func (f *guardFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	return n, f.g.read("read", f.name, err)
}

func (f *guardFile) Write(p []byte) (n int, err error) {
	err = f.g.change("write", f.name, false, func() (err error) {
		n, err = f.recorded.write(f.File, p)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		return err
	})
	return n, err
}

func (f *guardFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.g.change("write", f.name, false, func() (err error) {
		n, err = f.File.WriteAt(p, off)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		return err
	})
	return n, err
}

func (f *guardFile) Sync() error     { return f.sync(f.File.Sync) }
func (f *guardFile) SyncData() error { return f.sync(f.File.SyncData) }

func (f *guardFile) sync(sync func() error) error {
	f.g.syncs.Add(1)
	return f.g.change("sync", f.name, false, func() error { return f.recorded.syncAndVerify(sync) })
}

func (f *guardFile) SyncTo(length int64) (full bool, err error) {
	err = f.g.change("sync", f.name, false, func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

// guardDir is an open directory whose Sync never returns an error, because Pebble panics on its own
// goroutines if a directory sync fails. A failure trips the guard instead, so that no later result
// is trusted.
type guardDir struct {
	vfs.File
	g    *Guard
	name string
}

func (d *guardDir) Sync() error {
	d.g.syncs.Add(1)
	created := d.g.sums.syncing(d.name)
	if err := d.g.change("sync", d.name, false, d.File.Sync); err != nil {
		d.g.Trip(err)
		return nil
	}
	d.g.sums.namesDurable(created)
	return nil
}

func (d *guardDir) SyncData() error { return d.Sync() }

// Preallocate does not report a failure to onFault. It is only a hint, which some file systems do
// not support.
func (f *guardFile) Preallocate(offset, length int64) error {
	if err := f.g.Tripped(); err != nil {
		return err
	}
	return f.g.timed(f.name, func() error { return f.File.Preallocate(offset, length) })
}

var _ vfs.FS = (*Guard)(nil)
