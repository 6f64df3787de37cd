package object

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// This file copies annotations together with their object. A single consensus round commits the
// content and all annotations, so the copy never exists without the annotations of its source. The
// annotation data is written before that round. The round then pins that data, in the same way as
// an object's chunks after the first, so that the data is not collected as an orphan.

// annotationCopy tracks the annotations, possibly none, that are being copied from a source object.
// A nil *annotationCopy means that annotations are not copied.
type annotationCopy struct {
	s         *Store
	op        string
	loc       *keyLocation // the destination
	src       *Object
	versionID *string // of the source, as requested
	form      AnnotationForm
	sums      []checksum.Algorithm // requested algorithms; if empty, those of the source
	list      []metadata.Annotation
	bodies    []*stagedData // indexed like list
	lost      atomic.Bool   // set if a drive is missing one of the shards
}

// annotationsToCopy returns the annotations to copy from src, or nil if the options exclude them.
func (s *Store) annotationsToCopy(op string, loc *keyLocation, src *Object, o *CopyOptions) *annotationCopy {
	if o.Annotations == nil {
		return nil
	}
	return &annotationCopy{s: s, op: op, loc: loc, src: src, versionID: o.SourceVersionID, form: o.Annotations, sums: o.Put.Checksums}
}

// size returns the total size of the annotations in bytes.
func (c *annotationCopy) size() (n int64) {
	if c != nil {
		for i := range c.src.version.Annotations {
			n += c.src.version.Annotations[i].Size
		}
	}
	return n
}

// annotationCopyConcurrency is the number of annotations that are copied concurrently.
const annotationCopyConcurrency = 16

// write copies the annotations and attaches them to v. If it fails, it removes the partial copies.
//
// The source's record may be old by now, because the content is copied first. If a lifecycle
// transition, re-encoding or rebuild has replaced or moved an annotation's data since then, write
// continues with the current record.
func (c *annotationCopy) write(ctx context.Context, v *metadata.Version) error {
	if c == nil || len(c.src.version.Annotations) == 0 {
		return nil
	}
	of := infoOf(c.loc.bucket, string(c.loc.key), v, true)
	from, list := *c.src.loc, c.src.version.Annotations
	c.list, c.bodies = make([]metadata.Annotation, len(list)), make([]*stagedData, len(list))
	for try := 0; ; try++ {
		err := c.writeRemaining(ctx, &from, list, &of)
		if err == nil {
			v.Annotate(c.list)
			return nil
		}
		if hasMissingShards(err) && try < maxAttempts {
			list, err = c.reread(ctx, &from)
		}
		if err != nil {
			c.abort()
			return err
		}
	}
}

// writeRemaining copies the annotations in list that have not been copied yet. It returns an error
// about missing shards of the source only if there is no other error.
func (c *annotationCopy) writeRemaining(ctx context.Context, loc *keyLocation, list []metadata.Annotation, of *Info) error {
	from, to := make([]*Object, len(list)), make([]AnnotationOptions, len(list))
	for i := range list {
		if c.bodies[i] != nil {
			continue
		}
		// Fetch the encryption keys sequentially, because the callbacks belong to one request.
		a := &list[i]
		var err error
		if from[i], err = c.s.planAnnotation(ctx, c.op, loc, &c.src.Info, a, c.src.invert); err != nil {
			return err
		}
		steps, useRandomETag, err := c.form(of)
		if err != nil {
			return err
		}
		to[i] = AnnotationOptions{Size: a.Size, Checksums: c.sums, Form: func(*Info) ([]Transform, bool, error) { return steps, useRandomETag, nil }}
		if len(c.sums) == 0 {
			to[i].Checksums = algorithmsOf(a.Checksums)
		}
	}
	failed := make([]error, len(list))
	parallel.For(len(list), annotationCopyConcurrency, func(i int) {
		if from[i] == nil {
			return
		}
		failed[i] = from[i].feed(func(body io.Reader) error {
			w, created, err := c.s.writeAnnotation(budget.NoWait(ctx), c.op, c.loc, of, list[i].Name, body, &to[i])
			if err == nil {
				c.list[i], c.bodies[i] = *created, w
				err = c.persist(ctx, w)
			}
			return err
		})
		from[i].Close()
	})
	for _, err := range failed {
		if err != nil && !hasMissingShards(err) {
			return err
		}
	}
	return cmp.Or(failed...)
}

// reread updates loc, the location of the source, and returns the source's annotations with their
// current data. It fails if a client has changed them, or if the source no longer exists.
func (c *annotationCopy) reread(ctx context.Context, loc *keyLocation) ([]metadata.Annotation, error) {
	c.s.stats.rereads.Add(1)
	if err := c.s.refresh(ctx, c.op, loc, false); err != nil {
		return nil, err
	}
	v, err := c.s.versionAt(ctx, c.op, loc, c.src.seq)
	if err != nil {
		return nil, err
	}
	if !v.IsLive() {
		// If the source has expired or was deleted, fail as a copy that started later would.
		if _, _, err := c.s.lookup(ctx, c.op, loc, c.versionID, false); err != nil {
			return nil, sourceFailure(c.op, err)
		}
	} else if slices.EqualFunc(v.Annotations, c.src.version.Annotations, sameAnnotationWrite) {
		return v.Annotations, nil
	}
	return nil, errs.E("object."+c.op, errs.Conflict, "the source's annotations changed during the copy")
}

