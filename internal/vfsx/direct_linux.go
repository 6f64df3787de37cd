//go:build !portable

package vfsx

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// osPreallocates is true if Preallocate reserves space on the OS file system.
const osPreallocates = true

// probeDirect reports whether a file with the given name can be created, written and read with
// O_DIRECT.
func probeDirect(name string) bool {
	if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL|unix.O_CLOEXEC|unix.O_DIRECT, 0o666)
	if err != nil {
		return false
	}
	defer os.Remove(name)
	defer f.Close()
	buf := bouncePool.Get().(*[]byte)
	defer bouncePool.Put(buf)
	n, err := pwrite(int(f.Fd()), (*buf)[:Align], 0)
	if err != nil || n != Align {
		return false
	}
	n, err = pread(int(f.Fd()), (*buf)[:Align], 0)
	return err == nil && n == Align
}

// open opens a file without package os, which tries to register each file with the poller. For a
// disk file, that wastes five system calls.
func open(name string, flags int) (fd int, err error) {
	err = ignoringEINTR(func() error { fd, err = unix.Open(name, flags|unix.O_CLOEXEC, 0o666); return err })
	return fd, pathError("open", name, err)
}

func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

func syncDir(name string) error {
	fd, err := insist(func() (int, error) { return open(name, unix.O_RDONLY|unix.O_DIRECTORY) })
	if err != nil {
		return err
	}
	err = ignoringEINTR(func() error { return unix.Fsync(fd) })
	return errors.Join(pathError("sync", name, err), pathError("close", name, unix.Close(fd)))
}

func createDirect(name string, size int64) (Writer, error) {
	fd, err := open(name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_DIRECT)
	if err != nil {
		return nil, err
	}
	w := &directWriter{file: os.NewFile(uintptr(fd), name), fd: fd}
	if size > 0 {
		err := ignoringEINTR(func() error { return unix.Fallocate(w.fd, unix.FALLOC_FL_KEEP_SIZE, 0, size) })
		if NoRoom(err) {
			return nil, errors.Join(pathError("fallocate", name, err), w.file.Close(), os.Remove(name))
		}
		w.reserved = err == nil
	}
	return w, nil
}

// directWriter writes whole pages with direct I/O. Partial pages and unaligned input are first
// collected in the stage buffer. The off field is the file offset at which that buffered data
// belongs.
type directWriter struct {
	file   *os.File
	fd     int
	off    int64
	stage  *[]byte
	staged int
	err    error

	reserved bool
}

func (w *directWriter) Size() int64    { return w.off + int64(w.staged) }
func (w *directWriter) Reserved() bool { return w.reserved }

func (w *directWriter) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	total := len(p)
	for len(p) > 0 {
		if whole := len(p) &^ (Align - 1); w.staged == 0 && whole > 0 && isAligned(p) {
			if w.err = w.writeAll(p[:whole]); w.err != nil {
				return total - len(p), w.err
			}
			p = p[whole:]
			continue
		}
		if w.stage == nil {
			w.stage = bouncePool.Get().(*[]byte)
		}
		n := copy((*w.stage)[w.staged:], p)
		w.staged += n
		p = p[n:]
		if w.staged == len(*w.stage) {
			if w.err = w.writeAll(*w.stage); w.err != nil {
				return total - len(p), w.err
			}
			w.staged = 0
		}
	}
	return total, nil
}

// maxVectors is Linux's limit on the number of buffers in one write.
const maxVectors = 1024

// writeVectors implements vectorWriter.
func (w *directWriter) writeVectors(pieces [][]byte) error {
	unaligned := func(p []byte) bool { return !isAligned(p) || len(p)%Align != 0 }
	for len(pieces) > 0 && w.err == nil {
		next, n := pieces[:min(len(pieces), maxVectors)], 0
		if w.staged == 0 && !slices.ContainsFunc(next, unaligned) {
			err := ignoringEINTR(func() (err error) { n, err = unix.Pwritev(w.fd, next, w.off); return err })
			if err == nil && n%Align != 0 {
				err = io.ErrShortWrite
			}
			if w.err = pathError("write", w.file.Name(), err); w.err != nil {
				break
			}
			w.off += int64(n)
		}
		for _, p := range next { // Write whatever remains. After a short write, this finds the cause.
			written := min(n, len(p))
			n -= written
			if _, err := w.Write(p[written:]); err != nil {
				return err
			}
		}
		pieces = pieces[len(next):]
	}
	return w.err
}

