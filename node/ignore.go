package node

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// formatFS returns the file system on which a new drive is inspected and formatted. It hides the
// entries that Options.Ignore selects.
func (s *Set) formatFS() vfs.FS {
	if s.o.Ignore == nil {
		return s.fs
	}
	return ignoringFS{s.fs, s.o.Ignore}
}

type ignoringFS struct {
	vfs.FS
	ignore func(path string) bool
}

func (f ignoringFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return f.ignore(f.PathJoin(dir, name)) }), err
}
