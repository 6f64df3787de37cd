package backup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// StagedFileName is the file name of a staged backup. A user who can write to a drive directory can
// restore a lost control plane by placing this file there.
const StagedFileName = "control-plane.backup"

// WriteStaged writes a backup to a drive directory, from which it is restored at the
// next start. Only the file's owner can read the file.
func WriteStaged(dir string, b *Backup) error {
	if err := vfsx.StorePrivate(filepath.Join(dir, StagedFileName), string(b.Encode())); err != nil {
		return &errs.Error{Op: "backup.WriteStaged", Kind: errs.Invalid, Msg: "failed to write the backup to " + dir, Err: err}
	}
	return nil
}

// ReadStaged returns the backup that is staged in one of the directories, and the path of its file.
// The backup is nil if none is staged.
func ReadStaged(dirs []string) (b *Backup, path string, err error) {
	for _, dir := range dirs {
		path = filepath.Join(dir, StagedFileName)
		raw, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			b, err = Parse(raw)
		}
		if err != nil {
			return nil, path, &errs.Error{Op: "backup.ReadStaged", Kind: errs.Invalid, Msg: path + " cannot be read as a backup", Err: err}
		}
		return b, path, nil
	}
	return nil, "", nil
}

// Taken deletes the staged backup file from all the directories, once the file is no longer needed.
func Taken(dirs []string) error {
	var failed []error
	for _, dir := range dirs {
		for _, name := range []string{StagedFileName, requestName} {
			path := filepath.Join(dir, name)
			if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
				failed = append(failed, err, vfsx.SyncParent(path))
			}
		}
	}
	return errors.Join(failed...)
}
