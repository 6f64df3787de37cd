// Package sectortest gives tests a file system with unreadable sectors.
package sectortest

import (
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Size is the size of a sector in bytes.
const Size = 4096

// Sectors is a set of unreadable sectors. The zero value is empty. It is safe for concurrent use.
type Sectors struct {
	// mu guards the fields below.
	mu       sync.Mutex
	byFile   map[string][]int64 // offsets of the sectors
	failures int
}

// Spoil makes the sector that contains a byte of a file unreadable, until the file is replaced.
func (s *Sectors) Spoil(name string, off int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byFile == nil {
		s.byFile = map[string][]int64{}
	}
	s.byFile[name] = append(s.byFile[name], off-off%Size)
}

// Clear makes all sectors readable again.
func (s *Sectors) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.byFile)
}

// ClearUnder makes the sectors of all files below a directory readable again.
func (s *Sectors) ClearUnder(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byFile, func(name string, _ []int64) bool { return strings.HasPrefix(name, dir+"/") })
}

// Replaced records that a name no longer refers to the same file.
func (s *Sectors) Replaced(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byFile, name)
}

// renamed moves the unreadable sectors of a file to its new name.
func (s *Sectors) renamed(from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offsets := s.byFile[from]
	delete(s.byFile, from)
	delete(s.byFile, to)
	if offsets != nil {
		s.byFile[to] = offsets
	}
}

// Failures returns the number of reads that have failed.
func (s *Sectors) Failures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}

// Read returns the error of a read of n bytes of a file, or nil.
func (s *Sectors) Read(name string, off int64, n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.byFile[name], func(bad int64) bool { return off < bad+Size && bad < off+int64(n) }) {
		return nil
	}
	s.failures++
	return &fs.PathError{Op: "read", Path: name, Err: syscall.EIO}
}

// Wrap returns a file system on which reads fail for these sectors.
func (s *Sectors) Wrap(fsys vfs.FS) vfs.FS { return spoiledFS{fsys, s} }

type spoiledFS struct {
	vfs.FS
	sectors *Sectors
}

func (f spoiledFS) Unwrap() vfs.FS { return f.FS }

func (f spoiledFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return &spoiledFile{File: file, name: name, sectors: f.sectors}, nil
}

func (f spoiledFS) Rename(from, to string) error {
	if err := f.FS.Rename(from, to); err != nil {
		return err
	}
	f.sectors.renamed(from, to)
	return nil
}

func (f spoiledFS) Remove(name string) error {
	if err := f.FS.Remove(name); err != nil {
		return err
	}
	f.sectors.Replaced(name)
	return nil
}

type spoiledFile struct {
	vfs.File
	name    string
	sectors *Sectors
	next    int64 // offset of the next Read
}

func (f *spoiledFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	if err := f.sectors.Read(f.name, f.next, n); n > 0 && err != nil {
		return 0, err
	}
	f.next += int64(n)
	return n, err
}

func (f *spoiledFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.sectors.Read(f.name, off, len(p)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}
