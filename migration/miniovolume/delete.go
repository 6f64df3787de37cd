package miniovolume

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"

	"github.com/ostraka/ostraka/internal/errs"
)

// Files identifies the files of a key as a walk has found them. It can be stored as JSON.
type Files struct {
	Path     []byte   `json:"path"` // Item.Path, which need not be valid UTF-8
	DataDirs []string `json:"data_dirs,omitempty"`
	// Fingerprints has a hash of each different xl.meta that the drives had.
	Fingerprints []uint64 `json:"fingerprints"`
}

// Files returns the files of a key.
func (item *Item) Files() Files {
	return Files{Path: []byte(item.Path), DataDirs: item.DataDirs, Fingerprints: item.fingerprints}
}

// isValid reports whether f describes a key of a bucket.
func (f *Files) isValid() bool {
	names := strings.Split(string(f.Path), "/")
	return len(names) > 1 && bucketName.MatchString(names[0]) &&
		!slices.ContainsFunc(names, func(name string) bool { return name == "" || name == "." || name == ".." }) &&
		!slices.ContainsFunc(f.DataDirs, func(name string) bool { return uuid.Validate(name) != nil })
}

// The fingerprints of a drive without the key, and of one that cannot read it.
const (
	noMeta = iota
	unreadableMeta
)

// fingerprint returns a hash of the result of readMeta.
func fingerprint(versions []*version, failure error) uint64 {
	if failure != nil {
		return unreadableMeta
	}
	if versions == nil {
		return noMeta
	}
	sum := xxhash.New()
	for _, x := range versions {
		_, _ = sum.Write(x.identity[:]) // A hash never fails.
	}
	return max(sum.Sum64(), unreadableMeta+1)
}

// Delete durably deletes the files of keys from all usable drives, and the directories below the
// bucket that become empty. It keeps a key whose xl.meta has changed on any drive, and counts it.
// Delete can be repeated after a crash, and can be called during a walk.
func (v *Volume) Delete(keys []Files) (changed int, err error) {
	emptied := map[string]bool{}
	for i := range keys {
		f := &keys[i]
		if !f.isValid() {
			return changed, errs.E(op, errs.Corrupt, fmt.Sprintf("%.200q is not the path of a key, so it was not deleted", f.Path))
		}
		deleted, err := v.deleteKey(f)
		if err != nil {
			return changed, err
		}
		if !deleted {
			changed++
			continue
		}
		for _, name := range f.DataDirs {
			emptied[string(f.Path)+"/"+name] = true
		}
		for dir := string(f.Path); dir != "."; dir = path.Dir(dir) {
			emptied[dir] = true
		}
	}
	for dir := range emptied { // The sync of a directory that remains also covers the removed ones below it.
		if err := v.syncDirectory(dir); err != nil {
			return changed, err
		}
	}
	return changed, nil
}

// deleteKey deletes one key unless it has changed. Other keys can be stored below its directory,
// under any name, so only the key's own files are removed.
func (v *Volume) deleteKey(f *Files) (deleted bool, err error) {
	d := v.top.open(string(f.Path))
	defer d.close()
	if d.err != nil {
		return false, nil
	}
	for _, root := range d.roots {
		if root == nil {
			continue
		}
		versions, _, failure := readMeta(root)
		if sum := fingerprint(versions, failure); sum != noMeta && !slices.Contains(f.Fingerprints, sum) {
			return false, nil
		}
	}

	for _, name := range f.DataDirs {
		if err := deleteParts(d, name); err != nil {
			return false, err
		}
	}
	for _, root := range d.roots { // The metadata goes last, because a later walk needs it to find the parts.
		if err := removeFile(root, "xl.meta"); err != nil {
			return false, err
		}
	}
	for dir := d.path; strings.Contains(dir, "/"); dir = path.Dir(dir) {
		parent := v.top.open(path.Dir(dir))
		remains := removeIfEmpty(parent, path.Base(dir))
		parent.close()
		if remains {
			break
		}
	}
	return true, nil
}

