package object

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Copying an object onto itself creates a version that references the source's data, without moving
// any bytes. Clients use this to change metadata, tags or the modification time, and to restore an
// old version. The register tracks which versions share data (metadata.State.Shared) and releases
// the data with the last of them, regardless of concurrent deletions.
//
// The new version keeps the size, ETag, checksums and parts. On AWS, in contrast, a copy of a
// multipart object is a single-part object with a new ETag.
//
// The bytes are still copied if the copy needs different encryption, compression or erasure
// profile, or a checksum that the source does not have. They are also copied if the source may be
// lost, so that a copy of lost data fails instead of replacing an intact version.
//
// Either way, the copy reads and writes one key, and must do both at the same instant. Its commit
// therefore requires that the source is unchanged (see selfSource).

const (
	// maxSharers limits the versions that share one data ID, and maxShared limits the versions with
	// shared data in one record. The limits exist because these versions are listed in the record's
	// head row. Beyond them, the data is copied.
	maxSharers = 128
	maxShared  = 1024
	// maxRewrites limits how often a copy rewrites the data of a source that keeps changing.
	maxRewrites = 3
)

// errSourceChanged means that the source of a copy has changed since it was read. errSharingLimit
// means that no further version may share its data.
var (
	errSourceChanged = errs.E("object.Copy", errs.Conflict, "the source has changed")
	errSharingLimit  = errs.E("object.Copy", errs.Conflict, "the source's stored data is already shared by the maximum number of object versions")
)

var errSourceBusy = errs.E("object.Copy", errs.Busy, "the object changed during every attempt to copy it onto itself")

// selfSource is the source of a copy onto itself, as it was read and authorized.
type selfSource struct {
	version     *metadata.Version
	current     bool // the request names no version, so the source must still be current
	annotations bool // the annotations are copied
	keepsNull   bool // the copy must not replace the null version; see CopyOptions.KeepHiddenNull
}

// versioning returns the state whose rules apply to the new version. f may be nil.
func (f *selfSource) versioning(loc *keyLocation) Versioning {
	if f != nil && f.keepsNull {
		return Enabled
	}
	return loc.bucket.Versioning
}

// hidesNullVersion reports whether a write would replace a null version behind current. Until the
// copy commits, no other write can add such a version without replacing the copy's source.
func (s *Store) hidesNullVersion(ctx context.Context, op string, loc *keyLocation, current *metadata.Version) (bool, error) {
	if loc.bucket.Versioning != Suspended || current.ID == (metadata.VersionID{}) {
		return false, nil
	}

	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{})
	if err != nil {
		return false, err
	}
	return view.State != nil && view.State.NullSeq != 0, nil
}

// query returns the query for the row that the commit needs.
func (f *selfSource) query() metadata.Query {
	if f == nil || f.current {
		return metadata.Query{}
	}
	return metadata.Query{Seqs: []uint64{f.version.Seq}}
}

// resolve returns the source as it is in base. It returns errSourceChanged if anything has changed
// that the copy takes from the source, or that its conditions and authorization depend on.
// Re-encoding and replication marks are not changes. If f is nil, in does nothing.
func (f *selfSource) resolve(base *metadata.State, r versionRows, round *roundState) (at *metadata.Version, err error) {
	switch {
	case f == nil:
		return nil, nil
	case f.current:
		at = currentOf(base)
	default:
		if at, err = round.version(base, r, f.version.Seq); err != nil {
			return nil, err
		}
	}
	was := f.version
	if !sameWrite(at, was) || at.Owner != was.Owner || !bytes.Equal(at.ACL, was.ACL) ||
		!bytes.Equal(at.Encryption, was.Encryption) || !slices.Equal(at.Tags, was.Tags) ||
		!slices.Equal(at.Headers, was.Headers) || !slices.Equal(at.Meta, was.Meta) ||
		f.annotations && !slices.EqualFunc(at.Annotations, was.Annotations, sameAnnotationWrite) {
		return nil, errSourceChanged
	}
	return at, nil
}

// canShareData reports whether v, a copy of src onto itself, can share the data of src.
func (s *Store) canShareData(src *Object, v *metadata.Version, o *CopyOptions) bool {
	if len(src.pieces) == 0 { // The object is empty.
		return false
	}
	for i := range src.pieces {
		if !matchesTransforms(src.pieces[i].data, &src.Info, o.Put.Transforms) {
			return false
		}
	}
	if v.Class != src.Info.Class {
		of := func(class string) any { return s.ProfileOf(src.loc.layout, class, src.loc.group.Partition) }
		if v.Class == ClassReduced || of(v.Class) != of(src.Info.Class) {
			return false
		}
	}
	return !slices.ContainsFunc(o.Put.Checksums, func(a checksum.Algorithm) bool {
		return !slices.ContainsFunc(src.Info.Checksums, func(c metadata.Checksum) bool { return c.Algorithm == uint8(a) && !c.Composite })
	})
}

// mayBeLost is like isLost, but also returns true if the result depends on offline drives. Known
// damage alone is not enough: it may concern another version, or a shard that was merely written late.
func (s *Store) mayBeLost(ctx context.Context, loc *keyLocation, v *metadata.Version) bool {
	lost, err := s.isLost(ctx, loc, v)
	return lost || err != nil
}

