package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"
	"time"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Put stores a body of o.Size bytes under key. It returns once the record is committed, so the
// object is durable and visible. After an Unknown or Unavailable error, the object may or may not
// have been stored. Any other error means that nothing changed. body is read on the calling
// goroutine and must stop blocking when ctx is done.
func (s *Store) Put(ctx context.Context, bucket Bucket, key string, body io.Reader, o PutOptions) (Info, error) {
	const op = "Put"
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err != nil {
		return Info{}, err
	}
	if !o.OwnEncryption {
		if err := loc.useDefaultEncryption(op, bucket); err != nil {
			return Info{}, err
		}
	}
	if err := o.checkSize(op); err != nil {
		return Info{}, err
	}

	if o.Guessed && o.Size <= int64(s.c.InlineLimit) {
		// The size is an estimate, but the body is small enough to read and measure.
		whole, err := readShort(body, o.Size+MaxLonger)
		if err != nil {
			return Info{}, errs.Wrap("object."+op, err)
		}
		body = bytes.NewReader(whole)
		o.Size = int64(len(whole))
		o.Guessed = false
	}

	v, err := s.preparePut(ctx, op, loc, &o)
	if err != nil {
		return Info{}, err
	}
	endWrite, err := s.admitQuota(ctx, op, loc, o.Size)
	if err != nil {
		return Info{}, err
	}
	stored := false
	defer func() { endWrite(stored) }()

	var info Info
	if o.Append != nil {
		info, err = s.appendTo(ctx, op, loc, body, v, &o)
	} else {
		info, err = s.put(ctx, op, loc, body, v, &o, nil)
	}
	stored = err == nil
	return info, err
}

// checkSize returns an error if the size of the body is unknown or exceeds its limit.
func (o *PutOptions) checkSize(op string) error {
	if o.Size < 0 {
		return errs.E("object."+op, errs.Invalid, "the body size is unknown")
	}
	limit := int64(MaxPutSize)
	if o.Oversized && o.Append == nil {
		limit = MaxObjectSize
	}
	if o.Size > limit {
		return fail(op, &Failure{Reason: ErrEntityTooLarge, Size: o.Size})
	}
	return nil
}

