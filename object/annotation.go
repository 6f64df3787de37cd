package object

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Annotations are named texts that belong to one object version and are written, read and deleted
// independently of it. Each has its own data, which the version references in
// metadata.Version.Annotations. The data uses the storage class and encryption of the object.
//
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/annotations-overview.html

// Annotation limits documented by AWS. Size and name length are in bytes.
const (
	MaxAnnotations    = 1000 // per version
	MaxAnnotationSize = 1 << 20
	MaxAnnotationName = 512
)

// annotationChunk is a chunk size large enough that an annotation, including encryption overhead,
// is always a single chunk. See metadata.Version.Dead.
const annotationChunk = 2 * MaxAnnotationSize

// Annotation describes an annotation of an object version.
type Annotation struct {
	Name      string
	Size      int64
	ETag      string // without quotes
	ModTime   time.Time
	Checksums []metadata.Checksum
}

func describeAnnotation(a *metadata.Annotation) Annotation {
	return Annotation{Name: a.Name, Size: a.Size, ETag: a.ETag, ModTime: time.Unix(0, a.ModTime).UTC(), Checksums: a.Checksums}
}

// AnnotationOptions holds the options of PutAnnotation and DeleteAnnotation.
type AnnotationOptions struct {
	VersionID *string  // nil selects the current version
	IfMatch   []string // acceptable object ETags; nil accepts any
	// Allow, if set, authorizes the request against the object's metadata before anything is
	// disclosed or changed. It may be called several times.
	Allow func(*Info) error
	// BypassGovernance allows removing an annotation from a version under governance retention. The
	// caller must have checked the permission.
	BypassGovernance bool

	// The remaining fields apply only to PutAnnotation.
	Size      int64
	Checksums []checksum.Algorithm // if empty, the default checksum is computed
	Verify    func(Sums) error     // as in PutOptions
	Form      AnnotationForm
}

// AnnotationForm is a callback that decides how a new annotation of an object is stored. It returns
// the transforms to apply (see PutOptions.Transforms), and whether the annotation gets a random
// ETag. A nil AnnotationForm stores the text unchanged.
type AnnotationForm func(of *Info) (steps []Transform, useRandomETag bool, err error)

