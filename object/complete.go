package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // S3 defines ETags by it; nothing relies on it for protection.
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// CompleteUpload creates an object from the parts of a multipart upload. It is idempotent: a retry
// with the same list returns the same result, even if another process finished the completion.
func (s *Store) CompleteUpload(ctx context.Context, bucket Bucket, key, uploadID string, list []CompletedPart, o CompleteOptions) (Info, error) {
	const op = "CompleteUpload"
	p, id, st, err := s.uploadPlace(ctx, op, bucket, key, uploadID, true)
	if err != nil {
		return Info{}, err
	}
	u := s.multipart(op, p, id)
	etag, err := listETag(op, p, uploadID, list)
	if err != nil {
		return Info{}, err
	}
	if o.Origin != nil {
		if err := o.Origin.check(ctx, s, op, p); err != nil {
			return Info{}, err
		}
		etag = cmp.Or(o.Origin.ETag, etag)
	}
	var ahead *early
	begin := func() {
		if o.Begun != nil && ahead == nil {
			ahead = &early{state: p.bucket.Versioning, salt: newSalt(), now: s.now, lead: earlyLead(p.bucket)}
			if p.bucket.Versioning == Enabled {
				// Read the record's next sequence number as a lower bound. Otherwise the new
				// version's sequence number would come from the clock alone and could be lower than
				// that of the previous version.
				if next, err := s.precheckWrite(ctx, op, p, &Conditions{}); err == nil {
					ahead.floor = next
				}
			}
			o.Begun(&Underway{early: ahead})
		}
	}
	if st.Current.Status == metadata.UploadOpen && o.Check != nil {
		if err := o.Check(uploadOf(p, id, st.Current)); err != nil {
			return Info{}, err
		}
	}
	if st.Current.Status == metadata.UploadOpen {
		// The parts already count toward the quota, so no bytes are added. Check it anyway, because
		// several gateways together may have admitted too much.
		end, err := s.admit(ctx, op, p, 0)
		if err != nil {
			return Info{}, err
		}
		end(true)
		st, err = u.beginCompletion(ctx, st, list, etag, &o, begin)
		if rejected := new(Failure); errors.As(err, &rejected) {
			// The rejection is true only if the upload is still open. Otherwise another request has
			// completed or aborted it, and the checks may have seen the upload's own object, or
			// missed parts that were already removed.
			var readErr error
			switch st, readErr = u.read(ctx); {
			case readErr != nil:
				err = readErr
			case st == nil:
				err = noUpload(op, p, uploadID)
			case st.Current.Status != metadata.UploadOpen:
				err = nil
			}
		}
		if err != nil {
			return Info{}, err
		}
	}
	switch {
	case st.Current.Completed == nil || st.Current.Completed.ETag != etag:
		// The upload was aborted, or completed with a different list.
		return Info{}, noUpload(op, p, uploadID)
	case st.Current.Status == metadata.UploadCompleted:
		return infoOf(p.bucket, key, st.Current.Completed, true), nil
	case st.Current.Status == metadata.UploadAborting:
		return u.completionResult(ctx)
	case st.Current.Status != metadata.UploadCompleting,
		o.Origin == nil && st.Current.Completed.ModTime != 0: // Only the import can finish its completion.
		return Info{}, noUpload(op, p, uploadID)
	}
	begin()
	return u.finishCompletion(ctx, st, &o, ahead)
}

// checkCompletion evaluates the conditions of a completion. As on AWS, a conditional completion
// also fails if the key was written or deleted after the upload started. The argument since
// identifies the key's content at that time; it is nil for uploads started by older releases.
func checkCompletion(op string, p *place, c *Conditions, since *metadata.Held, base *metadata.State) error {
	if err := checkWrite(op, p, c, base); err != nil {
		return err
	}
	if c.zero() || since == nil || !since.Changed(metadata.HeldBy(base)) {
		return nil
	}
	return fail(op, &Failure{Reason: ErrWrittenMeanwhile, Bucket: p.bucket.Name, Key: string(p.key)})
}