// preparePut runs the checks that need no body, so that a body is not uploaded in vain. It returns
// the new version, without its data.
func (s *Store) preparePut(ctx context.Context, op string, loc *keyLocation, o *PutOptions) (*metadata.Version, error) {
	if o.Origin != nil { // The write imports a version.
		if o.Append != nil || o.Lock != (Lock{}) {
			return nil, errs.E("object."+op, errs.Invalid,
				"an import request cannot append to an object or override the source version's lock settings")
		}
		if err := o.Origin.check(ctx, s, op, loc); err != nil {
			return nil, err
		}
	}
	v, err := s.newVersion(op, o)
	if err != nil {
		return nil, err
	}

	// The two checks below are repeated once the data is written, and only those results are final.
	if o.Origin == nil && v.RetainUntil == 0 {
		if err := s.checkDefaultRetention(op, &loc.bucket); err != nil {
			return nil, err
		}
	}
	if !o.If.zero() && o.Size > int64(s.c.InlineLimit) {
		if _, err := s.precheckWrite(ctx, op, loc, &o.If); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// newVersion returns a version with the attributes from o that are known before the body is read.
func (s *Store) newVersion(op string, o *PutOptions) (*metadata.Version, error) {
	class, ok := normalClass(o.Class)
	if !ok {
		return nil, fail(op, &Failure{Reason: ErrStorageClass})
	}
	for _, a := range o.Checksums {
		if !a.Valid() {
			return nil, errs.E("object."+op, errs.Invalid, "unknown checksum algorithm")
		}
	}

	v := &metadata.Version{
		Kind:       metadata.VersionObject,
		Class:      class,
		Headers:    o.Headers,
		Meta:       o.Meta,
		Tags:       o.Tags,
		Owner:      o.Owner,
		ACL:        o.ACL,
		Encryption: o.Encryption,
	}
	return v, s.lockVersion(op, v, &o.Lock)
}

// precheckWrite evaluates conditions against the current record and returns its next sequence
// number.
func (s *Store) precheckWrite(ctx context.Context, op string, loc *keyLocation, c *Conditions) (next uint64, err error) {
	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{})
	if err != nil {
		return 0, err
	}
	if view.State != nil {
		next = view.State.NextSeq
	}
	return next, checkWrite(op, loc, c, view.State)
}

// checkWrite evaluates the conditions of a write against the state base of the key's record.
func checkWrite(op string, loc *keyLocation, c *Conditions, base *metadata.State) error {
	current := currentOf(base)
	if reason := cmp.Or(c.checkCurrent(loc, current), c.checkWrite(current)); reason != nil {
		return fail(op, &Failure{Reason: reason, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	return nil
}

// put writes the body to the drives, and commits it as the data of the new version v. If early is
// not nil, the version ID may already have been sent to the client.
func (s *Store) put(
	ctx context.Context, op string, loc *keyLocation, body io.Reader, v *metadata.Version, o *PutOptions, early *earlyID,
) (Info, error) {
	transforms, err := newTransformChain(op, o.Transforms, o.Guessed)
	if err != nil {
		return Info{}, err
	}
	h := s.newPutHasher(body, o)
	defer h.close()

	becomesCurrent := o.Origin == nil // An imported version may be inserted below newer ones.
	w, err := s.write(ctx, op, loc, loc.objectAddress(), v.Class, h, transforms, becomesCurrent)
	if err != nil {
		return Info{}, err
	}
	if o.Verify != nil {
		if err := o.Verify(w.sums); err != nil {
			w.abort()
			return Info{}, err
		}
	}

	v.Size = w.sums.Size
	v.Data = w.data
	v.Checksums = w.sums.Checksums
	v.ETag = etagOf(w.sums)
	if o.DrawnETag {
		v.ETag = randomETag()
	}
	s.markMD5(v, &w.sums)

	if o.Origin != nil {
		return s.importObject(ctx, op, loc, w, v, o)
	}
	return s.commitPut(ctx, op, loc, w, v, o, early)
}

// newPutHasher returns the hasher for the body of a PUT. The caller must close it.
func (s *Store) newPutHasher(body io.Reader, o *PutOptions) *hasher {
	algos := o.Checksums
	if len(algos) == 0 && (o.NoMD5 || o.Origin != nil) {
		// Store a checksum, because the ETag may not be an MD5 and re-encoding needs a digest to
		// verify the data against.
		algos = []checksum.Algorithm{checksum.Default}
	}
	size := o.Size
	if o.Guessed { // The body may be longer or shorter than the estimate.
		size += MaxLonger
	}

	h := s.hashing.newHasherWith(o.sourceSums, body, size, algos, o.NoMD5)
	h.enableETagHash(o)
	h.atMost = o.Guessed
	return h
}

// commitPut makes v, whose data is w, the current version of the key.
func (s *Store) commitPut(
	ctx context.Context, op string, loc *keyLocation, w *stagedData, v *metadata.Version, o *PutOptions, early *earlyID,
) (Info, error) {
	// The annotations and the source are nil unless the write is a copy.
	w.annotations = o.annotationCopy
	w.query = o.selfSource.query()
	err := w.annotations.write(ctx, v)
	if err == nil {
		err = s.retain(ctx, op, loc, v)
	}
	if err != nil {
		w.abort()
		return Info{}, err
	}

	salt := newSalt()
	now := s.now()
	decide := func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if err := checkWrite(op, loc, &o.If, base); err != nil {
			return nil, err
		}
		// A copy of an object onto itself fails if the object has changed since the copy read it.
		if _, err := o.selfSource.resolve(base, r, round); err != nil {
			return nil, err
		}

		next := *v
		change, err := pushVersion(base, r, &next, o.selfSource.versioning(loc), salt, now, round)
		if err != nil {
			return nil, err
		}
		return change, early.assignID(op, base, change, &next)
	}

	// This is the commit point of a PUT.
	done, err := w.commit(ctx, op, loc, s.withEvent(ctx, loc, createdBy(op), scopeNew, decide))
	if err != nil {
		return Info{}, err
	}
	return infoOf(loc.bucket, string(loc.key), done.change.Current, true), nil
}

// etagOf returns the MD5 in hex. If no MD5 was computed, it returns the XXH3 hash in the format of
// a multipart ETag, which clients do not mistake for an MD5.
func etagOf(sums Sums) string {
	if sums.MD5 != nil {
		return hex.EncodeToString(sums.MD5)
	}
	return hex.EncodeToString(sums.etagHash[:]) + "-1"
}

// randomETag returns a random ETag in the format of an MD5.
func randomETag() string {
	var b [16]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// infoOf describes the version v of a key. latest is true if v is the current version.
func infoOf(b Bucket, key string, v *metadata.Version, latest bool) Info {
	info := Info{
		Bucket:       b.Name,
		Key:          key,
		VersionID:    versionIDOf(v),
		Versioning:   b.Versioning,
		IsLatest:     latest,
		DeleteMarker: v.Kind == metadata.VersionDeleteMarker,
		Size:         v.Size,
		ETag:         v.ETag,
		ModTime:      time.Unix(0, v.ModTime).UTC(),
		ImportedTime: hasImportedTime(v),
		Class:        v.Class,
		Owner:        v.Owner,
		Headers:      v.Headers,
		Meta:         v.Meta,
		Tags:         v.Tags,
		Checksums:    v.Checksums,
		PartCount:    partCount(v),
		Upload:       v.Upload != metadata.UploadID{},
		Lock:         Lock{RetainMode: v.RetainMode, LegalHold: v.LegalHold, HoldOff: v.HoldOff},
		ACL:          v.ACL,
		Encryption:   v.Encryption,
		Annotations:  len(v.Annotations),
		Replication:  replicationStatus(v),
	}
	if v.RetainUntil != 0 {
		info.RetainUntil = time.Unix(v.RetainUntil, 0).UTC()
	}
	return info
}
