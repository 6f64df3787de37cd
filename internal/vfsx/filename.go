package vfsx

import (
	"errors"
	"fmt"
	"os"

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
//
// A nil *fileName verifies nothing.
type fileName struct {
	path  string
	disk  diskCalls
	inode Inode
	err   error // of recording the inode
}

// recordName records the inode that path refers to. It returns nil for an in-memory file system.
func (f Files) recordName(path string) *fileName {
	if vfs.Root(f.fs) != vfs.Default {
		return nil
	}
	n := &fileName{path: path, disk: f.calls.at(path)}
	n.disk.checks = true // The kernel's cache answers these lookups even while the disk hangs.
	n.inode, n.err = n.lookUp()
	return n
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
	if err := sync(); err != nil {
		return err
	}
	return n.verify()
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

func (w namedWriter) writeVectors(pieces [][]byte) error { return WriteAll(w.Writer, pieces) }