// listETag validates the part list without reading the parts, and returns the object's ETag.
func listETag(op string, p *place, uploadID string, list []CompletedPart) (string, error) {
	refuse := func(r *Reason, c CompletedPart) error {
		return fail(op, &Failure{Reason: r, Bucket: p.bucket.Name, Key: string(p.key), UploadID: uploadID, PartNumber: c.Number, ETag: c.ETag})
	}
	if len(list) == 0 || len(list) > MaxParts {
		return "", refuse(ErrInvalidPart, CompletedPart{})
	}
	h := md5.New() //nolint:gosec // see the import
	var room [md5.Size]byte
	for i, c := range list {
		if c.Number < 1 || c.Number > MaxParts {
			return "", refuse(ErrInvalidPart, c)
		}
		if i > 0 && c.Number <= list[i-1].Number {
			return "", refuse(ErrInvalidPartOrder, c)
		}
		sum, err := hex.AppendDecode(room[:0], []byte(strings.Trim(c.ETag, `"`)))
		if err != nil || len(sum) != md5.Size {
			return "", refuse(ErrInvalidPart, c)
		}
		h.Write(sum) //nolint:errcheck // a hash never fails
	}
	return fmt.Sprintf("%x-%d", h.Sum(nil), len(list)), nil
}

// beginCompletion validates the parts, stores the manifest and moves the upload from open to
// completing. It returns the upload's resulting state. It calls begin after the validation and
// before the first write.
func (u multipartUpload) beginCompletion(
	ctx context.Context,
	st *metadata.State,
	list []CompletedPart,
	etag string,
	o *CompleteOptions,
	begin func(),
) (*metadata.State, error) {
	if !o.If.zero() {
		// Check the conditions early, so that a failure leaves the upload open. finishCompletion
		// checks them again, to detect a condition that fails only because of a concurrent write.
		view, err := u.s.read(ctx, u.op, u.p, u.p.object(), metadata.ReadOptions{})
		if err == nil {
			err = checkCompletion(u.op, u.p, &o.If, st.Current.Since, view.State)
		}
		if err != nil {
			return nil, err
		}
	}
	up := st.Current
	if o.ChecksumType != checksum.Unset && o.ChecksumType != checksum.Type(up.ChecksumType) {
		return nil, fail(u.op, &Failure{Reason: ErrChecksumMode, Bucket: u.p.bucket.Name, Key: string(u.p.key), ChecksumType: checksum.Type(up.ChecksumType)})
	}
	if err := checkListSums(u.op, u.p, up, list); err != nil {
		return nil, err
	}
	parts, err := u.pickParts(ctx, list, o.Origin != nil)
	if err != nil {
		return nil, err
	}
	v := &metadata.Version{Kind: metadata.VersionObject, Class: up.Class, Headers: up.Headers, Meta: up.Meta, Tags: up.Tags, Owner: up.Owner, ACL: up.ACL, Encryption: up.Encryption,
		RetainUntil: up.RetainUntil, RetainMode: up.RetainMode, LegalHold: up.LegalHold, HoldOff: up.HoldOff, ETag: etag, PartCount: uint32(len(parts)), Upload: u.id,
		ChecksumAlgo: up.ChecksumAlgo, ChecksumType: up.ChecksumType}
	for i := range parts {
		v.Size += parts[i].info.Size
	}
	refuse := func(r *Reason) error {
		return fail(u.op, &Failure{Reason: r, Bucket: u.p.bucket.Name, Key: string(u.p.key), Size: v.Size,
			Algorithm: checksum.Algorithm(up.ChecksumAlgo)})
	}
	switch {
	case v.Size > MaxObjectSize:
		return nil, refuse(ErrEntityTooLarge)
	case o.Size != nil && *o.Size != v.Size:
		return nil, refuse(ErrObjectSize)
	}
	if v.Checksums, err = wholeChecksum(up, parts); err != nil {
		return nil, errs.Wrap("object."+u.op, err)
	}
	if c := o.Checksum; c != nil {
		switch {
		case up.ChecksumAlgo == uint8(checksum.None) && (len(v.Checksums) == 0 || v.Checksums[0].Algorithm != c.Algorithm):
			// The upload specified no algorithm and there is no value to compare. AWS ignores the
			// checksum in this case.
		case len(v.Checksums) == 0:
			return nil, refuse(ErrChecksumType)
		case v.Checksums[0].Algorithm != c.Algorithm,
			up.ChecksumType == uint8(checksum.FullObject) && o.ChecksumType == checksum.Unset:
			// AWS then treats the checksum as COMPOSITE
			return nil, refuse(ErrBadDigest)
		case !bytes.Equal(v.Checksums[0].Value, c.Value) || c.Parts != 0 && c.Parts != v.Checksums[0].Parts:
			return nil, refuse(ErrBadDigest)
		}
	}
	if o.Origin != nil {
		err = o.Origin.describe(ctx, u.s, u.op, u.p, v)
	} else {
		err = u.s.retain(ctx, u.op, u.p, v)
	}
	if err != nil {
		return nil, err
	}
	begin()
	body := encodeManifest(parts)
	h := u.s.hashing.new(bytes.NewReader(body), int64(len(body)), nil, true)
	defer h.close()
	w, err := u.s.write(ctx, u.op, u.p, u.address(), "", h, nil, false)
	if err != nil {
		return nil, err
	}
	v.Manifest = w.data
	done, err := w.commit(ctx, u.op, u.p, func(base *metadata.State, _ rows, _ *removal) (*metadata.Change, error) {
		if at := currentOf(base); at == nil || at.Status != metadata.UploadOpen {
			return nil, u.notFound()
		}
		c := keep(base)
		next := *base.Current
		next.Status, next.Completed = metadata.UploadCompleting, new(*v)
		c.Current = &next
		return c, nil
	})
	if err != nil {
		return nil, err
	}
	if done.view.State.Current == nil {
		// Another proposer committed this change on this request's behalf, and the upload has since
		// been aborted and cleared.
		return nil, u.notFound()
	}
	return done.view.State, nil
}

