package object

import (
	"cmp"
	"context"
	"crypto/md5" // S3 uses MD5 for ETags, not for security.
	"fmt"
	"io"
	"slices"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
)

// A PUT with a write offset appends to an object. The new data is added after the data that the
// version already references, and no existing byte is read or moved. The offset is compared with
// the object size atomically with the update of the record, so only one of two appends at the same
// offset succeeds.
//
// AWS supports appends in directory buckets, which are unversioned. The bucket must be unversioned
// here too.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/directory-buckets-objects-append.html

// maxAppends limits the appends to one object, because each append adds an entry to the object's
// record. Copying the object merges the appended pieces into one.
const maxAppends = 1000

// appendTo appends body to the object. If the object does not exist, it is created from v.
func (s *Store) appendTo(
	ctx context.Context, op string, loc *keyLocation, body io.Reader, v *metadata.Version, o *PutOptions,
) (Info, error) {
	// Fail early, before the body is read. The authoritative check runs in the commit below.
	view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{})
	if err != nil {
		return Info{}, err
	}
	class, algos := v.Class, slices.Clone(o.Checksums)
	if err := checkAppend(op, loc, view.State, v, o); err != nil {
		return Info{}, err
	}
	if at := currentOf(view.State); at != nil {
		class = at.Class
		for _, a := range algorithmsOf(at.Checksums) {
			if a.Permits(checksum.FullObject) && !slices.Contains(algos, a) {
				// Also compute a checksum of the new data with this algorithm, because the object's
				// checksum is obtained by combining the checksums of its pieces.
				algos = append(algos, a)
			}
		}
	}
	f, err := newTransformChain(op, o.Transforms, false)
	if err != nil {
		return Info{}, err
	}
	h := s.hashing.newHasher(body, o.Size, algos, o.NoMD5)
	h.enableETagHash(o)
	defer h.close()
	w, err := s.write(ctx, op, loc, loc.objectAddress(), class, h, f, false)
	if err != nil {
		return Info{}, err
	}
	part := w.sums
	part.Checksums = part.Checksums[:len(o.Checksums)]
	if o.Verify != nil {
		if err := o.Verify(part); err != nil {
			w.abort()
			return Info{}, err
		}
	}
	etag := etagOf(w.sums)
	if o.DrawnETag {
		etag = randomETag()
	}
	salt, now := newSalt(), s.now()
	done, err := w.commit(ctx, op, loc, s.withEvent(ctx, loc, createdBy(op), scopeNew, func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if err := checkAppend(op, loc, base, v, o); err != nil {
			return nil, err
		}
		at := currentOf(base)
		if err := s.checkSameProfile(op, loc, class, cmp.Or(at, v).Class); err != nil {
			return nil, err
		}
		if at == nil {
			next := *v
			next.Size, next.Data, next.Checksums, next.ETag = w.sums.Size, w.data, part.Checksums, etag
			s.markMD5(&next, &w.sums)
			return pushVersion(base, r, &next, loc.bucket.Versioning, salt, now, round)
		}
		if err := checkVersioningCurrent(base, loc.bucket.Versioning); err != nil {
			return nil, err
		}
		if round.slowClock != nil {
			return nil, round.slowClock
		}
		if len(at.Tail) == 0 {
			// If a multipart upload created the object, a retry of its completion must still return
			// the version as it was before the append.
			if err := round.requireCompleted(at); err != nil {
				return nil, err
			}
		}
		next := *at
		if !loc.bucket.Config.Ownership().ACLs() {
			// ACLs are disabled, so the bucket owner owns the new bytes. Reset the owner and the
			// ACL, so that an earlier owner or grantee cannot read those bytes if ACLs are enabled
			// again.
			next.Owner, next.ACL = v.Owner, nil
		}
		next.Tail = append(slices.Clip(at.Tail), metadata.Appended{Size: w.sums.Size, Data: *w.data})
		next.Checksums = appendedSums(at, &w.sums)
		next.Size += w.sums.Size
		next.ETag = fmt.Sprintf("%x-%d", md5.Sum([]byte(at.ETag+" "+etag)), partCount(&next))
		next.ETagIsMD5 = false
		next.FirstModTime = firstModTime(at)
		next.ModTime = appendedModTime(at, now, round.peers)
		return replaceInPlace(base, &next), nil
	}))
	if err != nil {
		return Info{}, err
	}
	i := infoOf(loc.bucket, string(loc.key), done.change.Current, true)
	i.Part = &PartInfo{Number: max(i.PartCount, 1), Offset: *o.Append, Size: part.Size, ETag: etag, Checksums: part.Checksums}
	return i, nil
}

// firstModTime returns a time that stays the same when v is appended to.
func firstModTime(v *metadata.Version) int64 { return cmp.Or(v.FirstModTime, v.ModTime) }

// asUploaded returns v as its multipart upload created it, without later appends and annotations.
func asUploaded(v *metadata.Version) *metadata.Version {
	own := *v
	own.Tail, own.FirstModTime = nil, 0
	own.Annotate(nil)
	return &own
}

func currentOf(st *metadata.State) *metadata.Version {
	if st == nil {
		return nil
	}
	return st.Current
}

// Continuer is an optional interface that a Transform may implement to support appends. Its
// Continues method reports whether the transform can append to an object with the given
// Info.Encryption. That value may be equivalent to the transform's own encryption even if it is
// encoded differently.
type Continuer interface {
	Continues(encryption []byte) bool
}

