package object

import (
	"cmp"
	"context"
	"encoding/hex"
	"io"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// PutPart stores one part of an open upload, replacing any part with the same number.
func (s *Store) PutPart(ctx context.Context, bucket Bucket, key, uploadID string, number int, body io.Reader, o PartOptions) (PartInfo, error) {
	return s.putPart(ctx, "PutPart", bucket, key, uploadID, number, body, o)
}

func (s *Store) putPart(ctx context.Context, op string, bucket Bucket, key, uploadID string, number int, body io.Reader, o PartOptions) (PartInfo, error) {
	if number < 1 || number > MaxParts {
		return PartInfo{}, fail(op, &Failure{Reason: ErrPartNumber, Bucket: bucket.Name, Key: key, UploadID: uploadID, PartNumber: number})
	}
	if o.Size < 0 {
		return PartInfo{}, errs.E("object."+op, errs.Invalid, "the body size is unknown")
	}
	if o.Size > MaxPutSize {
		return PartInfo{}, fail(op, &Failure{Reason: ErrEntityTooLarge, Bucket: bucket.Name, Key: key, Size: o.Size})
	}
	loc, id, err := s.locateUploadID(ctx, op, bucket, key, uploadID, true)
	if err != nil {
		return PartInfo{}, err
	}
	upload := o.Upload
	if upload == nil {
		upload, err = s.multipart(op, loc, id).readOpen(ctx)
		if err != nil {
			return PartInfo{}, err
		}
	}
	if !o.If.zero() {
		if _, err := s.precheckWrite(ctx, op, loc, &o.If); err != nil {
			return PartInfo{}, err
		}
	}
	algos := slices.Clone(o.Checksums)
	if a := upload.ChecksumAlgorithm; a != checksum.None && !slices.Contains(algos, a) {
		algos = append(algos, a) // needed for the completion
	}
	for _, a := range algos {
		if !a.Valid() {
			return PartInfo{}, errs.E("object."+op, errs.Invalid, "unknown checksum algorithm")
		}
	}
	f, err := newTransformChain(op, o.Transforms, false)
	if err != nil {
		return PartInfo{}, err
	}
	end, err := s.multipart(op, loc, id).admitPart(ctx, o.Size)
	if err != nil {
		return PartInfo{}, err
	}
	stored := false
	defer func() { end(stored) }()
	h := s.hashing.newHasherWith(o.sourceSums, body, o.Size, algos, o.NoMD5 && o.DrawnETag)
	defer h.close()
	w, err := s.write(ctx, op, loc, loc.partAddress(id, number), upload.Class, h, f, false)
	if err != nil {
		return PartInfo{}, err
	}
	if o.Verify != nil {
		sums := w.sums
		sums.Checksums = sums.Checksums[:len(o.Checksums)]
		if err := o.Verify(sums); err != nil {
			w.abort()
			return PartInfo{}, err
		}
	}
	v := &metadata.Version{Kind: metadata.VersionPart, Size: w.sums.Size, ETag: hex.EncodeToString(w.sums.MD5), Checksums: w.sums.Checksums,
		Data: w.data, ModTime: s.now().UnixNano()}
	if o.DrawnETag {
		v.ETag = randomETag()
	}
	_, err = w.commit(ctx, op, loc, func(base *metadata.State, _ versionRows, round *roundState) (*metadata.Change, error) {
		if round.slowClock != nil {
			return nil, round.slowClock
		}
		next := *v
		c := emptyChange(base)
		next.Seq = c.NextSeq
		c.NextSeq++
		if c.Current != nil {
			if len(base.Dead) >= maxDeadOfUpload {
				return nil, fail(op, &Failure{Reason: ErrPartReplaced, Bucket: loc.bucket.Name, Key: string(loc.key), PartNumber: number})
			}
			// The replaced data stays on the drives while the upload is open, because a completion
			// may reference it.
			c.Dead = c.Current.Dead()
		}
		c.Current = &next
		return c, nil
	})
	if err != nil {
		return PartInfo{}, err
	}
	stored = true
	u := s.multipart(op, loc, id)
	// If the upload finished concurrently without referencing this part, the part must be removed.
	after, err := u.read(ctx)
	if err != nil {
		return PartInfo{}, errs.As("object."+op, errs.Unknown, err)
	}
	if after == nil || after.Current.Status != metadata.UploadOpen {
		if after == nil || after.Current.Status == metadata.UploadAborted {
			u.dropPart(ctx, number)
			return PartInfo{}, noUpload(op, loc, uploadID)
		}
		if used, err := u.completionUses(ctx, after, number, v.Data.ID); err != nil || !used {
			s.cleanup(func(ctx context.Context) { s.cleanUpCompleted(ctx, loc, id, after.Current.Completed.Manifest) })
			return PartInfo{}, cmp.Or(err, noUpload(op, loc, uploadID))
		}
	}
	return partOf(number, v), nil
}

// completionUses reports whether the upload's completion has started and its manifest lists the
// given data for this part number.
func (u multipartUpload) completionUses(ctx context.Context, st *metadata.State, number int, data [16]byte) (bool, error) {
	c := st.Current.Completed
	if c == nil || c.Manifest == nil {
		return false, nil
	}
	parts, err := u.s.manifestOf(ctx, u.op, u.loc, u.id, c.Manifest, nil)
	if err != nil {
		return false, err
	}
	for i := range parts {
		if parts[i].info.Number == number {
			return parts[i].data.ID == data, nil
		}
	}
	return false, nil
}

// dropPart replaces a part's register with a tombstone, which releases its data. If that fails, the
// cleanup of finished uploads removes the part later.
func (u multipartUpload) dropPart(ctx context.Context, number int) {
	if err := u.dropParts(ctx, []int{number}); err != nil {
		u.s.log.Debug("failed to delete a part of a finished upload; will retry", "bucket", u.loc.bucket.Name, "part", number, "error", err)
	}
}

func partOf(number int, v *metadata.Version) PartInfo {
	return PartInfo{Number: number, Size: v.Size, ETag: v.ETag, ModTime: time.Unix(0, v.ModTime).UTC(), Checksums: v.Checksums}
}

// ListParts lists the parts of an open upload whose numbers are greater than after.
func (s *Store) ListParts(ctx context.Context, bucket Bucket, key, uploadID string, after, limit int) (ListPartsResult, error) {
	const op = "ListParts"
	loc, id, st, err := s.locateUpload(ctx, op, bucket, key, uploadID, false)
	if err != nil {
		return ListPartsResult{}, err
	}
	if st.Current.Status != metadata.UploadOpen {
		return ListPartsResult{}, noUpload(op, loc, uploadID)
	}
	res := ListPartsResult{Upload: uploadOf(loc, id, st.Current), Next: after}
	if limit <= 0 {
		return res, nil
	}
	u := s.multipart(op, loc, id)
	err = u.eachPart(ctx, after+1, func(number int, st *metadata.State) bool {
		if len(res.Parts) == limit {
			res.Truncated = true
			return false
		}
		res.Parts = append(res.Parts, partOf(number, st.Current))
		res.Next = number
		return true
	})
	if err == nil {
		// Parts are removed once the upload has ended, so the list is complete only if it is still open.
		st, err = u.read(ctx)
	}
	switch {
	case err != nil:
		return ListPartsResult{}, err
	case st == nil || st.Current.Status != metadata.UploadOpen:
		return ListPartsResult{}, noUpload(op, loc, uploadID)
	}
	return res, nil
}

// eachPart calls f for the part registers of an upload in ascending order, until f returns false.
// The state and its version are valid only during the call.
func (u multipartUpload) eachPart(ctx context.Context, from int, f func(number int, st *metadata.State) bool) error {
	for more := true; more && from <= MaxParts; {
		first := from
		o := metadata.ScanOptions{Kind: metadata.KindPart, Prefix: u.loc.key, Upload: u.id, From: uint32(from), Limit: partsPage}
		page, err := u.s.scanEach(ctx, u.op, &u.loc.bucket, o, func(it *metadata.ScanItem) {
			from = int(it.Address.Part) + 1
			more = more && f(int(it.Address.Part), it.State)
		})
		if err != nil {
			return err
		}
		more = more && page.Truncated && from > first
	}
	return nil
}

// partsPage is the number of parts per scan. An upload of 10,000 parts takes only a few scans.
const partsPage = 2500