// ReusableTransform is a Transform that can tell whether existing data is already in the form that
// the transform would produce, so that a copy can reuse that data.
type ReusableTransform interface {
	Transform
	// Keeps reports whether stored data can be reused when this transform is requested. t is the
	// entry at the same position in the stored data's list of transforms. If the list has no entry
	// at that position, t.Kind is 0 and size is the data's length.
	Keeps(of *Info, t metadata.Transform, size int64) bool
}

// matchesTransforms reports whether d is already stored in the form that steps would produce.
func matchesTransforms(d *metadata.Data, of *Info, steps []Transform) bool {
	var done []metadata.Transform
	for _, t := range d.Transforms {
		if t.Kind != TransformSum && t.Kind != TransformEnding {
			done = append(done, t)
		}
	}
	for _, step := range steps {
		var t metadata.Transform
		if len(done) > 0 {
			t, done = done[0], done[1:]
		}
		if k, ok := step.(ReusableTransform); !ok || !k.Keeps(of, t, d.Size) {
			return false
		}
	}
	return len(done) == 0
}

// copyInPlace commits v as the current version, with the data of put.selfSource. Of the other options,
// it uses only the conditions and the annotations. early may be nil. If it returns errSourceChanged
// or errSharingLimit, nothing has changed.
func (s *Store) copyInPlace(
	ctx context.Context, op string, loc *keyLocation, v *metadata.Version, put *PutOptions, early *earlyID,
) (Info, error) {
	src, with := put.selfSource, put.annotationCopy
	if err := s.retain(ctx, op, loc, v); err != nil {
		return Info{}, err
	}
	o := metadata.Operation{Query: src.query(), Grows: true}
	if with != nil && !with.moves() {
		if err := with.write(ctx, v); err != nil {
			return Info{}, err
		}
		with.join(&o)
	}
	salt, now := newSalt(), s.now()
	done, err := s.update(ctx, op, loc, loc.objectAddress(), o,
		s.withEvent(ctx, loc, createdBy(op), scopeNew, func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
			if err := checkWrite(op, loc, &put.If, base); err != nil {
				return nil, err
			}
			at, err := src.resolve(base, r, round)
			if err != nil {
				return nil, err
			}
			// The class of the source determines whether its data suits the copy.
			if at.Class != src.version.Class || at.Data == nil && at.Manifest == nil {
				return nil, errSourceChanged
			}
			if at.IsWrittenOff() { // The next attempt finds the write-off, and reads the data.
				return nil, errSourceChanged
			}
			if isAtSharingLimit(base, at) || len(at.Tail) > 0 {
				// an object with appends is copied, which merges its pieces
				return nil, errSharingLimit
			}
			// The upload must be marked completed before two versions share it.
			if err := round.requireCompleted(at); err != nil {
				return nil, err
			}
			next := *v
			next.Size, next.ETag, next.Checksums, next.Encryption = at.Size, at.ETag, at.Checksums, at.Encryption
			next.ETagIsMD5 = at.ETagIsMD5
			next.Data, next.Manifest, next.Upload, next.PartCount = at.Data, at.Manifest, at.Upload, at.PartCount
			change, err := pushVersion(base, r, &next, src.versioning(loc), salt, now, round)
			if err == nil {
				err = with.attach(base, change, at, &next)
			}
			if err == nil {
				err = early.assignID(op, base, change, &next)
			}
			if err != nil {
				return nil, err
			}
			change.Share = shares(at)
			return change, nil
		}))
	if err != nil && !mayHaveCommitted(err) {
		with.abort()
	} else {
		with.release()
	}
	if err != nil {
		return Info{}, err
	}
	return infoOf(loc.bucket, string(loc.key), done.change.Current, true), nil
}

// shares returns the metadata.Change.Share entry for the data of v.
func shares(v *metadata.Version) []metadata.SharedData {
	if v.Manifest != nil {
		return []metadata.SharedData{{ID: v.Manifest.ID, Seqs: []uint64{v.Seq}, Parts: v.Size}}
	}
	return []metadata.SharedData{{ID: v.Data.ID, Seqs: []uint64{v.Seq}}}
}

// isAtSharingLimit reports whether the sharing limits prevent one more version from sharing the
// data of v.
func isAtSharingLimit(base *metadata.State, v *metadata.Version) bool {
	return exceedsSharingLimit(base, v, 1)
}

// exceedsSharingLimit reports whether n more versions sharing the data of v would exceed the
// sharing limits.
func exceedsSharingLimit(base *metadata.State, v *metadata.Version, n int) bool {
	total := 0
	for i := range base.Shared {
		total += len(base.Shared[i].Seqs)
	}
	return total+n > maxShared || len(sharers(base, v))+n > maxSharers
}

// sharers returns the sequence numbers of the versions that share v's data, including v. It returns
// nil if the data is not shared.
func sharers(base *metadata.State, v *metadata.Version) []uint64 {
	id := shares(v)[0].ID
	for i := range base.Shared {
		if base.Shared[i].ID == id {
			return base.Shared[i].Seqs
		}
	}
	return nil
}
