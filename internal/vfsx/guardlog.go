package vfsx

import (
	"errors"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ManifestCopyPrefix precedes the name of a MANIFEST in the name of its second copy.
const ManifestCopyPrefix = "ostraka."

// isLog reports whether the base name belongs to a file for which Pebble must never see a failed
// modification: a write-ahead log, a MANIFEST, a blob file, or a file that Pebble writes while
// opening. See guardLog.
func isLog(base string) bool {
	return strings.HasSuffix(base, ".log") || strings.HasSuffix(base, ".blob") || strings.HasSuffix(base, ".dbtmp") || strings.HasPrefix(base, "MANIFEST-") ||
		strings.HasPrefix(base, "OPTIONS-") || strings.HasPrefix(base, MarkerPrefix) || strings.HasPrefix(base, ManifestCopyPrefix+"MANIFEST-")
}

// guardLog is a write-ahead log or similar file that is open for writing. Its modifications never
// return an error. A failure trips the guard instead, and later writes are discarded. This avoids
// four ways in which Pebble crashes the process:
//
//   - If it cannot create, write or close a log during rotation, it panics between releasing and
//     reacquiring a lock. The deferred unlock then causes a fatal error that cannot be recovered.
//   - If it cannot write the MANIFEST, it expects the process to exit. Its tables are already
//     numbered for a version that is never installed, and the next compaction to finish crashes on
//     the old version.
//   - If it cannot write a blob file, it aborts the file twice and crashes. With the guard, the
//     write of the accompanying table fails instead.
//   - If Open fails, it releases the file cache while compactions and table statistics are still
//     using it, and they crash. These tasks do not start before a log or MANIFEST has been created.
//
// The guard also records the checksums of logs and MANIFESTs; see Sums.
type guardLog struct {
	f    vfs.File // nil if the file could not be created
	g    *Guard
	name string
	sum  *summed // nil if no checksum is recorded

	recorded *fileName
}

func (g *Guard) wrapLog(f vfs.File, name string, err error) vfs.File {
	g.begun.Store(true)
	if err != nil {
		g.Trip(err)
		f = nil
	}
	l := &guardLog{f: f, g: g, name: name}
	if f != nil {
		l.recorded = g.files.recordName(name)
		l.sum = g.sums.begin(g.fs.PathBase(name))
		if strings.HasSuffix(name, ".log") {
			l.f = newPaddedLog(f)
		}
		if strings.HasPrefix(g.fs.PathBase(name), "MANIFEST-") {
			g.manifest.Store(l.recorded)
		}
	}
	return l
}

// change is like Guard.change, but trips the guard instead of returning an error.
func (l *guardLog) change(op string, do func() error) {
	if l.f == nil || l.g.Tripped() != nil {
		return
	}
	if err := l.g.change(op, l.name, false, do); err != nil {
		l.g.Trip(err)
	}
}

// Write implements vfs.File.
func (l *guardLog) Write(p []byte) (int, error) {
	l.change("write", func() error {
		crc := l.sum.next(p)
		n, err := l.recorded.write(l.f, p)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		if err == nil {
			l.sum.wrote(n, crc)
		}
		return err
	})
	return len(p), nil
}

// WriteAt implements vfs.File. It discards the file's checksum, which can cover only appends.
// Pebble never calls WriteAt on a file that has a checksum.
func (l *guardLog) WriteAt(p []byte, off int64) (int, error) {
	l.change("write", func() error {
		l.sum.forget()
		n, err := l.f.WriteAt(p, off)
		if err == nil && n < len(p) {
			err = io.ErrShortWrite
		}
		return err
	})
	return len(p), nil
}

// Sync implements vfs.File.
func (l *guardLog) Sync() error {
	l.change("sync", func() error { return l.synced(l.f.Sync) })
	return nil
}

// SyncData implements vfs.File.
func (l *guardLog) SyncData() error {
	l.change("sync", func() error { return l.synced(l.f.SyncData) })
	return nil
}

// synced syncs the file and records the checksum of the synced data. If the file has lost its name,
// it records nothing, because the copy that has the name would then count as damaged.
func (l *guardLog) synced(sync func() error) error {
	length, crc := l.sum.written()
	l.g.syncs.Add(1)
	begun := time.Now()
	err := l.recorded.syncAndVerify(sync)
	if IsNotExist(err) {
		return errors.Join(err, l.restoreRemovedLog())
	}
	if err != nil {
		return err
	}
	l.g.syncTook.Store(int64(time.Since(begun)))
	l.sum.durable(length, crc)
	return nil
}

// restoreRemovedLog writes a write-ahead log to its name again, for example after a cleanup job has
// removed all files that end in .log. The open file is the last copy of acknowledged writes, and the
// failed sync is about to close it.
//
// It does nothing unless the MANIFEST still has its name. Otherwise, the directory may be an empty
// mount point, or an older copy of the database, in which a new log would hide the rollback.
func (l *guardLog) restoreRemovedLog() error {
	log, isWriteAheadLog := l.f.(*paddedLog)
	manifest := l.g.manifest.Load()
	canRestore := isWriteAheadLog && manifest != nil && manifest.verify() == nil && IsNotExist(l.recorded.verify())
	if !canRestore {
		return nil
	}
	contents := make([]byte, log.end)
	if _, err := log.ReadAt(contents, 0); err != nil {
		return err
	}
	return ReplaceFile(l.g.fs, l.name, contents)
}

// SyncTo implements vfs.File. It records no checksum, because it does not guarantee durability.
func (l *guardLog) SyncTo(length int64) (full bool, err error) {
	l.change("sync", func() (err error) { full, err = l.f.SyncTo(length); return err })
	return full, nil
}

// Preallocate implements vfs.File. It is only a hint, so errors are ignored.
func (l *guardLog) Preallocate(offset, length int64) error {
	if l.f != nil && l.g.Tripped() == nil {
		_ = l.g.timed(l.name, func() error { return l.f.Preallocate(offset, length) })
	}
	return nil
}

// Close implements vfs.File. The file is closed even after the guard has tripped.
func (l *guardLog) Close() error {
	if l.f == nil {
		return nil
	}
	l.sum.end()
	if err := l.f.Close(); err != nil && l.g.Tripped() == nil {
		l.g.onFault("close", l.name, true, err)
		l.g.Trip(err)
	}
	return nil
}

// Stat implements vfs.File.
func (l *guardLog) Stat() (vfs.FileInfo, error) {
	if l.f != nil {
		if fi, err := l.f.Stat(); l.g.read("stat", l.name, err) == nil {
			return fi, nil
		}
	}
	return noLog{l.name}, nil
}

// Read implements vfs.File; a log is not read while it is written.
func (l *guardLog) Read([]byte) (int, error) { return 0, fs.ErrInvalid }

// ReadAt implements vfs.File. Like Read, it always fails.
func (l *guardLog) ReadAt([]byte, int64) (int, error) { return 0, fs.ErrInvalid }

// Prefetch implements vfs.File.
func (l *guardLog) Prefetch(int64, int64) error { return nil }

// Fd implements vfs.File.
func (l *guardLog) Fd() uintptr {
	if l.f == nil {
		return vfs.InvalidFd
	}
	return l.f.Fd()
}

// noLog is the FileInfo of a log that could not be created or whose Stat failed.
type noLog struct{ name string }

func (n noLog) Name() string         { return n.name }
func (noLog) Size() int64            { return 0 }
func (noLog) Mode() fs.FileMode      { return 0o600 }
func (noLog) ModTime() time.Time     { return time.Time{} }
func (noLog) IsDir() bool            { return false }
func (noLog) Sys() any               { return nil }
func (noLog) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

var _ vfs.File = (*guardLog)(nil)
