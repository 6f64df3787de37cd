package miniovolume

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"slices"
	"strings"
	"syscall"
)

const (
	// directorySuffix replaces the trailing slash of a key in the name of its directory.
	directorySuffix = "__XLDIR__"
	// namesPerPass limits the memory for sorting a directory. A larger one is read several times.
	namesPerPass = 128 << 10
)

// directory is the same directory on all drives. The slices are indexed by the drives' positions.
type directory struct {
	path     string
	roots    []*os.Root // nil if the drive lacks the directory, or has failed
	failures []error
	err      error  // the directory is not supported
	stray    string // why an entry with this name is ignored, if a drive has one
}

func (d *directory) close() {
	for _, root := range d.roots {
		if root != nil {
			_ = root.Close() // It was only read.
		}
	}
}

// isEverywhereAbsent reports whether no readable drive has the directory.
func (d *directory) isEverywhereAbsent() bool {
	return d.err == nil && !slices.ContainsFunc(d.roots, func(root *os.Root) bool { return root != nil })
}

// open opens a directory below d. The caller must close it.
func (d *directory) open(path string) *directory {
	name, rest, deeper := strings.Cut(path, "/")
	child := &directory{
		path: strings.TrimPrefix(d.path+"/"+name, "/"), roots: make([]*os.Root, len(d.roots)), failures: slices.Clone(d.failures), err: d.err,
	}
	for i, root := range d.roots {
		if root == nil {
			continue
		}
		switch info, err := root.Lstat(name); {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENAMETOOLONG):
		case err != nil:
			child.failures[i] = err
		case info.Mode()&fs.ModeSymlink != 0 && isStrayLink(root, name):
			child.stray = "it is a symbolic link that does not lead to a directory"
		case info.Mode()&fs.ModeSymlink != 0:
			child.err = unsupported("it is a symbolic link")
		case info.IsDir():
			child.roots[i], child.failures[i] = root.OpenRoot(name)
		case name == "xl.json" && isStrayJSON(root, name):
			child.stray = "it is not MinIO's metadata"
		case name == "xl.json":
			child.err = unsupported("it has MinIO's old xl.json format")
		}
	}
	if !deeper {
		return child
	}
	defer child.close()
	return child.open(rest)
}

// openFile opens a regular file. It does not block on a named pipe.
func openFile(root *os.Root, name string) (*os.File, fs.FileInfo, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	switch {
	case err != nil:
	case info.IsDir():
		err = syscall.EISDIR
	case !info.Mode().IsRegular():
		err = errors.New("a file is not a regular file")
	default:
		return file, info, nil
	}
	file.Close()
	return nil, nil, err
}

// keyOf returns the key, or the last part of it, that a directory's name stands for.
func keyOf(name string) string {
	if base, ok := strings.CutSuffix(name, directorySuffix); ok {
		return base + "/"
	}
	return name
}

// nameOf is the inverse of keyOf.
func nameOf(key string) string {
	if base, ok := strings.CutSuffix(key, "/"); ok {
		return base + directorySuffix
	}
	return key
}

// sortedKeys yields keyOf for the entries that d has on any drive, in byte order. It holds up to twice
// limit names at a time. If too few drives can be listed, the last value has an error.
func (v *Volume) sortedKeys(ctx context.Context, d *directory, limit int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for after := ""; ; {
			s := selection{after: after, limit: limit}
			failures := slices.Clone(d.failures)
			for i, root := range d.roots {
				if root != nil {
					failures[i] = s.read(ctx, root)
				}
			}
			if ctx.Err() != nil {
				return
			}
			if err := v.checkQuorum(failures); err != nil {
				yield("", err)
				return
			}
			s.trim()
			for _, key := range s.keys {
				if !yield(key, nil) {
					return
				}
			}
			if after = s.last; after == "" {
				return
			}
		}
	}
}

// selection collects the smallest keys after a given one.
type selection struct {
	after string
	limit int
	keys  []string
	last  string // If not empty, greater keys were dropped.
}

func (s *selection) read(ctx context.Context, root *os.Root) error {
	// A directory that was removed after it was opened is empty.
	file, err := root.Open(".")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	for ctx.Err() == nil {
		names, err := file.Readdirnames(1024) // In a Root, ReadDir would read each entry's inode.
		for _, name := range names {
			if key := keyOf(name); key > s.after && (s.last == "" || key < s.last) {
				if s.keys = append(s.keys, key); len(s.keys) >= 2*s.limit {
					s.trim()
				}
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *selection) trim() {
	slices.Sort(s.keys)
	if s.keys = slices.Compact(s.keys); len(s.keys) > s.limit {
		s.keys, s.last = s.keys[:s.limit], s.keys[s.limit-1]
	}
}