// writeAll writes whole pages at w.off and advances it.
func (w *directWriter) writeAll(p []byte) error {
	for len(p) > 0 {
		n, err := pwrite(w.fd, p, w.off)
		if err != nil {
			return &fs.PathError{Op: "write", Path: w.file.Name(), Err: err}
		}
		if n <= 0 || n%Align != 0 {
			return &fs.PathError{Op: "write", Path: w.file.Name(), Err: io.ErrShortWrite}
		}
		w.off += int64(n)
		p = p[n:]
	}
	return nil
}

func (w *directWriter) SyncData() error {
	if w.err != nil {
		return w.err
	}
	if w.staged > 0 {
		size := w.Size()
		end := wholePages(w.staged)
		clear((*w.stage)[w.staged:end])
		if w.err = w.writeAll((*w.stage)[:end]); w.err != nil {
			return w.err
		}
		w.off, w.staged = size, 0
		if w.err = ignoringEINTR(func() error { return unix.Ftruncate(w.fd, size) }); w.err != nil {
			return w.err
		}
	}
	// fdatasync also makes a changed length durable. It is never repeated after a failure.
	w.err = ignoringEINTR(func() error { return unix.Fdatasync(w.fd) })
	return w.err
}

func (w *directWriter) Close() error {
	if w.stage != nil {
		bouncePool.Put(w.stage)
		w.stage = nil
	}
	if w.err == nil {
		w.err = fs.ErrClosed
	}
	return w.file.Close()
}

func openDirect(name string) (Reader, error) {
	fd, err := open(name, unix.O_RDONLY|unix.O_DIRECT)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	fi, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &directReader{file: f, size: fi.Size()}, nil
}

type directReader struct {
	file *os.File
	size int64
}

func (r *directReader) Size() int64  { return r.size }
func (r *directReader) Close() error { return r.file.Close() }

func (r *directReader) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, &fs.PathError{Op: "read", Path: r.file.Name(), Err: fs.ErrInvalid}
	}
	if off >= r.size {
		return 0, io.EOF
	}
	want := p
	if rest := r.size - off; int64(len(want)) > rest {
		want = want[:rest]
	}
	rc, err := r.file.SyscallConn()
	if err != nil {
		return 0, err
	}
	done := 0
	// Control keeps the descriptor open during the reads, even if the file is closed concurrently.
	if cerr := rc.Control(func(fd uintptr) { done, err = r.readPages(int(fd), p, want, off) }); cerr != nil {
		return 0, cerr
	}
	if err == nil && done < len(p) {
		err = io.EOF
	}
	return done, err
}

// readPages fills the slice want with file data starting at offset off. That slice is a prefix of
// p, and the rest of p may be overwritten.
func (r *directReader) readPages(fd int, p, want []byte, off int64) (int, error) {
	done := 0
	var bounce *[]byte
	defer func() {
		if bounce != nil {
			bouncePool.Put(bounce)
		}
	}()
	for done < len(want) {
		at := off + int64(done)
		rest := want[done:]
		// Read the last page directly into the caller's buffer if it fits.
		whole := min(len(p)-done, wholePages(len(rest))) &^ (Align - 1)
		if at%Align == 0 && whole > 0 && isAligned(rest) {
			n, err := pread(fd, p[done:done+whole], at)
			if err != nil {
				return done, &fs.PathError{Op: "read", Path: r.file.Name(), Err: err}
			}
			n = min(n, len(rest))
			if n <= 0 || n < len(rest) && n%Align != 0 {
				return done, io.ErrUnexpectedEOF // The file has shrunk since it was opened.
			}
			done += n
			continue
		}
		if bounce == nil {
			bounce = bouncePool.Get().(*[]byte)
		}
		skip := int(at % Align)
		n, err := pread(fd, (*bounce)[:min(len(*bounce), wholePages(skip+len(rest)))], at-int64(skip))
		if err != nil {
			return done, &fs.PathError{Op: "read", Path: r.file.Name(), Err: err}
		}
		if n <= skip {
			return done, io.ErrUnexpectedEOF
		}
		done += copy(rest, (*bounce)[skip:n])
	}
	return done, nil
}

func pwrite(fd int, p []byte, off int64) (n int, err error) {
	err = ignoringEINTR(func() error { n, err = unix.Pwrite(fd, p, off); return err })
	return n, err
}

func pread(fd int, p []byte, off int64) (n int, err error) {
	err = ignoringEINTR(func() error { n, err = unix.Pread(fd, p, off); return err })
	return n, err
}

func ignoringEINTR(do func() error) error {
	for {
		if err := do(); err != unix.EINTR {
			return err
		}
	}
}
