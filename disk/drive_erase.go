package disk

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// The values of Identity.Released.
const (
	ReleaseStarted  = "erasing"
	ReleaseFinished = "erased"
)

// Erasure describes the erasure of the secrets on a drained drive.
type Erasure struct {
	Drive        ID
	MetadataDirs []string
	// IsSecret reports whether a file in the drive's directory or metadata location is deleted.
	IsSecret func(name string) bool
}

// EraseSecrets deletes the current and old databases of the closed drive at path, and the files that
// e.IsSecret selects. It keeps the identity, the shards and all other files. The caller must have
// evidence that the drive was drained. After an error or a crash, call it again.
func EraseSecrets(fsys vfs.FS, path string, e Erasure) error {
	if _, err := identityAt(fsys, path); err != nil { // The lock must not appear in an unrelated directory.
		return err
	}
	return withLockedIdentity(fsys, path, func(id *Identity) error {
		if id.Drive != e.Drive {
			return &StatusError{Path: path, Status: WrongDrive, Identity: id, Detail: "is not drive " + e.Drive.String()}
		}
		if id.Released == ReleaseFinished {
			return nil
		}
		if err := id.checkErasable(); err != nil {
			return err
		}
		homes, err := databaseHomes(fsys, path, id, e.MetadataDirs)
		if err != nil {
			return err
		}

		id.Retired = ReasonRemoved
		id.Released = ReleaseStarted
		id.Revision++
		if err := writeIdentity(fsys, path, id); err != nil { // the commit point: no build opens the drive again
			return err
		}
		if err := removeOldDatabases(fsys, id.releasable(fsys, homes[0])); err != nil {
			return err
		}
		for _, home := range homes {
			if err := eraseHome(fsys, home, e.IsSecret); err != nil {
				return err
			}
		}

		id.forgetReleasable()
		id.Released = ReleaseFinished
		id.Revision++
		return writeIdentity(fsys, path, id)
	})
}

// checkErasable returns an error if the drive's databases may have records that its drain has missed.
func (id *Identity) checkErasable() error {
	const op = "disk.EraseSecrets"
	isDamaged := id.Damage != "" || id.Repair != nil || id.Recheck != nil || id.Retired != "" && id.Retired != ReasonRemoved
	switch {
	case isDamaged || id.Hold != nil:
		return errs.E(op, errs.Precondition, "it is quarantined, or its metadata database is damaged")
	case len(id.OldDatabases) > 0 && (id.PinsOldDatabases() || id.HasDatabaseFromRepair()):
		return errs.E(op, errs.Precondition, "it keeps old databases; if no objects are missing, delete them with `ostraka repair --release-databases`")
	}
	return nil
}

// databaseHomes returns the directories that can contain a database of the drive at path. The first
// one contains the current database.
func databaseHomes(fsys vfs.FS, path string, id *Identity, metadataDirs []string) ([]string, error) {
	if !id.HasMetadataDir() {
		return []string{path}, nil
	}
	at, err := findLocation(fsys, path, id, metadataDirs)
	if err != nil {
		return nil, err
	}
	if at.generation.Number > id.Generation.Number+1 {
		return nil, errs.E("disk.EraseSecrets", errs.Precondition, "its metadata in "+at.path+" belongs to a newer copy of the drive")
	}
	return slices.Concat([]string{at.path, path}, at.unused), nil
}

// removeOldDatabases is like removeTrees, but skips the paths that an earlier attempt has removed.
func removeOldDatabases(fsys vfs.FS, paths []string) error {
	return removeTrees(fsys, slices.DeleteFunc(paths, func(path string) bool {
		_, err := fsys.Stat(fsys.PathDir(path))
		return vfsx.IsNotExist(err)
	}))
}

// eraseHome deletes the database and the secret files in one directory. The database's directory stays,
// because it can be a link or a mount point.
func eraseHome(fsys vfs.FS, home string, isSecret func(name string) bool) error {
	secretsErr := removeEntries(fsys, home, isSecret)
	databaseErr := removeEntries(fsys, fsys.PathJoin(home, metaDir), func(name string) bool { return name != "lost+found" })
	if vfsx.IsNotExist(databaseErr) {
		databaseErr = nil
	}
	return errors.Join(secretsErr, databaseErr)
}

// removeEntries durably removes the selected entries of a directory.
func removeEntries(fsys vfs.FS, dir string, isSelected func(name string) bool) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !isSelected(name) {
			continue
		}
		if err := fsys.RemoveAll(fsys.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	return vfsx.SyncDir(fsys, dir)
}
