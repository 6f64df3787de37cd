//go:build !portable

package salvage

import (
	"errors"
	"path"

	"golang.org/x/sys/unix"
)

// syncNames makes all directory entries of the target durable.
func (d *Directory) syncNames() error { return unix.Syncfs(int(d.lock.Fd())) }

// renameExclusive renames a file at the top of the target. It fails with fs.ErrExist if name exists.
func (d *Directory) renameExclusive(partial, name string) error {
	parent, err := d.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	err = unix.Renameat2(int(d.lock.Fd()), partial, int(parent.Fd()), path.Base(name), unix.RENAME_NOREPLACE)
	return errors.Join(err, parent.Close())
}