// deleteParts deletes the parts in one data directory of a key, and then that directory if it is
// empty.
func deleteParts(key *directory, dataDir string) error {
	d := key.open(dataDir)
	defer d.close()
	for _, root := range d.roots {
		for _, name := range partNames(root) {
			if err := removeFile(root, name); err != nil {
				return err
			}
		}
	}
	removeIfEmpty(key, dataDir)
	return nil
}

// partNames returns the names of the part files in a data directory. root may be nil.
func partNames(root *os.Root) (names []string) {
	if root == nil {
		return nil
	}
	entries, _ := fs.ReadDir(root.FS(), ".") // Files that cannot be listed remain.
	for _, e := range entries {
		if e.Type().IsRegular() && strings.HasPrefix(e.Name(), "part.") {
			names = append(names, e.Name())
		}
	}
	return names
}

// removeFile removes an entry if it is a regular file. root may be nil.
func removeFile(root *os.Root, name string) error {
	if root == nil {
		return nil
	}
	info, err := root.Lstat(name)
	if err == nil && info.Mode().IsRegular() {
		err = root.Remove(name)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return &errs.Error{Op: op, Kind: errs.Drive, Msg: fmt.Sprintf("cannot delete a file in %q", root.Name()), Err: err}
	}
	return nil
}

// removeIfEmpty removes an empty directory from all drives, and reports whether it remains on all
// of them.
func removeIfEmpty(parent *directory, name string) (remains bool) {
	remains = true
	for _, root := range parent.roots {
		if root == nil {
			remains = false
			continue
		}
		if info, err := root.Lstat(name); err != nil || info.IsDir() && root.Remove(name) == nil {
			remains = false
		}
	}
	return remains
}

// syncDirectory syncs a directory on the drives that have it.
func (v *Volume) syncDirectory(name string) error {
	d := v.top.open(name)
	defer d.close()
	for _, root := range d.roots {
		if root == nil {
			continue
		}
		file, err := root.Open(".")
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil {
			return &errs.Error{Op: op, Kind: errs.Drive, Msg: fmt.Sprintf("cannot sync %q", root.Name()), Err: err}
		}
	}
	return nil
}

// Space is an amount of disk space.
type Space struct{ Bytes, Inodes int64 }

// add counts an entry, unless a hard link would keep its space allocated. root may be nil.
func (s *Space) add(root *os.Root, name string) {
	if root == nil {
		return
	}
	info, err := root.Lstat(name)
	if err != nil {
		return
	}
	stat, _ := info.Sys().(*syscall.Stat_t)
	if info.IsDir() || cmp.Or(stat, &syscall.Stat_t{}).Nlink <= 1 {
		s.Bytes += allocatedSize(info)
		s.Inodes++
	}
}

// Freeable returns the space that the deletion of a key frees at least, for each of Volume.Drives.
func (v *Volume) Freeable(item *Item) []Space {
	d := v.top.open(item.Path)
	defer d.close()
	freed := make([]Space, len(d.roots))
	entries := make([]int, len(d.roots)) // that belong to the key
	for _, name := range item.DataDirs {
		data := d.open(name)
		for i, root := range data.roots {
			for _, part := range partNames(root) {
				freed[i].add(root, part)
			}
			if root != nil {
				freed[i].add(root, ".")
				entries[i]++
			}
		}
		data.close()
	}
	for i, root := range d.roots {
		freed[i].add(root, "xl.meta")
		if root != nil && !hasMoreEntries(root, entries[i]+1) {
			freed[i].add(root, ".")
		}
	}
	byDrive := make([]Space, len(v.Drives))
	for i, drive := range v.Drives {
		if drive.Err == nil {
			byDrive[i] = freed[drive.position]
		}
	}
	return byDrive
}

// hasMoreEntries reports whether a directory may have more than n entries.
func hasMoreEntries(root *os.Root, n int) bool {
	file, err := root.Open(".")
	if err != nil {
		return true
	}
	defer file.Close()
	names, err := file.Readdirnames(n + 1)
	return err != nil || len(names) > n
}
