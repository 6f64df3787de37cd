//go:build linux || darwin

package simulation

import (
	"cmp"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// simFS replaces vfs.Default during a simulation. The files are real, because the server and the
// commands also access drives through package os. A sync only records a file's length, so that a
// power cut can discard what was written later. Changes to directories are always durable.
type simFS struct {
	vfs.FS
	// real is the operating system's file system. It has no faults.
	real vfs.FS
	// beforeSync is called before each sync of a file.
	beforeSync func()
	// beforeCall, if set, is called before each step (see stepOp) on a working mount. An error fails it.
	beforeCall func(op faultfs.Op, name string) error
	// free, if not 0, replaces the free space of every file system, in bytes.
	free atomic.Uint64
	// sectors are the unreadable sectors of all drives.
	sectors faultfs.Sectors
	// fullDir, if set, is a drive directory whose free space is below the reserve.
	fullDir atomic.Pointer[string]

	mu     sync.Mutex // guards the fields below, and the mutable fields of each mount and file
	mounts map[string]*simMount
	// trigger is called before the sync at which syncsToTrigger reaches zero.
	trigger        func()
	syncsToTrigger int64
	// syncCounts, if set, reports whether the current sync counts toward the trigger.
	syncCounts func() bool
}

func newSimFS(real vfs.FS, beforeSync func()) *simFS {
	s := &simFS{real: real, beforeSync: beforeSync, mounts: map[string]*simMount{}}
	s.FS = faultfs.Route(real, func(name string) (vfs.FS, faultfs.Hook) {
		m := s.mountOf(name)
		return m, m.intercept
	})
	return s
}

// atSync arranges for f to be called before the nth sync from now. If counts is not nil, only the
// syncs for which it returns true are counted. If n is 0, atSync cancels the call.
func (s *simFS) atSync(n int64, counts func() bool, f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncsToTrigger = n
	s.syncCounts = counts
	s.trigger = f
}

// countSync calls the trigger if it is due.
func (s *simFS) countSync() {
	s.mu.Lock()
	if s.syncCounts != nil && !s.syncCounts() {
		s.mu.Unlock()
		return
	}
	s.syncsToTrigger--
	due := s.syncsToTrigger == 0
	trigger := s.trigger
	s.mu.Unlock()
	if due {
		trigger()
	}
}

// fail makes all operations in a drive directory fail until remount is called.
func (s *simFS) fail(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mounts[dir].Dead.Store(true)
}

// remount invalidates the open files of a drive directory, discards a random part of their unsynced
// data, and lets new operations succeed.
func (s *simFS) remount(dir string, rng *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.newMount()
	if m := s.mounts[dir]; m != nil {
		next.Drive = m.Drive
		next.CancelErrors()
		m.Dead.Store(true)
		// Draw one number, so that later faults do not depend on the number of files.
		share := rng.Float64()
		for _, f := range m.files {
			if f.synced < f.written {
				check(syscall.Ftruncate(int(f.Fd()), f.synced+int64(share*float64(f.written-f.synced))))
			}
			check(f.File.Close())
		}
		m.files = nil
	}
	s.mounts[dir] = next
}

// mountOf returns the mount that contains name.
func (s *simFS) mountOf(name string) *simMount {
	s.mu.Lock()
	defer s.mu.Unlock()
	for dir := name; len(dir) > 1; dir = dir[:max(strings.LastIndexByte(dir, '/'), 0)] {
		if m := s.mounts[dir]; m != nil {
			return m
		}
	}
	return s.newMount()
}

// PathJoin makes the probe for direct I/O fail, because direct I/O would bypass simFS.
func (s *simFS) PathJoin(elem ...string) string {
	if slices.Contains(elem, "probe"+vfsx.TempSuffix) {
		return ""
	}
	return filepath.Join(elem...)
}

func (s *simFS) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	_, err := s.Stat(name)
	free := cmp.Or(s.free.Load(), faultfs.AmpleSpace)
	if dir := s.fullDir.Load(); dir != nil && strings.HasPrefix(name, *dir) {
		free = 900 << 20
	}
	return s.mountOf(name).Usage(func() uint64 { return free }), err
}

