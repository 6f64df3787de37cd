package vfsx

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrReplaced is the error of syncing a file whose name refers to another file by now.
var ErrReplaced = errors.New("another program has replaced the file; do not move or replace a drive's files while the server runs")

// fileName verifies that a file still has the name with which it was created. If another program
// replaces or removes an open file, its writes and syncs still succeed, but the data disappears when
// the file is closed.
//
// The descriptor cannot reveal that on FUSE: mergerfs answers fstat with the link count and the inode
// of the file that has the name now. The inode is therefore recorded when the file is created.
// Without use_ino, FUSE even gives a copy the same inode, so a part of the last write is also read back
// through the name.
//
// A nil *fileName verifies nothing.
type fileName struct {
	path  string
	disk  diskCalls
	inode Inode
	err   error // of recording the inode

	// The remaining fields are used only on FUSE.
	readsBack bool
	appended  int64 // bytes; only the writer uses it
	lastWrite atomic.Pointer[writeSample]
}

// writeSample is the start of a write. In a log, it includes the checksum of a record.
type writeSample struct {
	offset int64
	data   []byte
}

const sampleLength = 64

// recordName records the inode that path refers to. It returns nil for an in-memory file system.
func (f Files) recordName(path string) *fileName {
	if vfs.Root(f.fs) != vfs.Default {
		return nil
	}
	n := &fileName{path: path, disk: f.calls.at(path)}
	n.disk.checks = true // The kernel's cache answers these lookups even while the disk hangs.
	n.inode, n.err = n.lookUp()
	if n.err == nil {
		n.readsBack, n.err = count(n.disk, otherCall, func() (bool, error) { return isOnFUSE(path, n.inode), nil })
	}
	return n
}

func (n *fileName) needsSamples() bool { return n != nil && n.readsBack }

// write appends p to the file w. All writes must pass through it, starting at offset 0.
func (n *fileName) write(w io.Writer, p []byte) (int, error) {
	if !n.needsSamples() || len(p) == 0 {
		return w.Write(p)
	}
	// Copy the sample first, because a vfs.File may modify its argument.
	sample := &writeSample{offset: n.appended, data: bytes.Clone(p[:min(len(p), sampleLength)])}
	written, err := w.Write(p)
	n.appended += int64(written)
	if written == len(p) {
		n.lastWrite.Store(sample)
	}
	return written, err
}

func (n *fileName) lookUp() (Inode, error) {
	return count(n.disk, lookupCall, func() (Inode, error) { return inodeAt(n.path) })
}

// verify returns an error unless the name is known to refer to the recorded inode.
func (n *fileName) verify() error {
	if n == nil {
		return nil
	}
	inode, err := n.lookUp()
	if n.err != nil {
		err = n.err
	}
	if err != nil {
		return fmt.Errorf("cannot find the file under its name: %w", err)
	}
	if inode != n.inode {
		return ErrReplaced
	}
	return nil
}

// syncAndVerify calls sync, and then verify. In the other order, a file that is replaced during the
// sync would pass.
func (n *fileName) syncAndVerify(sync func() error) error {
	if n == nil {
		return sync()
	}
	sample := n.lastWrite.Load()
	if err := sync(); err != nil {
		return err
	}
	if err := n.verify(); err != nil || sample == nil {
		return err
	}
	return n.disk.run(readCall, func() error { return n.readBack(sample) })
}

// readBack returns an error unless the file that has the name contains the sample.
func (n *fileName) readBack(sample *writeSample) error {
	f, err := Insist(vfs.Default).Open(n.path)
	if err != nil {
		return err
	}
	defer f.Close()

	// Both files share their cached pages, like their inode.
	EvictRange(f, sample.offset, sample.offset+sampleLength)
	found := make([]byte, len(sample.data))
	length, err := f.ReadAt(found, sample.offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !bytes.Equal(found[:length], sample.data) {
		return ErrReplaced
	}
	return nil
}

// statInode is the portable implementation of inodeAt.
func statInode(path string) (Inode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Inode{}, err
	}
	inode, _ := InodeOf(info)
	return inode, nil
}

// namedWriter is a Writer whose syncs fail if its file has lost its name.
type namedWriter struct {
	Writer
	name *fileName
}

func (w namedWriter) SyncData() error { return w.name.syncAndVerify(w.Writer.SyncData) }

func (w namedWriter) Write(p []byte) (int, error) { return w.name.write(w.Writer, p) }

func (w namedWriter) writeVectors(pieces [][]byte) error {
	if w.name.needsSamples() {
		return writeEach(w, pieces)
	}
	return WriteAll(w.Writer, pieces)
}
