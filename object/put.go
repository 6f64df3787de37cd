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
	if err == nil && !o.OwnEncryption {
		err = loc.useDefaultEncryption(op, bucket)
	}
	if err != nil {
		return Info{}, err
	}
	if o.Size < 0 {
		return Info{}, errs.E("object."+op, errs.Invalid, "the body size is unknown")
	}
	if o.Size > MaxPutSize && (!o.Oversized || o.Append != nil || o.Size > MaxObjectSize) {
		return Info{}, fail(op, &Failure{Reason: ErrEntityTooLarge, Size: o.Size})
	}
	if o.Guessed && o.Size <= int64(s.c.InlineLimit) { // small enough to read and measure
		whole, err := readShort(body, o.Size+MaxLonger)
		if err != nil {
			return Info{}, errs.Wrap("object."+op, err)
		}
		body, o.Size, o.Guessed = bytes.NewReader(whole), int64(len(whole)), false
	}
	if o.Origin != nil {
		if o.Append != nil || o.IsSet() {
			return Info{}, errs.E("object."+op, errs.Invalid, "an import request cannot append to an object or override the source version's lock settings")
		}
		if err := o.Origin.check(ctx, s, op, loc); err != nil {
			return Info{}, err
		}
	}
	v, err := s.newVersion(op, &o)
	if err != nil {
		return Info{}, err
	}
	if o.Origin == nil && v.RetainUntil == 0 { // The check is repeated once the data is written.
		if err := s.checkDefaultRetention(op, &loc.bucket); err != nil {
			return Info{}, err
		}
	}
	if !o.If.zero() && o.Size > int64(s.c.InlineLimit) {
		// Check early so that a large body is not uploaded in vain. The authoritative check runs in
		// the commit.
		if _, err := s.precheckWrite(ctx, op, loc, &o.If); err != nil {
			return Info{}, err
		}
	}
	end, err := s.admitQuota(ctx, op, loc, o.Size)
	if err != nil {
		return Info{}, err
	}
	stored := false
	defer func() { end(stored) }() // runs on every exit path
	var info Info
	if o.Append != nil {
		info, err = s.appendTo(ctx, op, loc, body, v, &o)
	} else {
		info, err = s.put(ctx, op, loc, body, v, &o, nil)
	}
	stored = err == nil
	return info, err
}

// newVersion returns a version with the attributes from o that are known before the body is read.
func (s *Store) newVersion(op string, o *PutOptions) (*metadata.Version, error) {
	class, ok := s.normalClass(o.Class)
	if !ok {
		return nil, fail(op, &Failure{Reason: ErrStorageClass})
	}
	for _, a := range o.Checksums {
		if !a.Valid() {
			return nil, errs.E("object."+op, errs.Invalid, "unknown checksum algorithm")
		}
	}
	v := &metadata.Version{Kind: metadata.VersionObject, Class: class, Headers: o.Headers, Meta: o.Meta, Tags: o.Tags,
		Owner: o.Owner, ACL: o.ACL, Encryption: o.Encryption}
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

func checkWrite(op string, loc *keyLocation, c *Conditions, base *metadata.State) error {
	var cur *metadata.Version
	if base != nil {
		cur = base.Current
	}
	if r := cmp.Or(c.checkCurrent(loc, cur), c.checkWrite(cur)); r != nil {
		return fail(op, &Failure{Reason: r, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	return nil
}

// put writes the body and commits v. If ahead is not nil, the version ID may already have been
// announced.
func (s *Store) put(ctx context.Context, op string, loc *keyLocation, body io.Reader, v *metadata.Version, o *PutOptions, early *earlyID) (Info, error) {
	algos := o.Checksums
	if len(algos) == 0 && (o.NoMD5 || o.Origin != nil) {
		// Store a checksum, because the ETag may not be an MD5 and re-encoding needs a digest to
		// verify the data against.
		algos = []checksum.Algorithm{checksum.Default}
	}
	f, err := s.newTransformChain(op, o.Transforms, o.Guessed)
	if err != nil {
		return Info{}, err
	}
	size := o.Size
	if o.Guessed {
		size += MaxLonger
	}
	h := s.hashing.newHasher(body, size, algos, o.NoMD5)
	h.enableETagHash(o)
	h.atMost = o.Guessed
	defer h.close()
	w, err := s.write(ctx, op, loc, loc.objectAddress(), v.Class, h, f, o.Origin == nil)
	if err != nil {
		return Info{}, err
	}
	if o.Verify != nil {
		if err := o.Verify(w.sums); err != nil {
			w.abort()
			return Info{}, err
		}
	}
	v.Size, v.Data, v.Checksums, v.ETag = w.sums.Size, w.data, w.sums.Checksums, etagOf(w.sums)
	if o.DrawnETag {
		v.ETag = randomETag()
	}
	if o.Origin != nil {
		return s.importObject(ctx, op, loc, w, v, o)
	}
	w.annotations, w.query = o.annotationCopy, o.selfSource.query()
	if err = w.annotations.write(ctx, v); err == nil {
		err = s.retain(ctx, op, loc, v)
	}
	if err != nil {
		w.abort()
		return Info{}, err
	}
	salt, now := newSalt(), s.now()
	done, err := w.commit(ctx, op, loc, s.withEvent(ctx, loc, createdBy(op), scopeNew, func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if err := checkWrite(op, loc, &o.If, base); err != nil {
			return nil, err
		}
		if _, err := o.selfSource.resolve(base, r, round); err != nil {
			return nil, err
		}
		next := *v
		c, err := pushVersion(base, r, &next, loc.bucket.Versioning, salt, now, round)
		if err == nil {
			err = early.assignID(op, base, c, &next)
		}
		return c, err
	}))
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
	rand.Read(b[:]) //nolint:errcheck // never fails: the runtime aborts instead
	return hex.EncodeToString(b[:])
}

// infoOf describes a version.
func infoOf(b Bucket, key string, v *metadata.Version, latest bool) Info {
	i := Info{Bucket: b.Name, Key: key, VersionID: versionIDOf(v), Versioning: b.Versioning, IsLatest: latest,
		DeleteMarker: v.Kind == metadata.VersionDeleteMarker, Size: v.Size, ETag: v.ETag, ModTime: time.Unix(0, v.ModTime).UTC(),
		Class: v.Class, Owner: v.Owner, Headers: v.Headers, Meta: v.Meta, Tags: v.Tags, Checksums: v.Checksums,
		PartCount: partCount(v), Upload: v.Upload != metadata.UploadID{}, ACL: v.ACL, Encryption: v.Encryption, Annotations: len(v.Annotations),
		Lock: Lock{RetainMode: v.RetainMode, LegalHold: v.LegalHold, HoldOff: v.HoldOff}}
	i.ImportedTime, i.Replication = hasImportedTime(v), replicationStatus(v)
	if v.RetainUntil != 0 {
		i.RetainUntil = time.Unix(v.RetainUntil, 0).UTC()
	}
	return i
}
