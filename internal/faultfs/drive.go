package faultfs

import (
	"io"
	"io/fs"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// These are the names under which a Drive reports its faults.
const (
	FaultFull       = "full"
	FaultLow        = "low"
	FaultWriteError = "write-eio"
	FaultShortWrite = "short-write"
	FaultSyncError  = "sync-eio"
	FaultHang       = "hung-disk"
	FaultBadSector  = "bad-sector"
)

// Drive holds the faults of a simulated drive. It is safe for concurrent use. The faults act on the
// calls that pass through one of its mounts.
type Drive struct {
	// These faults last until they are cleared.
	Gone atomic.Bool // The drive's directory does not exist, and its open files fail with EIO.
	Low  atomic.Bool // The free space is below the watermark.
	Full atomic.Bool // Writes and the creation of files and directories fail with ENOSPC.

	// These faults affect one call.
	WriteError atomic.Bool // The next modification fails with EIO.
	ShortWrite atomic.Bool // The next write stores only a part of its data.
	SyncError  atomic.Bool // The next sync fails with EIO.

	// DiesAfter, if positive, is the number of the modification from now on at which the mount dies.
	DiesAfter atomic.Int64

	// Sectors are the unreadable sectors. Drives may share them.
	Sectors *Sectors
	// Cache has the faults of the page cache.
	Cache PageCache

	hungUntil atomic.Pointer[time.Time]
	onFault   func(fault, path string)
}

// NewDrive returns a drive whose only faults are the given sectors. The drive calls onFault whenever a
// fault that has a name affects a call.
func NewDrive(sectors *Sectors, onFault func(fault, path string)) *Drive {
	return &Drive{Sectors: sectors, onFault: onFault}
}

// CancelErrors cancels the faults that affect one call, if they have not happened yet.
func (d *Drive) CancelErrors() {
	d.WriteError.Store(false)
	d.ShortWrite.Store(false)
	d.SyncError.Store(false)
}

// HangUntil blocks the watcher of the drive's path (package node) until end. Other calls cannot block,
// because they may hold a lock, and a goroutine that waits for a lock stops the virtual clock.
func (d *Drive) HangUntil(end time.Time) { d.hungUntil.Store(&end) }

func (d *Drive) awaitResponse(path string) {
	end := d.hungUntil.Load()
	if end == nil || !time.Now().Before(*end) {
		return
	}
	stack := string(debug.Stack())
	if strings.Contains(stack, "(*Set).watch") && strings.Contains(stack, "(*Set).checkOpenDrive") {
		d.onFault(FaultHang, path)
		time.Sleep(time.Until(*end))
	}
}

// AmpleSpace is the free space of a drive without faults, in bytes.
const AmpleSpace = 1 << 39

// Usage returns the usage of a disk of 1 TiB. Unless the drive is full or low on space, it calls free
// for the number of free bytes.
func (d *Drive) Usage(free func() uint64) vfs.DiskUsage {
	const total = 1 << 40
	var avail uint64
	switch {
	case d.Full.Load():
		d.onFault(FaultFull, "")
	case d.Low.Load():
		avail = 1 << 20
		d.onFault(FaultLow, "")
	default:
		avail = free()
	}
	return vfs.DiskUsage{AvailBytes: avail, TotalBytes: total, UsedBytes: total - avail}
}

// Mount is a drive from one power-on to the next. The drive's next mount does not revive the files that
// were opened on this one.
//
// A simulation's hook calls Admit, applies its own faults, and then calls Perform. A simulation may
// skip Perform for syncs, preallocations and queries of the free space. Faults of those calls therefore
// belong in Admit or in Usage. Clear a new fault that affects one call in CancelErrors.
type Mount struct {
	*Drive
	// Dead makes every call fail with EIO, except Close.
	Dead atomic.Bool
}

// Admit returns the error of a call that the drive rejects as a whole, or nil.
func (m *Mount) Admit(c *Call) error {
	switch {
	case c.Op == Close:
		return nil
	case m.Gone.Load() && c.OpenedBy == "":
		return c.Fail(fs.ErrNotExist)
	case m.Gone.Load() || m.Dead.Load():
		return c.Fail(syscall.EIO)
	case c.Op.Modifies():
		return m.admitModification(c)
	case (c.Op == Sync || c.Op == SyncRange) && m.SyncError.Swap(false):
		m.onFault(FaultSyncError, c.Path)
		return c.Fail(syscall.EIO)
	}
	return nil
}

func (m *Mount) admitModification(c *Call) error {
	needsSpace := c.Op == Write || c.Op == Create || c.Op == Mkdir
	switch {
	case needsSpace && m.Full.Load():
		m.onFault(FaultFull, c.Path)
		return c.Fail(syscall.ENOSPC)
	case m.DiesAfter.Add(-1) == 0:
		m.Dead.Store(true)
		return c.Fail(syscall.EIO)
	case m.WriteError.Swap(false):
		m.onFault(FaultWriteError, c.Path)
		return c.Fail(syscall.EIO)
	}
	return nil
}

// Perform performs an admitted call, which can still hang, be cut short or read a bad sector.
func (m *Mount) Perform(c *Call) error {
	switch {
	case c.Op == Stat && c.OpenedBy == "":
		m.awaitResponse(c.Path)
	case c.Op == Write && len(c.Data) > 1 && m.ShortWrite.Swap(false):
		m.onFault(FaultShortWrite, c.Path)
		return c.WriteHalf(io.ErrShortWrite)
	}
	return m.Cache.perform(c, func() error {
		hit, err := m.Sectors.perform(c)
		if hit {
			m.onFault(FaultBadSector, c.Path)
		}
		return err
	})
}
