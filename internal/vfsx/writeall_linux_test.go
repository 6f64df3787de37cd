package vfsx

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The limit on the file size makes the kernel end a write early. It applies to the whole process, so
// this test must not be parallel.
func TestWriteAllReportsTheCauseOfAShortWrite(t *testing.T) {
	const pieceSize = 4 << 20
	const limit = pieceSize + 3*Align
	dir := t.TempDir()
	path := filepath.Join(dir, "pack")
	w, err := NewFiles(vfs.Default, dir, true).Create(path, 0)
	var old syscall.Rlimit
	if err = errors.Join(err, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &old)); err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	pieces := [][]byte{*alignedBuffer(pieceSize), *alignedBuffer(pieceSize)}
	pieces[0][0], pieces[1][0] = 1, 2
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: limit, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	err = WriteAll(w, pieces)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(err, syscall.EFBIG) || w.Size() != limit {
		t.Errorf("got the error %v after %d bytes, want EFBIG after %d", err, w.Size(), limit)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, slices.Concat(pieces...)[:limit]) {
		t.Errorf("the file has %d bytes that differ from those written (error: %v)", len(got), err)
	}
}
