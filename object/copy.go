package object

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Copy creates a new version of key from a version of srcKey. The data is read and written again,
// so a multipart source becomes a single-part object with a new ETag. Other sources may supply their
// digests (see copy_sums.go). A copy of an object onto itself reuses the existing data (see
// copy_self.go). It starts over if the source changes before the commit, and fails with a Busy error
// if that keeps happening.
func (s *Store) Copy(ctx context.Context, srcBucket Bucket, srcKey string, bucket Bucket, key string, o CopyOptions) (CopyResult, error) {
	var progress copyProgress
	for range maxAttempts {
		r, err := s.copy(ctx, srcBucket, srcKey, bucket, key, &o, &progress)
		switch {
		case errors.Is(err, errSharingLimit):
			progress.mustRewrite = true
		case !errors.Is(err, errSourceChanged):
			return r, err
		case progress.rewrites == maxRewrites:
			return CopyResult{}, errSourceBusy
		}
	}
	return CopyResult{}, errSourceBusy
}

// copyProgress is the state that the attempts of one copy share.
type copyProgress struct {
	mustRewrite bool     // the copy cannot share the data of its source
	rewrites    int      // attempts that have started to copy the data
	early       *earlyID // set once CopyOptions.Begun has been called
}

// copy makes one attempt at Copy. A copy onto itself may return errSourceChanged or
// errSharingLimit, and the caller must retry.
func (s *Store) copy(
	ctx context.Context, srcBucket Bucket, srcKey string, bucket Bucket, key string, o *CopyOptions, progress *copyProgress,
) (CopyResult, error) {
	const op = "Copy"
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err == nil && !o.Put.OwnEncryption {
		err = loc.useDefaultEncryption(op, bucket)
	}
	if err != nil {
		return CopyResult{}, err
	}
	src, err := s.source(ctx, op, srcBucket, srcKey, nil, o)
	if err != nil {
		return CopyResult{}, err
	}
	defer src.Close()
	if o.Put.Origin != nil {
		return CopyResult{}, errs.E("object."+op, errs.Invalid, "the option Origin is not allowed in a copy; it applies only to versions that come from another store")
	}
	put := o.Put
	put.Size = src.Length
	put.Verify = nil
	put.sourceSums = src.reusableSums()
	self := srcBucket.ID == bucket.ID && srcKey == key
	ofCurrent := o.SourceVersionID == nil && o.SourceAt.IsZero()
	if self && ofCurrent && !o.ReplaceMeta && !o.ReplaceTags && !o.ForceChange && put.Class == "" &&
		bytes.Equal(src.Info.Encryption, put.Encryption) {
		return CopyResult{}, fail(op, &Failure{Reason: ErrCopySelf, Bucket: bucket.Name, Key: key})
	}
	if self {
		put.selfSource = &selfSource{version: src.version, current: ofCurrent, annotations: o.Annotations != nil}
	}
	if self && ofCurrent && o.KeepHiddenNull {
		if put.selfSource.keepsNull, err = s.hidesNullVersion(ctx, op, loc, src.version); err != nil {
			return CopyResult{}, err
		}
	}
	versioning := put.selfSource.versioning(loc)
	if err := progress.early.setSource(op, src.sourceVersion()); err != nil {
		return CopyResult{}, err
	}
	if !o.ReplaceMeta {
		put.Headers, put.Meta = copiedHeaders(src.Info.Headers, o.Put.Headers), src.Info.Meta
	}
	if !o.ReplaceTags {
		put.Tags = src.Info.Tags
		if len(put.Tags) == 0 {
			put.Tags = o.DefaultTags
		}
	}
	if put.Checksums == nil {
		// The copy gets a full-object checksum with the source's algorithm.
		put.Checksums = algorithmsOf(src.Info.Checksums)
	}
	v, err := s.newVersion(op, &put)
	if err != nil {
		return CopyResult{}, err
	}
	long := o.Begun != nil && versioning == Enabled && src.Length > int64(s.c.InlineLimit)
	var next uint64
	if !put.If.zero() || long {
		if next, err = s.precheckWrite(ctx, op, loc, &put.If); err != nil {
			return CopyResult{}, err
		}
	}
	with := s.annotationsToCopy(op, loc, src, o)
	end, err := s.admitQuota(ctx, op, loc, src.Length+with.size())
	if err != nil {
		return CopyResult{}, err
	}
	stored := false
	defer func() { end(stored) }()
	put.annotationCopy = with
	if self && !progress.mustRewrite && s.canShareData(src, v, o) && !s.mayBeLost(ctx, loc, src.version) {
		info, err := s.copyInPlace(ctx, op, loc, v, &put, progress.early)
		stored = err == nil
		return CopyResult{Info: info, SourceVersionID: src.sourceVersion()}, err
	}
	progress.rewrites++
	if o.Begun != nil && progress.early == nil {
		progress.early = &earlyID{state: versioning, salt: newSalt(), now: s.now, lead: earlyLead(loc.bucket),
			floor: next, source: src.sourceVersion()}
		o.Begun(&PendingWrite{SourceVersionID: src.sourceVersion(), early: progress.early})
	}
	var info Info
	err = src.feed(func(body io.Reader) (err error) {
		info, err = s.put(ctx, op, loc, body, v, &put, progress.early)
		return err
	})
	if err != nil {
		return CopyResult{}, err
	}
	stored = true
	return CopyResult{Info: info, SourceVersionID: src.sourceVersion()}, nil
}