// checkListSums checks the algorithms of the part checksums in the list. Only the upload's
// algorithm is allowed. A COMPOSITE upload requires a checksum for every part, because the object's
// checksum is computed from them.
func checkListSums(op string, p *place, up *metadata.Version, list []CompletedPart) error {
	want := up.ChecksumAlgo
	for _, c := range list {
		if want == uint8(checksum.None) {
			// The default checksum is computed for every part, and clients may echo it.
			if slices.ContainsFunc(c.Checksums, func(sum metadata.Checksum) bool { return sum.Algorithm != uint8(checksum.Default) }) {
				return fail(op, &Failure{Reason: ErrInvalidPart, Bucket: p.bucket.Name, Key: string(p.key), PartNumber: c.Number, ETag: c.ETag})
			}
			continue
		}
		f := &Failure{Bucket: p.bucket.Name, Key: string(p.key), PartNumber: c.Number, Algorithm: checksum.Algorithm(up.ChecksumAlgo)}
		for _, sum := range c.Checksums {
			if sum.Algorithm != want {
				f.Reason, f.Algorithm = ErrPartDigest, checksum.Algorithm(sum.Algorithm)
				return fail(op, f)
			}
		}
		if len(c.Checksums) == 0 && checksum.Type(up.ChecksumType) == checksum.Composite {
			f.Reason = ErrNoPartChecksum
			return fail(op, f)
		}
	}
	return nil
}

// pickParts reads the listed parts and validates them against the list. It reads the pages of a
// long list concurrently and returns the error of the first page that failed.
func (u multipartUpload) pickParts(ctx context.Context, list []CompletedPart, anySize bool) ([]manifestPart, error) {
	smallFrom := list[len(list)-1].Number
	if anySize {
		smallFrom = 0
	}
	parts := make([]manifestPart, len(list))
	failed := make([]error, (len(list)+partsPage-1)/partsPage)
	each(len(failed), len(failed), func(i int) {
		own := *u.p // Use a copy of p, because a scan may update it to a newer bucket epoch.
		from, to := i*partsPage, min((i+1)*partsPage, len(list))
		failed[i] = u.s.multipart(u.op, &own, u.id).pickPage(ctx, list[from:to], parts[from:to], smallFrom)
	})
	return parts, cmp.Or(failed...)
}

