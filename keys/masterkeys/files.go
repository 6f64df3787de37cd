package masterkeys

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// FileName is the name of the master key file in a drive directory.
const FileName = "master-keys"

// maxFile limits how many bytes are read from a key file, in case it was replaced with something
// else.
const maxFile = 1 << 20

// load reads a master key file in plaintext. It returns nil if the file does not exist.
func load(path string) (*crypt.Keyring, error) {
	return loadWith(path, func(text string) (*crypt.Keyring, error) { return crypt.ParseKeyring([]byte(text)) })
}

// loadIDs returns the IDs of the keys in a drive's key file, or nil if the file does not exist.
func loadIDs(path string) ([]crypt.KeyID, error) { return loadWith(path, listKeys) }

// loadWith parses a master key file. It returns the zero value if the file does not exist.
func loadWith[T any](path string, parse func(text string) (T, error)) (none T, _ error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return none, nil
	}
	var raw []byte
	if err == nil {
		raw, err = io.ReadAll(io.LimitReader(f, maxFile))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return none, &errs.Error{Op: "masterkeys", Kind: errs.Invalid, Msg: "failed to read the master key file", Err: err}
	}
	parsed, err := parse(string(raw))
	if err != nil && !errors.Is(err, ErrWrapped) {
		return none, &errs.Error{Op: "masterkeys", Kind: errs.Invalid, Msg: path + " is not a valid master key file; it was left unchanged", Err: err}
	}
	return parsed, err
}

// includes reports whether every key of some is in all.
func includes(all, some []crypt.KeyID) bool {
	return !slices.ContainsFunc(some, func(id crypt.KeyID) bool { return !slices.Contains(all, id) })
}

