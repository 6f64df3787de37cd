package conversion

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// The manifest is a gzip file with one gob-encoded entry for each of MinIO's keys, bucket settings and
// identities, ordered by bucket and key. It is only ever streamed.

// entry is the condition of one item.
type entry struct {
	Bucket, Key string
	Exists      bool // false if at most a stale drive has the item
	Unreadable  bool
	Digest      [16]byte // zero unless the item exists and is readable

	item *miniovolume.Item // nil unless the entry was just read from the volume
}

func (e *entry) isObject() bool {
	return e.Bucket != miniovolume.Identities && e.Bucket != miniovolume.BucketSettings
}

// entriesOf yields the entries of a volume, in the order of the manifest. It stops if ctx is done.
func entriesOf(ctx context.Context, v *miniovolume.Volume, buckets []string) iter.Seq[entry] {
	buckets = slices.Concat(buckets, []string{miniovolume.Identities, miniovolume.BucketSettings})
	slices.Sort(buckets)
	return func(yield func(entry) bool) {
		for _, bucket := range buckets {
			for item := range v.Walk(ctx, bucket, "") {
				e := entry{Bucket: bucket, Key: item.Key, Unreadable: item.Err != nil, item: item}
				if e.Exists = e.Unreadable || len(item.Versions) > 0; e.Exists && !e.Unreadable {
					e.Digest = item.Digest
				}
				if !yield(e) {
					return
				}
			}
		}
	}
}

// writeManifest durably stores the manifest on all disks.
func (c *Conversion) writeManifest(ctx context.Context) error {
	var files []*os.File
	var writers []io.Writer
	for _, dir := range c.dirs {
		f, err := os.OpenFile(pathOf(dir, manifestFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return errs.Wrap(op, err)
		}
		defer f.Close() // Sync reports the errors.
		files, writers = append(files, f), append(writers, f)
	}
	buffered := bufio.NewWriterSize(io.MultiWriter(writers...), 64<<10)
	compressed, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // The level is valid.
	encoder := gob.NewEncoder(compressed)
	for e := range entriesOf(ctx, c.volume, c.inventory.Buckets) {
		if err := encoder.Encode(e); err != nil {
			return errs.Wrap(op, err)
		}
	}
	err := cmp.Or(ctx.Err(), compressed.Close(), buffered.Flush())
	for _, f := range files { // Storing the record later syncs their directories.
		err = cmp.Or(err, f.Sync())
	}
	return errs.Wrap(op, err)
}

// readManifest calls visit for each entry of one disk's manifest.
func readManifest(dir string, visit func(entry) error) error {
	f, err := os.Open(pathOf(dir, manifestFile))
	if err != nil {
		return err
	}
	defer f.Close()
	compressed, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for decoder := gob.NewDecoder(compressed); err == nil; {
		var e entry
		if err = decoder.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			err = visit(e)
		}
	}
	return err
}

// eachItem calls visit for each item of the manifest or the volume. was is nil if the manifest lacks the
// item, and now.item is nil if the volume does.
func (c *Conversion) eachItem(ctx context.Context, v *miniovolume.Volume, visit func(was, now *entry) error) error {
	// The checksum is at the end of the file, so an intact copy is chosen first.
	intact := slices.IndexFunc(c.dirs, func(dir string) bool { return readManifest(dir, func(entry) error { return ctx.Err() }) == nil })
	if intact < 0 {
		return cmp.Or(ctx.Err(), refusal("no disk has an intact %s, so it is unknown which of MinIO's files were converted; "+
			"if you no longer need them, delete everything except .ostraka yourself", manifestFile))
	}
	buckets, err := v.Buckets(ctx)
	if err != nil {
		return err
	}
	next, stop := iter.Pull(entriesOf(ctx, v, buckets))
	defer stop()
	now, more := next()
	// visitNew visits the volume's items before was, or all remaining ones if was is nil.
	visitNew := func(was *entry) error {
		for ; more && (was == nil || cmp.Or(strings.Compare(now.Bucket, was.Bucket), strings.Compare(now.Key, was.Key)) < 0); now, more = next() {
			if err := visit(nil, &now); err != nil {
				return err
			}
		}
		return ctx.Err() // An interrupted walk must not look like the end of the volume.
	}
	err = readManifest(c.dirs[intact], func(was entry) error {
		if err := visitNew(&was); err != nil {
			return err
		}
		if !more || now.Bucket != was.Bucket || now.Key != was.Key {
			return visit(&was, &entry{Bucket: was.Bucket, Key: was.Key})
		}
		defer func() { now, more = next() }()
		return visit(&was, &now)
	})
	if err != nil {
		return err
	}
	return visitNew(nil)
}

// describeChange returns how an item has changed since the conversion, or "" if it has not.
func describeChange(was, now *entry) string {
	var change string
	switch was = cmp.Or(was, &entry{}); {
	case was.Exists == now.Exists && was.Unreadable == now.Unreadable && was.Digest == now.Digest:
		return ""
	case !now.Exists:
		change = "deleted"
	case now.Unreadable:
		change = "unreadable"
	case !was.Exists:
		change = "created"
	default:
		change = "changed"
	}
	return change + ": " + objectName(now.Bucket, now.Key)
}