// checkRequest checks authorization and If-Match for a change to the annotations of v.
func (o *AnnotationOptions) checkRequest(op string, loc *keyLocation, v *metadata.Version) error {
	if o.Allow != nil {
		i := infoOf(loc.bucket, string(loc.key), v, false)
		if err := o.Allow(&i); err != nil {
			return err
		}
	}
	if o.IfMatch != nil && !matches(o.IfMatch, v.ETag) {
		return fail(op, &Failure{Reason: ErrPrecondition, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	return nil
}

// PutAnnotation adds an annotation to an object version, replacing any with the same name.
func (s *Store) PutAnnotation(ctx context.Context, bucket Bucket, key, name string, body io.Reader, o AnnotationOptions) (Info, Annotation, error) {
	const op = "PutAnnotation"
	if o.Size < 1 || o.Size > MaxAnnotationSize || name == "" || len(name) > MaxAnnotationName {
		return Info{}, Annotation{}, errs.E("object."+op, errs.Invalid, "an annotation must have a name of up to 512 bytes, and 1 byte to 1 MiB of text")
	}
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err != nil {
		return Info{}, Annotation{}, err
	}
	v, _, err := s.lookup(ctx, op, loc, o.VersionID, false)
	if err == nil {
		err = o.checkRequest(op, loc, v)
	}
	if err != nil {
		return Info{}, Annotation{}, err
	}
	info := infoOf(loc.bucket, key, v, false)
	end, err := s.admitQuota(ctx, op, loc, o.Size)
	if err != nil {
		return Info{}, Annotation{}, err
	}
	stored := false
	defer func() { end(stored) }()
	w, created, err := s.writeAnnotation(ctx, op, loc, &info, name, body, &o)
	if err != nil {
		return Info{}, Annotation{}, err
	}
	selector := versionSelector{versionID: o.VersionID, id: v.ID}
	w.query = metadata.Query{Seqs: []uint64{v.Seq}}
	info, err = s.annotate(ctx, op, loc, selector, &o, name, created, func(d decideFunc) (outcome, error) {
		return w.commit(ctx, op, loc, func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
			at, err := selector.resolve(op, loc, base, r, round)
			if err != nil {
				return nil, err
			}
			if !bytes.Equal(at.Encryption, v.Encryption) {
				return nil, errs.E("object."+op, errs.Conflict, "the object was replaced during the request, and the new object has different encryption settings or keys")
			}
			if err := s.checkSameProfile(op, loc, v.Class, at.Class); err != nil {
				return nil, err
			}
			return d(base, r, round)
		})
	})
	stored = err == nil
	return info, describeAnnotation(created), err
}

// writeAnnotation writes the text to the drives with the object's storage class and encryption.
func (s *Store) writeAnnotation(
	ctx context.Context, op string, loc *keyLocation, of *Info, name string, body io.Reader, o *AnnotationOptions,
) (*stagedData, *metadata.Annotation, error) {
	var steps []Transform
	useRandomETag := false
	if o.Form != nil {
		var err error
		if steps, useRandomETag, err = o.Form(of); err != nil {
			return nil, nil, err
		}
	}
	f, err := newTransformChain(op, steps, false)
	if err != nil {
		return nil, nil, err
	}
	algos := o.Checksums
	if len(algos) == 0 {
		algos = []checksum.Algorithm{checksum.Default}
	}
	h := s.hashing.newHasher(&utf8Reader{body: body, left: o.Size}, o.Size, algos, false)
	defer h.close()
	w, err := s.writeInChunks(ctx, op, loc, loc.objectAddress(), of.Class, h, f, false, annotationChunk, nil)
	if err != nil {
		return nil, nil, err
	}
	if o.Verify != nil {
		if err := o.Verify(w.sums); err != nil {
			w.abort()
			return nil, nil, err
		}
	}
	created := &metadata.Annotation{Name: name, Size: w.sums.Size, ETag: etagOf(w.sums), ModTime: s.now().UnixNano(), Checksums: w.sums.Checksums, Data: *w.data}
	if useRandomETag {
		created.ETag = randomETag()
	}
	return w, created, nil
}

// DeleteAnnotation permanently removes an annotation from an object version. It succeeds if the
// annotation does not exist.
func (s *Store) DeleteAnnotation(ctx context.Context, bucket Bucket, key, name string, o AnnotationOptions) (Info, error) {
	const op = "DeleteAnnotation"
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err != nil {
		return Info{}, err
	}
	v, _, err := s.lookup(ctx, op, loc, o.VersionID, false)
	if err != nil {
		return Info{}, err
	}
	selector := versionSelector{versionID: o.VersionID, id: v.ID}
	return s.annotate(ctx, op, loc, selector, &o, name, nil, func(d decideFunc) (outcome, error) {
		return s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{Query: metadata.Query{Seqs: []uint64{v.Seq}}}, d)
	})
}

// annotate sets the named annotation of the selected version, or deletes it if created is
// nil. It commits the change by calling commit, and returns the version's Info.
func (s *Store) annotate(
	ctx context.Context,
	op string,
	loc *keyLocation,
	selector versionSelector,
	o *AnnotationOptions,
	name string,
	created *metadata.Annotation,
	commit func(decideFunc) (outcome, error),
) (Info, error) {
	event, annotation := "ObjectAnnotation:Delete", &EventAnnotation{Name: name}
	if created != nil {
		event, annotation.Size, annotation.ETag = "ObjectAnnotation:Put", created.Size, created.ETag
	}
	d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, Info, error) {
		at, err := selector.resolve(op, loc, base, r, round)
		if err == nil {
			err = o.checkRequest(op, loc, at)
		}
		if err != nil {
			return nil, Info{}, err
		}
		next, list := *at, slices.Clone(at.Annotations)
		info := infoOf(loc.bucket, string(loc.key), at, base.Current.Seq == at.Seq)
		i, existed := annotationOf(at, name)
		var dead []metadata.DeadData
		if existed {
			// Deleting and replacing both destroy the old text, so Object Lock applies to both.
			round.bypass = o.BypassGovernance
			if err := round.checkUnlocked(at); err != nil {
				return nil, info, err
			}
			dead = []metadata.DeadData{{Data: list[i].Data}}
		}
		switch {
		case existed && created != nil:
			list[i] = *created
		case existed:
			list = slices.Delete(list, i, i+1)
		case created == nil:
			return nil, info, unchanged{base}
		case len(list) >= MaxAnnotations:
			return nil, info, fail(op, &Failure{Reason: ErrAnnotationLimit, Bucket: loc.bucket.Name, Key: string(loc.key)})
		default:
			list = slices.Insert(list, i, *created)
		}
		next.Annotate(list)
		c := replaceInPlace(base, &next)
		c.Dead = dead
		return c, info, nil
	})
	done, err := commit(s.withAnnotationEvent(ctx, loc, event, annotation, scopeNew, d))
	return result(done, err), err
}

