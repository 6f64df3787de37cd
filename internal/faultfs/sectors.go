package faultfs

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SectorSize is the size of a sector in bytes.
const SectorSize = 4096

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
	s.byFile[name] = append(s.byFile[name], off-off%SectorSize)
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

// Failures returns the number of reads that have failed.
func (s *Sectors) Failures() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures
}

// Wrap returns a file system on which reads fail for these sectors.
func (s *Sectors) Wrap(fsys vfs.FS) vfs.FS {
	return Wrap(fsys, func(c *Call) error {
		_, err := s.perform(c)
		// A new file can also get the old name without this file system.
		switch {
		case err == nil && c.Op == Remove:
			s.forget(c.Path)
		case err == nil && c.Op == Rename:
			s.forget(c.OldPath)
		}
		return err
	})
}

// perform performs a call, and reports whether it has failed because of a sector. The old name of a
// removed or renamed file keeps its sectors, because a simulated power cut can bring that name back.
func (s *Sectors) perform(c *Call) (hit bool, err error) {
	if c.Op == Read && !c.sequential && s.failsRead(c.Path, c.Offset, len(c.Data)) {
		return true, c.Fail(syscall.EIO)
	}
	if c.Op == ReadCached && s.isSpoiled(c.Path, c.Offset, len(c.Data)) {
		return false, c.Fail(syscall.EAGAIN) // An unreadable sector never reaches the cache.
	}

	err = c.Do()
	switch {
	case c.sequential && c.n > 0 && s.failsRead(c.Path, c.Offset, c.n):
		c.n = 0
		return true, c.Fail(syscall.EIO)
	case err == nil && c.Op == Create:
		s.forget(c.Path)
	case err == nil && c.Op == Rename:
		s.copy(c.OldPath, c.Path)
	}
	return false, err
}

// failsRead reports whether a read of n bytes includes an unreadable sector, and counts that failure.
func (s *Sectors) failsRead(name string, off int64, n int) bool {
	if !s.isSpoiled(name, off, n) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures++
	return true
}

// isSpoiled reports whether a range of n bytes includes an unreadable sector.
func (s *Sectors) isSpoiled(name string, off int64, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.byFile[name], func(bad int64) bool { return off < bad+SectorSize && bad < off+int64(n) })
}

func (s *Sectors) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byFile, name)
}

// copy replaces the unreadable sectors of one name with those of another.
func (s *Sectors) copy(from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offsets := slices.Clone(s.byFile[from])
	delete(s.byFile, to)
	if offsets != nil {
		s.byFile[to] = offsets
	}
}