// checkAppend checks whether the request may append to the object in base. v holds the request's
// other attributes. They must match the object's, because an append cannot change them.
func checkAppend(op string, loc *keyLocation, base *metadata.State, v *metadata.Version, o *PutOptions) error {
	if loc.bucket.Versioning != Unversioned { // The bucket is reloaded if a commit is retried.
		return fail(op, &Failure{Reason: ErrAppendVersions, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	if err := checkWrite(op, loc, &o.If, base); err != nil {
		return err
	}
	at := currentOf(base)
	size := int64(0)
	if at != nil {
		size = at.Size
	}
	reject := func(r *Reason) error {
		return fail(op, &Failure{Reason: r, Bucket: loc.bucket.Name, Key: string(loc.key), Size: size})
	}
	differs := func(has, requested []metadata.Field) bool {
		return slices.ContainsFunc(requested, func(f metadata.Field) bool { return f.Name != "content-type" && !slices.Contains(has, f) })
	}
	switch {
	case *o.Append != size:
		return reject(ErrWriteOffset)
	case at == nil:
		return nil
	case at.Owner != v.Owner && loc.bucket.Config.Ownership().ACLs():
		// The requester's account does not own the object. An owner can read the whole object, so
		// neither account may end up owning an object that contains the other's data.
		return reject(ErrAppendOwner)
	case len(at.Tail) >= maxAppends || partCount(at) >= MaxParts:
		return reject(ErrTooManyParts)
	case size+o.Size > MaxObjectSize:
		return reject(ErrEntityTooLarge)
	case !slices.Equal(at.Encryption, v.Encryption) && !slices.ContainsFunc(o.Transforms, func(t Transform) bool {
		c, ok := t.(Continuer)
		return ok && c.Continues(at.Encryption)
	}):
		return reject(ErrEncryptionType)
	case differs(at.Headers, v.Headers), differs(at.Meta, v.Meta), differs(at.Tags, v.Tags), o.Class != "" && v.Class != at.Class, len(v.ACL) > 0 && !slices.Equal(v.ACL, at.ACL):
		return reject(ErrAppendChanges)
	}
	return nil
}

// appendedSums returns the checksums that the version will have after part is appended to it. It
// omits algorithms whose values cannot be combined.
func appendedSums(at *metadata.Version, part *Sums) (sums []metadata.Checksum) {
	for _, c := range at.Checksums {
		i := slices.IndexFunc(part.Checksums, func(p metadata.Checksum) bool { return p.Algorithm == c.Algorithm })
		if a := checksum.Algorithm(c.Algorithm); i >= 0 && !c.Composite && a.Permits(checksum.FullObject) {
			if value, err := a.Combine([]checksum.Part{{Sum: c.Value, Length: at.Size}, {Sum: part.Checksums[i].Value, Length: part.Size}}); err == nil {
				sums = append(sums, metadata.Checksum{Algorithm: c.Algorithm, Value: value})
			}
		}
	}
	return sums
}

// partCount returns the number of parts of v, or 0 if v is not multipart and has no appends.
func partCount(v *metadata.Version) int {
	if len(v.Tail) == 0 {
		return int(v.PartCount)
	}
	return max(int(v.PartCount), 1) + len(v.Tail)
}

// planAppended plans the pieces to read for an object that has appended data.
func (o *Object) planAppended(op string, v *metadata.Version) error {
	start := v.Size - v.TailSize()
	off, end := o.Offset, o.Offset+o.Length
	if off < start {
		if err := o.planOriginal(op, v, off, min(end, start)-off, start); err != nil {
			return err
		}
	}
	for i := range v.Tail {
		a := &v.Tail[i]
		if from, to := max(off, start), min(end, start+a.Size); from < to {
			p, err := o.pieceOf(op, &a.Data, o.loc.objectAddress(), from-start, to-from, a.Size)
			if err != nil {
				return err
			}
			o.pieces = append(o.pieces, p)
		}
		start += a.Size
	}
	return nil
}

// inlinePrefetch prefetches inline pieces. An object with appends may have very many of them, so
// they are fetched in batches.
type inlinePrefetch struct {
	from int // index of the first prefetched piece
	got  []inlineResult
}

type inlineResult struct {
	body []byte
	err  error
}

// inlineConcurrency is the number of inline pieces that are fetched concurrently.
const inlineConcurrency = 16

// at returns the stored bytes of piece i. Pieces must be requested in order.
func (a *inlinePrefetch) at(o *Object, i int) ([]byte, error) {
	if i < a.from || i >= a.from+len(a.got) {
		n := 1
		for n < inlineConcurrency && i+n < len(o.pieces) && o.pieces[i+n].data.Inline() {
			n++
		}
		a.from, a.got = i, make([]inlineResult, n)
		missing := o.missingTally()
		parallel.For(n, n, func(j int) {
			p := &o.pieces[i+j]
			a.got[j].body, a.got[j].err = o.s.readInline(o.ctx, o.loc.group, p.addr, p.data, nil, missing)
		})
	}
	return a.got[i-a.from].body, a.got[i-a.from].err
}

// selectAppendedPart reports whether part n of the object is appended data. If so, it restricts the
// response to that part.
func (o *Object) selectAppendedPart(v *metadata.Version, n int) bool {
	first := max(int(v.PartCount), 1) + 1
	if len(v.Tail) == 0 || n < first || n >= first+len(v.Tail) {
		return false
	}
	o.Offset = v.Size - v.TailSize()
	for i := range n - first {
		o.Offset += v.Tail[i].Size
	}
	o.Length = v.Tail[n-first].Size
	o.Info.Part = &PartInfo{Number: n, Offset: o.Offset, Size: o.Length}
	return true
}
