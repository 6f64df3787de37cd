// Package faultfs injects faults into a file system. Only tests import it.
//
// Wrap passes every call on a file system and its files to a Hook, which can fail, block, shorten or
// observe it. Drive defines the faults of a drive for all simulations, and Route gives each drive its
// own directory. The package does not model power cuts, because they depend on where the data is stored.
//
// Unlike Pebble's errorfs, a hook here can shorten a write, act after a call, and see the calls on a
// recycled log. A test that only fails calls can use errorfs with WithoutRecycling.
//
// The extensions of package vfsx find an optional method by unwrapping the file system, and bypass the
// hook. A hole punch in an in-memory file is a Write.
package faultfs

import (
	"bytes"
	"io/fs"
	"sync/atomic"
)

// Op is a kind of call.
type Op string

// These are the kinds of call.
const (
	Open        Op = "open" // opens a file for reading
	OpenDir     Op = "opendir"
	Modify      Op = "modify" // opens a file for writing, and keeps its contents
	Create      Op = "create" // creates a file, or recycles one
	Mkdir       Op = "mkdir"
	Link        Op = "link"
	Rename      Op = "rename"
	Remove      Op = "remove" // removes a file or a tree
	List        Op = "list"
	Stat        Op = "stat"
	StatFS      Op = "statfs" // queries the free space
	Lock        Op = "lock"
	Read        Op = "read"
	ReadCached  Op = "readcached" // a read that may not block; any error means a cache miss
	Evict       Op = "evict"      // drops a file from the page cache
	Write       Op = "write"
	Sync        Op = "sync"      // Sync or SyncData
	SyncRange   Op = "syncrange" // SyncTo, which need not make anything durable
	Preallocate Op = "preallocate"
	Close       Op = "close"
)

// OnlyReads reports whether the call succeeds on a read-only file system.
func (op Op) OnlyReads() bool {
	return op == Open || op == OpenDir || op == List || op == Stat || op == StatFS || op == Close ||
		op == Read || op == ReadCached || op == Evict
}

// Modifies reports whether the call changes a file or directory, or opens a file in order to change it.
func (op Op) Modifies() bool {
	return op == Modify || op == Create || op == Mkdir || op == Link || op == Rename || op == Remove || op == Write
}

// Hook runs in place of a call, and returns its error. To let the call happen, it calls c.Do.
type Hook func(c *Call) error

// Call is one call on a file system or on an open file.
type Call struct {
	Op Op
	// Path is the name of the file. For an open file, it is the name under which the file was opened.
	Path string
	// OldPath is the source of a rename or link, or the previous name of a recycled file.
	OldPath string
	// OpenedBy is the call that opened the file. It is empty for a call on the file system.
	OpenedBy Op

	// Data is the buffer of a read or write. A hook may replace it before Do.
	Data []byte
	// Offset is the position of a read.
	Offset int64
	// Cached is true for a read that goes through the page cache instead of using direct I/O.
	Cached bool

	sequential bool // The call is Read, not ReadAt.
	n          int  // the number of bytes that were read or written
	do         func() error
}

// Do performs the call.
func (c *Call) Do() error { return c.do() }

// Fail returns the error with which the operating system would report the given cause.
func (c *Call) Fail(cause error) error {
	return &fs.PathError{Op: string(c.Op), Path: c.Path, Err: cause}
}

// WritePart performs a write with only its first n bytes. It returns err, unless that write fails.
func (c *Call) WritePart(n int, err error) error {
	if n == 0 {
		return err
	}
	c.Data = c.Data[:n]
	if failure := c.Do(); failure != nil {
		return failure
	}
	return err
}

// WriteHalf is like WritePart with half of the data. It ignores trailing zeros, so that it cuts a log's
// write inside the record, and not in the padding after it.
func (c *Call) WriteHalf(err error) error {
	return c.WritePart(len(bytes.TrimRight(c.Data, "\x00"))/2, err)
}

// CountOpenFiles performs a call. It adds 1 to open if the call opens a file, and -1 if it closes one.
func CountOpenFiles(c *Call, open *atomic.Int64) error {
	err := c.Do()
	switch c.Op {
	case Open, OpenDir, Modify, Create:
		if err == nil {
			open.Add(1)
		}
	case Close:
		open.Add(-1)
	}
	return err
}