// CheckFile returns an error if the file of --master-key-file is missing, unreadable or incomplete.
// The running process still has the keys in memory, but it could not start again.
func (k *Keys) CheckFile() error {
	if k.c.File == "" {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	is, err := documentOf(k.c.State())
	if err != nil || is == nil {
		return err
	}
	var fault string
	ring, err := load(k.c.File)
	switch id, lacks := is.lacks(ring); {
	case err != nil:
		fault = "cannot be read or is damaged"
	case ring == nil:
		fault = "is missing"
	case lacks && is.Ring == "":
		fault = "is missing key " + id.String()
	default:
		return nil
	}
	return errs.E("masterkeys", errs.Precondition, fmt.Sprintf("the master key file %s %s, and this node cannot restart without it: "+
		"while the node is running, recreate the file with `ostraka admin keys export --file %s`", k.c.File, fault, k.c.File))
}

// makeFile creates a key file, atomically if link, which is os.Link except in tests, is supported. It
// returns os.ErrExist if the file exists, for example because another process created it concurrently.
func makeFile(path string, ring *crypt.Keyring, link func(oldname, newname string) error) error {
	tmp := path + "." + rand.Text() + ".new" // Processes in different containers can have the same PID.
	err := vfsx.StorePrivate(tmp, string(ring.Encode()))
	if err == nil {
		err = link(tmp, path)
		if errors.Is(err, syscall.EPERM) || errors.Is(err, errors.ErrUnsupported) {
			// File systems such as exFAT have no hard links. A rename could replace the keys of
			// another process, whereas a crash here only leaves a file that the next start rejects.
			err = vfsx.MakePrivate(path, string(ring.Encode()))
		}
		err = errors.Join(err, os.Remove(tmp))
	}
	if err == nil {
		err = vfsx.SyncParent(path)
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		err = &errs.Error{Op: "masterkeys", Kind: errs.Invalid, Msg: "failed to write the master keys to " + path, Err: err}
	}
	return err
}

// removeIfUnchanged removes a file that makeFile created, unless the file has changed since.
func removeIfUnchanged(path string, ring *crypt.Keyring) error {
	if raw, err := os.ReadFile(path); err != nil || !bytes.Equal(raw, ring.Encode()) {
		return nil // The file is no longer the one that was created.
	}
	return os.Remove(path)
}

// readDrives returns the keys from the files on the drives, or nil if there are no files. Keys are
// only ever added, so files that differ are merged. If files exist but none is readable, it returns
// an error, so that the caller does not generate new keys in their place.
func readDrives(dirs []string, keys config.WrappingKeys) (ring *crypt.Keyring, err error) {
	parse := func(text string) (*crypt.Keyring, error) { return parseStored(text, keys) }
	var failed error
	for _, dir := range dirs {
		next, err := loadWith(filepath.Join(dir, FileName), parse)
		switch {
		case err != nil:
			if !errors.Is(failed, ErrWrapped) { // An intact file says more than a damaged one.
				failed = err
			}
		case next == nil:
		case ring == nil:
			ring = next
		default:
			if ring, err = ring.Merge(next); err != nil {
				return nil, err
			}
		}
	}
	if ring == nil {
		return nil, failed
	}
	return ring, nil
}

// checkFileIsApart returns an error if Config.File is the key file of one of the drives, which
// syncDriveFiles would delete. Config.File need not exist.
func (k *Keys) checkFileIsApart(dirs []string) error {
	if k.c.File == "" {
		return nil
	}
	for _, dir := range dirs {
		hasSamePath := filepath.Base(k.c.File) == FileName && isSameFile(filepath.Dir(k.c.File), dir)
		if hasSamePath || isSameFile(k.c.File, filepath.Join(dir, FileName)) {
			return errs.E("masterkeys", errs.Invalid, fmt.Sprintf("%s (--master-key-file) is the key file of the drive at %s: "+
				"specify a copy outside the drives, or omit the option to store the keys on the drives", k.c.File, dir))
		}
	}
	return nil
}

// isSameFile reports whether two paths lead to the same existing file or directory.
func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// syncDriveFiles updates or removes the key files on the local drives to match the document. The
// caller must hold mu.
func (k *Keys) syncDriveFiles(is *document, dirs []string) error {
	var failed error
	for _, dir := range dirs {
		path := filepath.Join(dir, FileName)
		var err error
		if is.Ring != "" {
			err = writeDriveFile(path, is.Ring)
		} else {
			err = k.removeDriveFile(path)
		}
		if err != nil {
			failed = &errs.Error{Op: "masterkeys", Kind: errs.Drive, Msg: fmt.Sprintf("failed to update the master key file on the drive at %s", dir), Err: err}
		}
	}
	if failed == nil {
		k.written, k.onto = is.revision, dirs
	}
	return failed
}

// removeDriveFile removes a drive's key file after the keys have moved off the drives. It keeps the
// file if it contains a key that is missing from this process's own key file, because that may be
// the only copy of the key. This can happen after an old backup was restored.
func (k *Keys) removeDriveFile(path string) error {
	ids, err := loadIDs(path)
	switch {
	case ids != nil:
		if own := k.own.Load(); own == nil || !includes(own.IDs(), ids) {
			return errs.E("masterkeys", errs.Drive, "the drive's key file was not deleted, because it contains a master key that the cluster does not have: add the key with `ostraka admin keys import "+path+"`")
		}
	case err == nil:
		return nil
	case isReadFailure(err):
		return unreadableDriveFile(path, err)
	}
	return os.Remove(path)
}

// isReadFailure reports whether load has failed before it could examine the file's contents.
func isReadFailure(err error) bool {
	_, ok := errors.AsType[*os.PathError](err)
	return ok
}

func unreadableDriveFile(path string, cause error) error {
	return fmt.Errorf("%s was left unchanged, because it might contain a master key that the cluster does not have; "+
		"if it stays unreadable, move it away: %w", path, cause)
}

// writeDriveFile ensures that a drive's key file contains ring and, if the file system supports that, is
// accessible only to its owner. It keeps a file that has other keys, or may have them, so that the next
// attempt can recover those.
func writeDriveFile(path, ring string) error {
	if st, err := os.Stat(path); err == nil && st.Size() == int64(len(ring)) {
		raw, err := os.ReadFile(path)
		isCurrent := err == nil && string(raw) == ring
		if isCurrent && (!vfsx.IsExposed(st) || vfsx.CannotRestrict(filepath.Dir(path))) {
			return nil
		}
	}

	old, err := loadIDs(path)
	if isReadFailure(err) {
		return unreadableDriveFile(path, err)
	}
	if old != nil {
		next, err := listKeys(ring)
		if err != nil {
			return err
		}
		if !includes(next, old) {
			return errs.E("masterkeys", errs.Drive, path+" contains a master key that the control plane does not have yet")
		}
	}
	return vfsx.StorePrivate(path, ring)
}
