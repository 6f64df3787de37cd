package vfsx

import (
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// logGrowth is the most by which a log is made longer ahead of its records.
const logGrowth = 256 << 10

// paddedLog writes a write-ahead log from its beginning, with zeros behind what it is given. Pebble reads them as it does what is left of the log that had
// the file before: in the newest log they are the torn end. An older one has a mark at its end, or is not read again: as Pebble opens, it flushes, even
// nothing, before it begins another log. The zeros spare commits two waits for the disk:
//
//   - A write that ends within a page of a file that is used again has the kernel read that page first, unless it is still in memory.
//     So a page is begun by writing all of it.
//   - A sync of a file that has become longer writes its inode, too. So the file grows ahead, by as much as it has, up to logGrowth.
type paddedLog struct {
	vfs.File
	end    int64 // of what it was given
	padded int64 // end of the last page that was written
	size   int64 // of the file
	buf    []byte
}

// newPaddedLog takes a file that is new, or to be written anew. vfs.File promises WriteAt of neither, but Pebble's file systems open both for it.
func newPaddedLog(f vfs.File) *paddedLog {
	l := &paddedLog{File: f}
	if fi, err := f.Stat(); err == nil { // else it is taken for new, which costs some zeros more
		l.size = fi.Size()
	}
	return l
}

// Write implements vfs.File.
func (l *paddedLog) Write(p []byte) (int, error) {
	out, end := p, l.end+int64(len(p))
	if end > l.padded {
		l.padded = wholePages(end)
		l.buf = append(append(l.buf[:0], p...), zeroPage[:l.padded-end]...)
		out = l.buf
	}
	if err := l.put(out, l.end); err != nil {
		return 0, err
	}
	l.end = end
	if l.padded <= l.size {
		return len(p), nil
	}
	// Page by page: what is written at once the kernel may keep as one piece, all of which each commit would make dirty.
	for l.size = l.padded; l.size < end+min(end, logGrowth); l.size += Align {
		if err := l.put(zeroPage[:], l.size); err != nil {
			return len(p), err
		}
	}
	return len(p), nil
}

var zeroPage [Align]byte

func (l *paddedLog) put(p []byte, off int64) error {
	n, err := l.WriteAt(p, off)
	if err == nil && n < len(p) {
		return io.ErrShortWrite
	}
	return err
}
