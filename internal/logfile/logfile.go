// Package logfile writes log files that are rotated by an external tool. A File is reopened after
// it has been moved or removed. A bounded Buffer in front of it keeps writers from waiting for a
// disk or a pipe.
//
// The package never truncates, renames or compresses files. Use logrotate for that, with or without
// copytruncate.
package logfile

import (
	"io"
	"os"
	"sync"
)

// Standard is the file name that selects standard output.
const Standard = "-"

// File is a log file. It is safe for concurrent use, and writes are never interleaved.
type File struct {
	name string

	mu   sync.Mutex // guards the fields below; held during writes
	out  io.Writer  // standard output, or file
	file *os.File   // nil for standard output
}

// Open opens the named file for appending. If necessary, it creates the file, readable by owner and
// group. If name is Standard, it writes to stdout instead.
func Open(name string, stdout io.Writer) (*File, error) {
	f := &File{name: name}
	if name == Standard {
		f.out = stdout
		return f, nil
	}
	return f, f.open()
}

func (f *File) open() error {
	file, err := os.OpenFile(f.name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	f.file, f.out = file, file
	return nil
}

// Write appends p. If the file has been moved or removed, Write first reopens it under its original
// name.
func (f *File) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.follow(); err != nil && f.out == nil {
		return 0, err
	}
	return f.out.Write(p)
}

// follow reopens the file if its name now refers to another file or to none. If that fails, the old
// file stays in use.
func (f *File) follow() error {
	if f.file == nil {
		return nil
	}
	at, err := os.Stat(f.name)
	is, err2 := f.file.Stat()
	if err == nil && err2 == nil && os.SameFile(at, is) {
		return nil
	}
	former := f.file
	if err := f.open(); err != nil {
		return err
	}
	return former.Close()
}

// Close closes the file.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}
