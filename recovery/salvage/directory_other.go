//go:build !linux || portable

package salvage

import (
	"errors"
	"io/fs"
)

// syncNames makes all directory entries of the target durable, including those of an interrupted
// run. macOS has no syncfs, and its sync may return before the data is written.
func (d *Directory) syncNames() error {
	return walk(d.root, func(name string, entry fs.DirEntry) error {
		if !entry.IsDir() {
			return nil
		}
		dir, err := d.root.Open(name)
		if err != nil {
			return err
		}
		return errors.Join(dir.Sync(), dir.Close())
	})
}

// renameExclusive renames a file at the top of the target. It fails with fs.ErrExist if name exists.
// The check cannot race with another run, because the directory is locked.
func (d *Directory) renameExclusive(partial, name string) error {
	if _, err := d.root.Lstat(name); err == nil {
		return fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.root.Rename(partial, name)
}