// sameAnnotationWrite reports whether a and b are the same annotation, possibly re-encoded.
func sameAnnotationWrite(a, b metadata.Annotation) bool {
	return a.Name == b.Name && a.ETag == b.ETag && a.ModTime == b.ModTime
}

// persist makes the data of one annotation durable.
func (c *annotationCopy) persist(ctx context.Context, w *stagedData) error {
	return c.forEachShard(ctx, w, func(ctx context.Context, d node.Drive, m *metadata.Persist) (bool, error) {
		return true, d.PersistShard(ctx, w.addr, m)
	})
}

// join extends the operation o so that it also pins the shards of the annotation data.
func (c *annotationCopy) join(o *metadata.Operation) {
	if c == nil || len(c.bodies) == 0 {
		return
	}
	pin, lacking := o.Pin, o.Lacking
	o.Pin = func(ctx context.Context, b metadata.Ballot) error {
		if pin != nil {
			if err := pin(ctx, b); err != nil {
				return err
			}
		}
		return c.pin(ctx, b)
	}
	o.Lacking = func() bool { return lacking != nil && lacking() || c.lost.Load() }
}

// pin pins the annotation shards for the round with ballot b.
func (c *annotationCopy) pin(ctx context.Context, b metadata.Ballot) error {
	failed := make([]error, len(c.bodies))
	parallel.For(len(c.bodies), annotationCopyConcurrency, func(i int) {
		w := c.bodies[i]
		failed[i] = c.forEachShard(ctx, w, func(ctx context.Context, d node.Drive, _ *metadata.Persist) (bool, error) {
			header := metadata.Header{
				Drive:       d.Num(),
				Partition:   c.loc.group.Partition,
				Epoch:       c.loc.group.Epoch,
				BucketEpoch: c.loc.bucket.Epoch,
			}
			r, err := d.Pin(ctx, &metadata.PinRequest{Header: header, Data: w.data.ID, Ballot: b})
			return err == nil && r.Have, err
		})
	})
	for _, err := range failed {
		if err != nil {
			return err
		}
	}
	return nil
}

// forEachShard calls f for the drive of each shard of w. It fails if too few drives report that
// they have their shard.
func (c *annotationCopy) forEachShard(
	ctx context.Context, w *stagedData, f func(ctx context.Context, d node.Drive, m *metadata.Persist) (bool, error),
) error {
	drives := c.loc.group.Drives
	written := driveCalls{
		count: min(len(w.persist), len(drives)),
		drive: func(pos int) (uint16, bool) { return drives[pos], w.persist[pos] != nil },
	}
	failed := make([]error, len(w.persist))
	n, _ := w.callShards(ctx, w.quorum, written, func(ctx context.Context, pos int, d node.Drive) bool {
		ctx, cancel := stall.WithTimeout(ctx, persistTimeout)
		defer cancel()
		ok, err := f(ctx, d, w.persist[pos])
		failed[pos] = err
		return ok && err == nil
	})
	if n < w.data.Profile.N() {
		c.lost.Store(true)
	}
	full := w.full
	for _, err := range failed {
		if errs.Is(err, errs.Full) {
			full++
		}
	}
	if err := w.checkFullDrives(c.loc.group, full); err != nil || n >= w.quorum {
		return err
	}
	kind := errs.Unavailable
	for _, err := range failed {
		if errs.Is(err, errs.Stale) || errs.Is(err, errs.Full) {
			kind = errs.KindOf(err) // the members changed, or a drive is full
		}
	}
	return errs.E("object."+c.op, kind, fmt.Sprintf("only %d shards of an annotation are durable, but %d are required", n, w.quorum))
}

// abort deletes the data of the copied annotations. It must be called only if no record references
// that data.
func (c *annotationCopy) abort() {
	if c == nil {
		return
	}
	for _, w := range c.bodies {
		if w != nil {
			w.abort()
		}
	}
	c.list, c.bodies = nil, nil
}

// release releases the shard writers of annotations that a record references or may reference.
func (c *annotationCopy) release() {
	if c == nil {
		return
	}
	for _, w := range c.bodies {
		c.s.scheduleRelease(w)
	}
}

// moves reports whether the round that creates the copy also removes the source version. If so, the
// annotations pass to the new version and need not be copied.
func (c *annotationCopy) moves() bool {
	return c.loc.bucket.Versioning == Unversioned || c.loc.bucket.Versioning == Suspended && c.src.Info.VersionID == NullVersion
}

// attach sets the annotations of the new version, created, when an object is copied onto itself.
// The argument at is the source version, and change is the record update that creates the copy.
// attach returns errSourceChanged if the bucket's versioning state has changed whether the source
// is removed.
func (c *annotationCopy) attach(base *metadata.State, change *metadata.Change, at, created *metadata.Version) error {
	if c == nil {
		return nil
	}
	sourceRemoved := slices.Contains(change.Drop, at.Seq) ||
		base.Current.Seq == at.Seq && !slices.ContainsFunc(change.Put, func(v metadata.Version) bool { return v.Seq == at.Seq })
	if sourceRemoved != c.moves() {
		return errSourceChanged
	}
	if sourceRemoved {
		created.Annotate(at.Annotations)
	} else {
		created.Annotate(c.list)
	}
	return nil
}