// pickPage fills parts for one page of the list. Parts with numbers from smallFrom on may be below
// the minimum size.
func (u multipartUpload) pickPage(ctx context.Context, list []CompletedPart, parts []manifestPart, smallFrom int) error {
	var bad *Failure
	found := 0
	err := u.eachPart(ctx, list[0].Number, func(n int, st *metadata.State) bool {
		c, v := &list[found], st.Current
		switch {
		case n < c.Number:
			return true // uploaded but not listed
		case n > c.Number || v.Data == nil || v.IsWrittenOff() || !strings.EqualFold(strings.Trim(c.ETag, `"`), v.ETag) || !containsChecksums(c.Checksums, v.Checksums):
			return false
		case v.Size < u.s.c.MinPartSize && n < smallFrom:
			bad = &Failure{Reason: ErrEntityTooSmall, Size: v.Size}
			return false
		}
		parts[found] = manifestPart{info: PartInfo{Number: n, Size: v.Size, ETag: v.ETag, Checksums: v.Checksums}, data: *v.Data}
		found++
		return found < len(list)
	})
	if err != nil || found == len(list) {
		return err
	}
	if bad == nil {
		bad = &Failure{Reason: ErrInvalidPart, UploadID: hex.EncodeToString(u.id[:])}
	}
	bad.Bucket, bad.Key, bad.PartNumber, bad.ETag = u.p.bucket.Name, string(u.p.key), list[found].Number, list[found].ETag
	return fail(u.op, bad)
}

// containsChecksums reports whether every sum in want is among have.
func containsChecksums(want, have []metadata.Checksum) bool {
	for _, w := range want {
		if !slices.ContainsFunc(have, func(h metadata.Checksum) bool { return h.Algorithm == w.Algorithm && bytes.Equal(h.Value, w.Value) }) {
			return false
		}
	}
	return true
}

// wholeChecksum computes the object's checksum from those of its parts, with the upload's algorithm
// and type. If the upload specified none, it returns a full-object CRC64NVME provided that every
// part has one.
func wholeChecksum(up *metadata.Version, parts []manifestPart) ([]metadata.Checksum, error) {
	algo, kind := checksum.Algorithm(up.ChecksumAlgo), checksum.Type(up.ChecksumType)
	asked := algo != checksum.None
	if !asked {
		algo, kind = checksum.Default, checksum.FullObject
	}
	sums := make([][]byte, len(parts))
	for i := range parts {
		at := slices.IndexFunc(parts[i].info.Checksums, func(c metadata.Checksum) bool { return c.Algorithm == uint8(algo) })
		if at < 0 {
			if !asked {
				return nil, nil
			}
			return nil, errs.E("object.checksum", errs.Internal, fmt.Sprintf("part %d has no %s", parts[i].info.Number, algo))
		}
		sums[i] = parts[i].info.Checksums[at].Value
	}
	if kind == checksum.Composite {
		c, err := checksum.NewComposer(algo)
		if err != nil {
			return nil, err
		}
		for _, sum := range sums {
			if err := c.Add(sum); err != nil {
				return nil, err
			}
		}
		value, n := c.Sum()
		return []metadata.Checksum{{Algorithm: uint8(algo), Composite: true, Value: value, Parts: uint32(n)}}, nil
	}
	list := make([]checksum.Part, len(parts))
	for i := range parts {
		list[i] = checksum.Part{Sum: sums[i], Length: parts[i].info.Size}
	}
	value, err := algo.Combine(list)
	if err != nil {
		return nil, err
	}
	return []metadata.Checksum{{Algorithm: uint8(algo), Value: value}}, nil
}