// annotationOf returns the index of the named annotation, or its insertion index and false.
func annotationOf(v *metadata.Version, name string) (int, bool) {
	return slices.BinarySearchFunc(v.Annotations, name, func(a metadata.Annotation, name string) int { return strings.Compare(a.Name, name) })
}

// Annotations lists the annotations of an object version, sorted by name.
func (s *Store) Annotations(ctx context.Context, bucket Bucket, key string, versionID *string) (Info, []Annotation, error) {
	const op = "Annotations"
	loc, err := s.locate(ctx, op, bucket, key, false)
	if err != nil {
		return Info{}, nil, err
	}
	loc.annotations = true
	v, _, err := s.lookup(ctx, op, loc, versionID, false)
	if err != nil {
		return Info{}, nil, err
	}
	list := make([]Annotation, len(v.Annotations))
	for i := range list {
		list[i] = describeAnnotation(&v.Annotations[i])
	}
	return infoOf(loc.bucket, key, v, false), list, nil
}

// GetAnnotation opens an annotation for reading. The result's Info describes the object. Only
// o.VersionID and o.Invert are used.
func (s *Store) GetAnnotation(ctx context.Context, bucket Bucket, key, name string, o GetOptions) (*Object, Annotation, error) {
	const op = "GetAnnotation"
	loc, err := s.locate(ctx, op, bucket, key, false)
	if err != nil {
		return nil, Annotation{}, err
	}
	loc.annotations = true
	var last erasure.DataID
	for {
		v, _, err := s.lookup(ctx, op, loc, o.VersionID, false)
		if err != nil {
			return nil, Annotation{}, err
		}
		info := infoOf(loc.bucket, key, v, false)
		i, ok := annotationOf(v, name)
		if !ok {
			return nil, Annotation{}, fail(op, &Failure{Reason: ErrNoSuchAnnotation, Bucket: bucket.Name, Key: key, Info: &info})
		}
		a := &v.Annotations[i]
		obj, err := s.planAnnotation(ctx, op, loc, &info, a, o.Invert)
		if err != nil {
			return nil, Annotation{}, err
		}
		if err = obj.openFirst(nil); err == nil {
			return obj, describeAnnotation(a), nil
		}
		// As in open, the data may have been replaced or moved since the record was read.
		if !isDataMissing(err) || a.Data.ID == last {
			return nil, Annotation{}, errs.Wrap("object."+op, err)
		}
		last = a.Data.ID
		if err := s.refresh(ctx, op, loc, false); err != nil {
			return nil, Annotation{}, err
		}
	}
}

// planAnnotation returns an Object that reads the text of annotation a.
func (s *Store) planAnnotation(
	ctx context.Context, op string, loc *keyLocation, of *Info, a *metadata.Annotation, invert Inverter,
) (*Object, error) {
	o := &Object{ctx: ctx, invert: invert, s: s, loc: loc, Info: *of, Length: a.Size, verifyChecksums: true}
	text, err := o.pieceOf(op, &a.Data, loc.objectAddress(), 0, a.Size, a.Size)
	o.pieces = []piece{text}
	return o, err
}

// utf8Reader is a reader that fails if its input is not valid UTF-8.
type utf8Reader struct {
	body io.Reader
	left int64  // bytes not yet read
	cut  []byte // an incomplete character at the end of the last read
}

func (t *utf8Reader) Read(p []byte) (int, error) {
	n, err := t.body.Read(p)
	t.left -= int64(n)
	read := p[:n]
	if len(t.cut) > 0 {
		read = append(t.cut, read...)
	}
	whole := len(read)
	if t.left > 0 {
		for i := 1; i < utf8.UTFMax && i <= len(read); i++ {
			if last := read[len(read)-i:]; utf8.RuneStart(last[0]) && !utf8.FullRune(last) {
				whole = len(read) - i
			}
		}
	}
	if !utf8.Valid(read[:whole]) {
		return 0, ErrAnnotationText
	}
	t.cut = slices.Clone(read[whole:])
	return n, err
}
