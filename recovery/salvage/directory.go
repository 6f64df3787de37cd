package salvage

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/internal/errs"
)

// partialPrefix starts the names of files that are still being written.
const partialPrefix = ".ostraka-salvage-partial-"

// Directory is a Target that stores each version as a file that only its owner can read.
type Directory struct {
	root *os.Root
	lock *os.File
	// spellings is nil unless the file system ignores case or Unicode normalization.
	spellings *spellings
	renaming  sync.Mutex // serializes calls of renameExclusive
}

// OpenDirectory creates dir if necessary, and removes the incomplete files of an interrupted run. It
// rejects a directory inside one of the given drives, and a directory that another run is using.
func OpenDirectory(dir string, drives []string) (_ *Directory, err error) {
	for _, drive := range drives {
		if isInside(dir, drive) {
			return nil, errs.E(op, errs.Invalid,
				fmt.Sprintf("the target %s is inside %s; salvage never writes to the drives, so choose another directory", dir, drive))
		}
	}
	d := new(Directory)
	if err = os.MkdirAll(dir, 0o700); err == nil {
		d.root, err = os.OpenRoot(dir)
	}
	if err == nil {
		d.lock, err = d.root.Open(".")
	}
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: "cannot use the target directory", Err: err}
	}
	if errors.Is(unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return nil, errors.Join(errs.E(op, errs.Precondition, "another salvage is writing to "+dir), d.release())
	}
	folds := foldsNames(d.root) // The following loop removes the probe file.
	names, err := d.lock.Readdirnames(0)
	for _, name := range names {
		if strings.HasPrefix(name, partialPrefix) {
			err = errors.Join(err, d.root.Remove(name))
		}
	}
	if err == nil && folds {
		d.spellings, err = loadSpellings(d.root)
	}
	if err != nil {
		return nil, errors.Join(err, d.release())
	}
	return d, nil
}

// isInside reports whether dir, which need not exist, is the directory top or lies below it.
func isInside(dir, top string) bool {
	topInfo, err := os.Stat(top)
	if err != nil {
		return false
	}
	dir, _ = filepath.Abs(dir)
	for {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			dir = resolved
		}
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, topInfo) {
			return true
		}
		if dir == filepath.Dir(dir) {
			return false
		}
		dir = filepath.Dir(dir)
	}
}

// Close makes the names of the files durable, and releases the directory.
func (d *Directory) Close() error { return errors.Join(d.syncNames(), d.release()) }

func (d *Directory) release() error { return errors.Join(d.lock.Close(), d.root.Close()) }

// walk calls visit for root and every entry below it. It does not enter directories that salvage
// cannot have created, such as the protected ones at the top of a macOS volume.
func walk(root *os.Root, visit func(name string, entry fs.DirEntry) error) error {
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = visit(name, entry)
		}
		if name != "." && (errors.Is(err, fs.ErrPermission) || !fs.ValidPath(name)) {
			return nil
		}
		return err
	})
}

func (d *Directory) accepts(name string) bool {
	return fs.ValidPath(name) && !strings.Contains(name, "\x00") && (d.spellings == nil || d.spellings.claim(name))
}

// nameError returns errBadName if err was caused by the name and not by the file system's state.
func nameError(err error) error {
	for _, cause := range []error{syscall.ENOTDIR, syscall.EISDIR, syscall.ENAMETOOLONG, syscall.EINVAL, syscall.EILSEQ, syscall.ELOOP} {
		if errors.Is(err, cause) {
			return errBadName
		}
	}
	if _, system := errors.AsType[syscall.Errno](err); err != nil && !system {
		return errBadName // A symbolic link leads out of the directory.
	}
	return err
}

func (d *Directory) open(_ context.Context, name string, l *Line) (io.ReadCloser, bool, error) {
	info, err := d.root.Lstat(name)
	switch {
	case err != nil:
		return nil, false, nameError(err)
	case !info.Mode().IsRegular() || info.Size() != l.Size:
		return nil, false, errBadName
	}
	f, err := d.root.Open(name)
	// Equal times prove nothing if they are whole seconds, as those of imported versions can be.
	return f, info.ModTime().Equal(l.Modified) && l.Modified.Nanosecond() != 0, err
}

func (d *Directory) create(ctx context.Context, name string, l *Line, write writeFunc) error {
	partial := partialPrefix + rand.Text()
	f, err := d.root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer d.root.Remove(partial) // The next run removes a leftover.
	buffered := bufio.NewWriterSize(f, int(min(l.Size+1, 64<<10)))
	if err = write(ctx, buffered, 0, l.Size); err == nil {
		err = buffered.Flush()
	}
	if err == nil && !l.Modified.IsZero() {
		err = d.root.Chtimes(partial, l.Modified, l.Modified)
	}
	if err == nil { // A repeated run trusts a file with the right size and time.
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := d.root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return nameError(err)
	}
	return nameError(d.publish(partial, name))
}

// publish gives a file its final name, unless that name exists. It is the commit point of create.
func (d *Directory) publish(partial, name string) error {
	err := d.root.Link(partial, name)
	if !errors.Is(err, syscall.EPERM) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	d.renaming.Lock()
	defer d.renaming.Unlock()
	return d.renameExclusive(partial, name) // File systems such as exFAT have no hard links.
}