// CopyPart creates a part of a multipart upload from a range of an object.
func (s *Store) CopyPart(ctx context.Context, srcBucket Bucket, srcKey string, bucket Bucket, key, uploadID string, number int, r *Range, o CopyOptions) (CopyResult, error) {
	const op = "CopyPart"
	src, err := s.source(ctx, op, srcBucket, srcKey, r, &o)
	if err != nil {
		return CopyResult{}, err
	}
	defer src.Close()
	if o.Begun != nil {
		o.Begun(&PendingWrite{SourceVersionID: src.sourceVersion()})
	}
	options := PartOptions{
		If:         o.Put.If,
		Size:       src.Length,
		Checksums:  o.Put.Checksums,
		Transforms: o.Put.Transforms,
		NoMD5:      o.Put.NoMD5,
		DrawnETag:  o.Put.DrawnETag,
		sourceSums: src.reusableSums(),
	}
	var part PartInfo
	err = src.feed(func(body io.Reader) (err error) {
		part, err = s.putPart(ctx, op, bucket, key, uploadID, number, body, options)
		return err
	})
	if err != nil {
		return CopyResult{}, err
	}
	return CopyResult{SourceVersionID: src.sourceVersion(), Info: Info{Bucket: bucket.Name, Key: key, Size: part.Size, ETag: part.ETag,
		ModTime: part.ModTime, Checksums: part.Checksums}}, nil
}

// source opens the source of a copy and evaluates its conditions.
func (s *Store) source(ctx context.Context, op string, bucket Bucket, key string, r *Range, o *CopyOptions) (*Object, error) {
	g := GetOptions{VersionID: o.SourceVersionID, At: o.SourceAt, If: o.SourceIf, Invert: o.SourceInvert, annotations: o.Annotations != nil}
	if r != nil {
		if r.Suffix != 0 || r.Last < r.First || r.First < 0 {
			return nil, fail(op, &Failure{Reason: ErrInvalidRange, Bucket: bucket.Name, Key: key})
		}
		g.Range = r
	}
	src, err := s.open(ctx, op, bucket, key, &g, true)
	if err != nil {
		return nil, sourceFailure(op, err)
	}
	if o.CheckSource != nil {
		err = o.CheckSource(src.Info)
	}
	switch {
	case err != nil:
	case r != nil && src.Offset+src.Length <= r.Last:
		err = fail(op, &Failure{Reason: ErrInvalidRange, Bucket: bucket.Name, Key: key, Size: src.Info.Size})
	case src.Length > MaxPutSize && !o.Put.Oversized:
		err = fail(op, &Failure{Reason: ErrCopySource, Bucket: bucket.Name, Key: key, Size: src.Length})
	}
	if err != nil {
		src.Close()
		return nil, err
	}
	return src, nil
}

// sourceFailure converts a read error into the error of a copy. A failed condition is 412, even if
// a GET would return 304. A delete marker selected by version ID is an invalid source.
func sourceFailure(op string, err error) error {
	var f *Failure
	if !errors.As(err, &f) {
		return err
	}
	switch f.Reason {
	case ErrNotModified:
		g := *f
		g.Reason = ErrPrecondition
		return fail(op, &g)
	case ErrMethodNotAllowed:
		return fail(op, &Failure{Reason: ErrCopyMarker, Bucket: f.Bucket, Key: f.Key, VersionID: f.VersionID})
	}
	return err
}

func (o *Object) sourceVersion() string {
	if o.Info.Versioning == Unversioned || o.Info.VersionID == NullVersion {
		// AWS does not report the null version here
		return ""
	}
	return o.Info.VersionID
}

func algorithmsOf(sums []metadata.Checksum) (out []checksum.Algorithm) {
	for _, c := range sums {
		if a := checksum.Algorithm(c.Algorithm); a.Valid() && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// feed calls sink with a reader for the object's content. The goroutine that writes the content
// exits before feed returns.
func (o *Object) feed(sink func(body io.Reader) error) error {
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		_, err := o.WriteTo(w)
		if err != nil {
			// A source that fails mid-stream is a server error, not an incomplete request body.
			err = errs.As("object.copy", errs.Unavailable, err)
		}
		w.CloseWithError(err)
		done <- err
	}()
	err := sink(r)
	r.CloseWithError(io.ErrClosedPipe)
	<-done
	return err
}