func (s *simFS) CountInodes(string) (total, free uint64) { return 0, 0 }

// Unwrap returns nil, so that the server takes simFS for the operating system's file system.
func (s *simFS) Unwrap() vfs.FS { return nil }

// simMount is a drive directory, from one power-on to the next. As a file system, it tracks the locks and
// the unsynced data that a power cut discards.
type simMount struct {
	faultfs.Mount
	vfs.FS
	fs     *simFS
	locked map[string]bool
	files  []*simFile // the files that were created and are open or have unsynced data
}

func (s *simFS) newMount() *simMount {
	drive := faultfs.NewDrive(&s.sectors, func(_, _ string) {})
	return &simMount{Mount: faultfs.Mount{Drive: drive}, FS: s.real, fs: s, locked: map[string]bool{}}
}

// intercept is the mount's hook. No sync or preallocation reaches the operating system.
func (m *simMount) intercept(c *faultfs.Call) error {
	if c.Op == faultfs.Sync {
		m.fs.beforeSync()
		m.fs.countSync()
	}
	err := m.Admit(c)
	if op, isStep := stepOp(c.Op); err == nil && isStep && m.fs.beforeCall != nil {
		err = m.fs.beforeCall(op, c.Path)
	}

	switch {
	case c.Op == faultfs.Stat && c.OpenedBy != "" && m.Dead.Load():
		return c.Do() // The inode of an open file is in memory.
	case err != nil:
		return err
	case c.Op == faultfs.SyncRange, c.Op == faultfs.Preallocate, c.Op == faultfs.Sync && c.OpenedBy != faultfs.Create:
		return nil
	}
	return m.Perform(c)
}

func (m *simMount) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := m.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return m.track(file, name), nil
}

func (m *simMount) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := m.FS.ReuseForWrite(old, name, c)
	if err != nil {
		return nil, err
	}
	return m.track(file, name), nil
}

func (m *simMount) track(file vfs.File, name string) *simFile {
	f := &simFile{File: file, mount: m, name: name}
	m.fs.mu.Lock()
	defer m.fs.mu.Unlock()
	m.files = append(m.files, f)
	return f
}

// Lock takes a lock that a power cut releases.
func (m *simMount) Lock(name string) (io.Closer, error) {
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		return nil, err
	}
	m.fs.mu.Lock()
	defer m.fs.mu.Unlock()
	if m.locked[name] {
		return nil, syscall.EAGAIN
	}
	m.locked[name] = true
	return simLock{m, name}, nil
}

type simLock struct {
	mount *simMount
	name  string
}

func (l simLock) Close() error {
	l.mount.fs.mu.Lock()
	defer l.mount.fs.mu.Unlock()
	delete(l.mount.locked, l.name)
	return nil
}

// simFile is a file that was created on a mount.
type simFile struct {
	vfs.File
	mount           *simMount
	name            string
	written, synced int64
}

// whileMounted calls do, unless the mount has failed since the hook admitted the call.
func (f *simFile) whileMounted(do func() error) error {
	f.mount.fs.mu.Lock()
	defer f.mount.fs.mu.Unlock()
	if f.mount.Dead.Load() {
		return &fs.PathError{Op: "access", Path: f.name, Err: syscall.EIO}
	}
	return do()
}

func (f *simFile) Write(p []byte) (n int, err error) {
	err = f.whileMounted(func() (err error) {
		n, err = f.File.Write(p)
		f.written += int64(n)
		return err
	})
	return n, err
}

func (f *simFile) Sync() error {
	return f.whileMounted(func() error {
		f.synced = f.written
		return nil
	})
}

func (f *simFile) SyncData() error { return f.Sync() }

// Close leaves a file with unsynced data open, so that remount can truncate it under any name.
func (f *simFile) Close() error {
	f.mount.fs.mu.Lock()
	defer f.mount.fs.mu.Unlock()
	i := slices.Index(f.mount.files, f)
	if i < 0 || f.synced < f.written {
		return nil
	}
	f.mount.files = slices.Delete(f.mount.files, i, i+1)
	return f.File.Close()
}

// check panics if the simulation itself has failed.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
