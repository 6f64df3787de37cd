package metadata

import (
	"bytes"
	"slices"
	"sort"
	"sync"
)

// Every multipart object keeps the register of its upload, so the open uploads of a bucket lie
// between long runs of finished ones. This file caches those runs in memory, and later scans with
// OmitDeleted seek past them. A run that is not cached only costs time.

const (
	maxFinishedRuns = 1024 // runs that a drive caches
	minFinishedRun  = 16   // rows of the shortest run that is worth a seek
	// maxRecentUploads is the number of writes to uploads that may overlap a scan. After more writes,
	// the scan caches nothing.
	maxRecentUploads = 256
)

// keyRange is the range [lower, upper) of database keys. Its slices are never modified.
type keyRange struct{ lower, upper []byte }

// finishedUploads caches ranges of head rows in which every row is deleted. The zero value is ready
// to use.
//
// A write removes its key from the ranges after its batch is applied, and before it releases the
// register's lock. Writes that bypass Acceptor.writeRow change only undecided rows, which no range
// contains.
type finishedUploads struct {
	mu     sync.Mutex // guards the fields below
	runs   []keyRange // sorted and disjoint
	writes uint64     // number of calls of changed
	recent [][]byte   // the keys of the last of those calls, oldest first
}

// changed records that the head row with the given key was written. It retains head.
func (f *finishedUploads) changed(head []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.writes++
	if len(f.recent) == maxRecentUploads {
		f.recent = f.recent[1:]
	}
	f.recent = append(f.recent, head)
	f.exclude(head)
	f.trim()
}

// find returns the index of the first run that ends after key, and whether that run contains key. The
// caller holds mu.
func (f *finishedUploads) find(key []byte) (i int, contains bool) {
	i = sort.Search(len(f.runs), func(i int) bool { return bytes.Compare(f.runs[i].upper, key) > 0 })
	return i, i < len(f.runs) && bytes.Compare(f.runs[i].lower, key) <= 0
}

// endOfRun returns the upper bound of the run that contains key, or nil if there is none.
func (f *finishedUploads) endOfRun(key []byte) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i, contains := f.find(key); contains {
		return f.runs[i].upper
	}
	return nil
}

// exclude splits the run that contains key, if there is one. The caller holds mu.
func (f *finishedUploads) exclude(key []byte) {
	i, contains := f.find(key)
	if !contains {
		return
	}
	parts := []keyRange{{f.runs[i].lower, key}, {keyAfter(key), f.runs[i].upper}}
	parts = slices.DeleteFunc(parts, func(r keyRange) bool { return bytes.Equal(r.lower, r.upper) })
	f.runs = slices.Replace(f.runs, i, i+1, parts...)
}

// include adds a run, and merges it with those that it overlaps. The caller holds mu.
func (f *finishedUploads) include(run keyRange) {
	first, contains := f.find(run.lower)
	if contains {
		run.lower = f.runs[first].lower
	}
	end, contains := f.find(run.upper)
	if contains {
		run.upper = f.runs[end].upper
		end++
	}
	f.runs = slices.Replace(f.runs, first, end, run)
}

// trim evicts arbitrary runs until the cache is within its limit. The caller holds mu.
func (f *finishedUploads) trim() {
	for len(f.runs) > maxFinishedRuns {
		i := int(f.writes % uint64(len(f.runs)))
		f.runs = slices.Delete(f.runs, i, i+1)
	}
}

// keyAfter returns the smallest key that is greater than key.
func keyAfter(key []byte) []byte { return slices.Concat(key, []byte{0}) }

// finishedScan uses and extends the cache during one page of a scan. A nil *finishedScan does neither.
type finishedScan struct {
	cache  *finishedUploads
	writes uint64     // the cache's count of writes before the scan took its snapshot
	found  []keyRange // the runs that have ended

	// These fields describe the current run.
	rows  int
	lower []byte
	upper []byte // reused for each row
}

func (f *finishedUploads) startScan() *finishedScan {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &finishedScan{cache: f, writes: f.writes}
}

// skip moves the iterator past its row, which must be deleted, and past the rest of the row's cached
// run. It reports whether the iterator is at another row.
func (s *finishedScan) skip(it Iter) bool {
	if s == nil {
		return it.Next()
	}
	key := it.Key()
	if s.rows == 0 {
		s.lower = append(s.lower[:0], key...)
	}

	if end := s.cache.endOfRun(key); end != nil {
		s.rows += minFinishedRun
		s.upper = append(s.upper[:0], end...)
		return it.SeekGE(end)
	}
	s.rows++
	s.upper = append(append(s.upper[:0], key...), 0)
	return it.Next()
}

// endRun ends the current run, if there is one.
func (s *finishedScan) endRun() {
	if s == nil {
		return
	}
	if s.rows >= minFinishedRun {
		s.found = append(s.found, keyRange{bytes.Clone(s.lower), bytes.Clone(s.upper)})
	}
	s.rows = 0
}

// save adds the runs of the scan to the cache, without the keys that were written during the scan.
func (s *finishedScan) save() {
	if s == nil {
		return
	}
	s.endRun()

	f := s.cache
	f.mu.Lock()
	defer f.mu.Unlock()
	overlapping := f.writes - s.writes
	if overlapping > uint64(len(f.recent)) {
		return
	}
	for _, run := range s.found {
		f.include(run)
	}
	for _, key := range f.recent[len(f.recent)-int(overlapping):] {
		f.exclude(key)
	}
	f.trim()
}
