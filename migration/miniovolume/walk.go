package miniovolume

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

// maxPrefix ends the descent into directories that no key can have created.
const maxPrefix = 2 * object.MaxKeyLen

// Item is a key, or a directory that cannot be read.
type Item struct {
	Key string
	// Path is the key's directory on each drive. The key's files are xl.meta and the parts in DataDirs. Other
	// subdirectories belong to other keys.
	Path     string
	DataDirs []string         // of the versions on any drive
	Versions []remote.Version // newest first; empty if the key is deleted, but a stale drive has it
	// Digest identifies the versions and their attributes. It does not depend on which drives are present.
	Digest [16]byte
	// Err is of kind errs.Corrupt if the item is unreadable, and errs.Unsupported if it is not supported.
	Err error

	allocated    []int64  // bytes of xl.meta, by position
	fingerprints []uint64 // of the different xl.meta files on the drives
}

// Walk yields the keys of a bucket that follow after, in byte order. It stops early if ctx is done.
// For Identities, it omits temporary credentials. For BucketSettings, it yields one key per bucket.
func (v *Volume) Walk(ctx context.Context, bucket, after string) iter.Seq[*Item] {
	return v.walkWithStrays(ctx, bucket, after, nil)
}

// walkWithStrays is like Walk. If ignored is set, it is called for each stray entry.
func (v *Volume) walkWithStrays(ctx context.Context, bucket, after string, ignored func(key, reason string)) iter.Seq[*Item] {
	return func(yield func(*Item) bool) {
		d := v.top.open(bucket)
		defer d.close()
		w := walk{Volume: v, bucket: bucket, after: after, limit: namesPerPass, yield: yield, ignored: ignored}
		w.descend(ctx, d, "")
	}
}

// walk is the state of one Walk.
type walk struct {
	*Volume
	bucket, after string
	limit         int // see sortedKeys
	yield         func(*Item) bool
	ignored       func(key, reason string) // may be nil
}

// subtree is a directory whose keys have not been visited yet.
type subtree struct {
	*directory
	prefix string
}

// descend visits the keys below d, which start with prefix. It reports whether the walk continues.
//
// The directory "a" holds both the key "a" and the keys that start with "a/". Other entries, such as
// "a-b", can sort between them, so the subtree waits until they have been visited.
func (w *walk) descend(ctx context.Context, d *directory, prefix string) bool {
	fail := func(err error) bool { return w.yield(&Item{Key: cmp.Or(prefix, "/"), Path: d.path, Err: err}) }
	if d.err != nil {
		return fail(d.err)
	}
	if len(prefix) > maxPrefix {
		return fail(unsupported("its directories are nested too deeply"))
	}
	var waiting []subtree // sorted by prefix
	defer func() {
		for _, s := range waiting {
			s.close()
		}
	}()
	// flush visits the subtrees before key, or all of them if key is empty.
	flush := func(key string) bool {
		for len(waiting) > 0 && (key == "" || waiting[0].prefix < key) {
			if !w.descend(ctx, waiting[0].directory, waiting[0].prefix) {
				return false
			}
			waiting[0].close()
			waiting = waiting[1:]
		}
		return ctx.Err() == nil
	}
	for last, err := range w.sortedKeys(ctx, d, w.limit) {
		if err != nil {
			return fail(err)
		}
		key, below := prefix+last, prefix+nameOf(last)+"/"
		if !flush(key) {
			return false
		}
		if w.ignores(key) || key <= w.after && below < w.after && !strings.HasPrefix(w.after, below) {
			continue
		}
		child := d.open(nameOf(last))
		if child.stray != "" && w.ignored != nil {
			w.ignored(key, child.stray)
		}
		if child.err == nil && (!child.isEverywhereAbsent() || w.checkQuorum(child.failures) != nil) {
			at, _ := slices.BinarySearchFunc(waiting, below, func(s subtree, prefix string) int { return strings.Compare(s.prefix, prefix) })
			waiting = slices.Insert(waiting, at, subtree{child, below})
		}
		var item *Item
		if key > w.after {
			item = w.resolve(child, key)
		}
		if child.err != nil {
			child.close()
		}
		if item != nil {
			if w.Walked.Add(int64(len(item.Versions))); !w.yield(item) {
				return false
			}
		}
	}
	return flush("")
}

// ignores reports whether a key, and everything below it, is state that MinIO changes by itself.
func (w *walk) ignores(key string) bool {
	switch w.bucket {
	case Identities:
		return key == "sts" || key == "format.json"
	case BucketSettings:
		name, file, inBucket := strings.Cut(key, "/")
		return strings.HasPrefix(name, ".") || inBucket && file != bucketSettingsFile
	}
	return false
}

// lookUp returns the versions of one key, newest first.
func (v *Volume) lookUp(bucket, key string) ([]remote.Version, error) {
	path := bucket + "/" + nameOf(key)
	if keyOf(nameOf(key)) != key || slices.ContainsFunc(strings.Split(path, "/"), func(name string) bool { return name == "" || name == "." || name == ".." }) {
		return nil, nil // MinIO cannot store such a key.
	}
	d := v.top.open(path)
	defer d.close()
	if item := v.resolve(d, key); item != nil {
		return item.Versions, item.Err
	}
	return nil, nil
}
