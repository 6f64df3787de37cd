package vfsx

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"sync"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Align is the alignment of buffers, offsets and lengths for direct I/O. It is sufficient for every
// block size up to 4 KiB.
const Align = 4096

// Writer is a new file that is written once, sequentially, by one goroutine.
type Writer interface {
	// Write appends p, which can have any length. Whole pages in aligned memory are not copied.
	Write(p []byte) (int, error)
	// SyncData flushes buffered data and makes the data and length durable. Write may be called
	// afterwards only if the length is a multiple of Align. It fails if the file has lost its name.
	SyncData() error
	// Size returns the bytes appended.
	Size() int64
	// Reserved reports whether the file system has allocated space for the whole file.
	Reserved() bool
	// Close closes the file. If SyncData was not called, the contents at the end of the file are
	// undefined.
	Close() error
}

// vectorWriter is a Writer that can write several buffers with one system call.
type vectorWriter interface{ writeVectors(pieces [][]byte) error }

// WriteAll appends the pieces to w. With direct I/O, they reach the disk as one write, without being
// copied. Otherwise the page cache combines them.
func WriteAll(w Writer, pieces [][]byte) error {
	if v, ok := w.(vectorWriter); ok {
		return v.writeVectors(pieces)
	}
	return writeEach(w, pieces)
}

func writeEach(w io.Writer, pieces [][]byte) error {
	for _, p := range pieces {
		if _, err := w.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// Reader is an open file. It stays readable after its name was removed. ReadAt may be called
// concurrently.
type Reader interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// Files creates and opens shard files, using direct I/O if the file system supports it.
type Files struct {
	fs      vfs.FS
	osFiles bool // fs is the OS file system, apart from counting its calls
	direct  bool
	calls   *Calls // counts direct I/O, which bypasses fs
}

// NewFiles returns a Files for fsys. If direct is true and fsys is the OS file system, it writes a
// probe file in dir to test whether direct I/O works. Otherwise files are buffered.
func NewFiles(fsys vfs.FS, dir string, direct bool) Files {
	if i, ok := fsys.(insistent); ok {
		fsys = i.FS // Do not retry: a request can succeed without this shard.
	}
	f := Files{fs: fsys, osFiles: fsys == vfs.Default, calls: NewCalls(dir)}
	if counted, ok := fsys.(countedFS); ok {
		f.osFiles = counted.FS == vfs.Default
		f.calls = counted.calls
	}
	if direct && f.osFiles {
		probe := func() (bool, error) { return probeDirect(fsys.PathJoin(dir, "probe"+TempSuffix)), nil }
		f.direct, _ = count(f.calls.at(dir), writeCall, probe)
	}
	return f
}

// Direct reports whether files bypass the page cache.
func (f Files) Direct() bool { return f.direct }

// Create creates a file that must not exist yet, and preallocates size bytes if the file system
// supports it. Without direct I/O, the caller must serialize calls for the same name.
func (f Files) Create(name string, size int64) (Writer, error) {
	w, err := f.create(name, size)
	if err != nil {
		return nil, err
	}
	return namedWriter{Writer: w, name: f.recordName(name)}, nil
}

func (f Files) create(name string, size int64) (Writer, error) {
	if f.direct {
		disk := f.calls.at(name)
		w, err := count(disk, writeCall, func() (Writer, error) { return createDirect(name, size) })
		if err != nil {
			return nil, err
		}
		return &countedWriter{Writer: w, disk: disk}, nil
	}
	if _, err := f.fs.Stat(name); err == nil {
		return nil, &fs.PathError{Op: "create", Path: name, Err: fs.ErrExist}
	} else if !IsNotExist(err) {
		return nil, err
	}
	file, err := f.fs.Create(name, WriteCategory)
	if err != nil {
		return nil, err
	}
	reserves := osPreallocates || vfs.Root(f.fs) != vfs.Default
	if size > 0 && reserves {
		if err = file.Preallocate(0, size); NoRoom(err) {
			return nil, errors.Join(err, file.Close(), f.fs.Remove(name))
		}
	}
	return &bufferedWriter{file: file, clone: !f.osFiles, reserved: reserves && err == nil}, nil
}

// SyncDir makes the entries of dir durable. It retries like Insist.
func (f Files) SyncDir(dir string) error {
	if f.direct {
		return f.calls.at(dir).run(syncCall, func() error { return syncDir(dir) })
	}
	return SyncDir(Insist(f.fs), dir)
}

// Open opens a file for reading.
func (f Files) Open(name string) (Reader, error) {
	if !f.direct {
		r, err := f.openBuffered(name)
		if err != nil {
			return nil, err
		}
		return r, nil
	}
	disk := f.calls.at(name)
	r, err := count(disk, lookupCall, func() (Reader, error) { return openDirect(name) })
	if err != nil {
		return nil, err
	}
	return &countedReader{Reader: r, disk: disk}, nil
}

// openBuffered opens a file for reading through the page cache. It does not advise the kernel of
// random access, because the kernel would then fill the cache page by page, at several times the
// cost.
func (f Files) openBuffered(name string) (*bufferedReader, error) {
	file, err := f.fs.Open(name)
	if err != nil {
		return nil, err
	}
	fi, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &bufferedReader{File: file, size: fi.Size()}, nil
}

type bufferedWriter struct {
	file vfs.File
	// clone makes Write copy its input. It is set for file systems other than the OS file system,
	// because their Write may modify its argument.
	clone bool
	size  int64

	reserved bool
}

func (w *bufferedWriter) Write(p []byte) (int, error) {
	if w.clone {
		p = slices.Clone(p)
	}
	n, err := w.file.Write(p)
	w.size += int64(n)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return n, err
}

func (w *bufferedWriter) SyncData() error { return w.file.SyncData() }
func (w *bufferedWriter) Size() int64     { return w.size }
func (w *bufferedWriter) Reserved() bool  { return w.reserved }
func (w *bufferedWriter) Close() error    { return w.file.Close() }

type bufferedReader struct {
	vfs.File
	size int64
}

func (r *bufferedReader) Size() int64 { return r.size }

// bounceSize is the size of the bounce buffers for unaligned I/O.
const bounceSize = 256 << 10

var bouncePool = sync.Pool{New: func() any { return alignedBuffer(bounceSize) }}

// alignedBuffer returns n bytes whose address is a multiple of Align.
func alignedBuffer(n int) *[]byte {
	b := make([]byte, n+Align)
	skip := 0
	if r := int(uintptr(unsafe.Pointer(&b[0])) % Align); r != 0 {
		skip = Align - r
	}
	b = b[skip : skip+n : skip+n]
	return &b
}

func isAligned(p []byte) bool {
	return len(p) > 0 && uintptr(unsafe.Pointer(&p[0]))%Align == 0
}

// wholePages rounds n up to a multiple of Align.
func wholePages[N int | int64](n N) N { return (n + Align - 1) &^ (Align - 1) }
