package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" // S3 uses MD5 for ETags, not for security.
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
)

// CompleteUpload creates an object from the parts of a multipart upload. It is idempotent: a retry
// with the same list returns the same result, even if another process finished the completion.
func (s *Store) CompleteUpload(ctx context.Context, bucket Bucket, key, uploadID string, list []CompletedPart, o CompleteOptions) (Info, error) {
	const op = "CompleteUpload"
	loc, id, err := s.locateUploadID(ctx, op, bucket, key, uploadID, true)
	if err != nil {
		return Info{}, err
	}
	u := s.multipart(op, loc, id)
	etag, listErr := listETag(op, loc, uploadID, list)

	// The parts are read together with the upload. They are used only by a commit that finds the upload
	// still open, and until then no part loses its data.
	anySize := o.Origin != nil
	pick := func(ctx context.Context, loc *keyLocation) ([]manifestPart, error) {
		if listErr != nil {
			return nil, listErr
		}
		return s.multipart(op, loc, id).pickParts(ctx, list, anySize)
	}
	picked := overlap(ctx, loc, pick)
	defer picked.stop()
	st, err := u.readForClient(ctx)
	switch {
	case err != nil:
		return Info{}, err
	case st == nil:
		return Info{}, u.notFound()
	case listErr != nil:
		return Info{}, listErr
	}
	if o.Origin != nil {
		if err := o.Origin.check(ctx, s, op, loc); err != nil {
			return Info{}, err
		}
		etag = cmp.Or(o.Origin.ETag, etag)
	}
	var early *earlyID
	begin := func() {
		if o.Begun != nil && early == nil {
			early = &earlyID{state: loc.bucket.Versioning, salt: newSalt(), now: s.now, lead: earlyLead(loc.bucket)}
			if loc.bucket.Versioning == Enabled {
				// Read the record's next sequence number as a lower bound. Otherwise the new
				// version's sequence number would come from the clock alone and could be lower than
				// that of the previous version.
				if next, err := s.precheckWrite(ctx, op, loc, &Conditions{}); err == nil {
					early.floor = next
				}
			}
			o.Begun(&PendingWrite{early: early})
		}
	}
	if st.Current.Status == metadata.UploadOpen && o.Check != nil {
		if err := o.Check(uploadOf(loc, id, st.Current)); err != nil {
			return Info{}, err
		}
	}
	if st.Current.Status == metadata.UploadOpen {
		// The parts already count toward the quota, so no bytes are added. Check it anyway, because
		// several gateways together may have admitted too much.
		end, err := s.admitQuota(ctx, op, loc, 0)
		if err != nil {
			return Info{}, err
		}
		end(true)
		open := st
		st, err = u.beginCompletion(ctx, open, list, picked.result, etag, &o, begin)
		pickAgain := func() ([]manifestPart, error) { return pick(ctx, loc) }
		for try := 0; try < maxAttempts && errors.Is(err, errPartsReplaced) && !mayHaveCommitted(err); try++ {
			st, err = u.beginCompletion(ctx, open, list, pickAgain, etag, &o, begin)
		}
		if rejected := new(Failure); errors.As(err, &rejected) && !mayHaveCommitted(err) {
			// The rejection is true only if the upload is still open. Otherwise another request has
			// completed or aborted it, and the checks may have seen the upload's own object, or
			// missed parts that were already removed.
			var readErr error
			switch st, readErr = u.readForClient(ctx); {
			case readErr != nil:
				err = readErr
			case st == nil:
				err = noUpload(op, loc, uploadID)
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
		return Info{}, noUpload(op, loc, uploadID)
	case st.Current.Status == metadata.UploadCompleted:
		return infoOf(loc.bucket, key, st.Current.Completed, true), nil
	case st.Current.Status == metadata.UploadAborting:
		return u.completionResult(ctx)
	case st.Current.Status != metadata.UploadCompleting,
		o.Origin == nil && st.Current.Completed.ModTime != 0: // Only the import can finish its completion.
		return Info{}, noUpload(op, loc, uploadID)
	}
	begin()
	return u.finishCompletion(ctx, st, &o, early)
}

// listETag validates the part list without reading the parts, and returns the object's ETag.
func listETag(op string, loc *keyLocation, uploadID string, list []CompletedPart) (string, error) {
	reject := func(r *Reason, c CompletedPart) error {
		return fail(op, &Failure{Reason: r, Bucket: loc.bucket.Name, Key: string(loc.key), UploadID: uploadID, PartNumber: c.Number, ETag: c.ETag})
	}
	if len(list) == 0 || len(list) > MaxParts {
		return "", reject(ErrInvalidPart, CompletedPart{})
	}
	h := md5.New()
	var buf [md5.Size]byte
	for i, c := range list {
		if c.Number < 1 || c.Number > MaxParts {
			return "", reject(ErrInvalidPart, c)
		}
		if i > 0 && c.Number <= list[i-1].Number {
			return "", reject(ErrInvalidPartOrder, c)
		}
		sum, err := hex.AppendDecode(buf[:0], []byte(strings.Trim(c.ETag, `"`)))
		if err != nil || len(sum) != md5.Size {
			return "", reject(ErrInvalidPart, c)
		}
		h.Write(sum)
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
	pick func() ([]manifestPart, error),
	etag string,
	o *CompleteOptions,
	begin func(),
) (*metadata.State, error) {
	if !o.If.zero() || st.Current.Conditions != nil {
		// Check the conditions early, so that a failure leaves the upload open. finishCompletion
		// checks them again, to detect a condition that fails only because of a concurrent write.
		view, err := u.s.read(ctx, u.op, u.loc, u.loc.objectAddress(), metadata.ReadOptions{})
		if err == nil {
			err = checkCompletion(u.op, u.loc, &o.If, st.Current, view.State)
		}
		if err != nil {
			return nil, err
		}
	}
	up := st.Current
	if o.ChecksumType != checksum.Unset && o.ChecksumType != checksum.Type(up.ChecksumType) {
		return nil, fail(u.op, &Failure{Reason: ErrChecksumMode, Bucket: u.loc.bucket.Name, Key: string(u.loc.key), ChecksumType: checksum.Type(up.ChecksumType)})
	}
	if err := checkListSums(u.op, u.loc, up, list); err != nil {
		return nil, err
	}
	parts, err := pick()
	if err != nil {
		return nil, err
	}
	v := &metadata.Version{Kind: metadata.VersionObject, Class: up.Class, Headers: up.Headers, Meta: up.Meta, Tags: up.Tags, Owner: up.Owner, ACL: up.ACL, Encryption: up.Encryption,
		RetainUntil: up.RetainUntil, RetainMode: up.RetainMode, LegalHold: up.LegalHold, HoldOff: up.HoldOff, ETag: etag, PartCount: uint32(len(parts)), Upload: u.id,
		ChecksumAlgo: up.ChecksumAlgo, ChecksumType: up.ChecksumType}
	for i := range parts {
		v.Size += parts[i].info.Size
	}
	reject := func(r *Reason) error {
		return fail(u.op, &Failure{Reason: r, Bucket: u.loc.bucket.Name, Key: string(u.loc.key), Size: v.Size,
			Algorithm: checksum.Algorithm(up.ChecksumAlgo)})
	}
	switch {
	case v.Size > MaxObjectSize:
		return nil, reject(ErrEntityTooLarge)
	case o.Size != nil && *o.Size != v.Size:
		return nil, reject(ErrObjectSize)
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
			return nil, reject(ErrChecksumType)
		case v.Checksums[0].Algorithm != c.Algorithm,
			up.ChecksumType == uint8(checksum.FullObject) && o.ChecksumType == checksum.Unset:
			// AWS then treats the checksum as COMPOSITE
			return nil, reject(ErrBadDigest)
		case !bytes.Equal(v.Checksums[0].Value, c.Value) || c.Parts != 0 && c.Parts != v.Checksums[0].Parts:
			return nil, reject(ErrBadDigest)
		}
	}
	if o.Origin != nil {
		err = o.Origin.describe(ctx, u.s, u.op, u.loc, v)
	} else {
		err = u.s.retain(ctx, u.op, u.loc, v)
	}
	if err != nil {
		return nil, err
	}
	begin()
	w, err := u.writeManifest(ctx, parts)
	if err != nil {
		return nil, err
	}
	v.Manifest = w.data
	done, err := w.commit(ctx, u.op, u.loc, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		if at := currentOf(base); at == nil || at.Status != metadata.UploadOpen {
			return nil, u.notFound()
		}
		if err := u.checkPartsCurrent(ctx, up.Class, parts); err != nil {
			return nil, err
		}
		c := emptyChange(base)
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

// writeManifest writes the list of parts. The list is small, the parts are useless without it, and its
// commit can free space. It may therefore use the reserve of every drive.
func (u multipartUpload) writeManifest(ctx context.Context, parts []manifestPart) (*stagedData, error) {
	body := encodeManifest(parts)
	h := u.s.hashing.newHasher(bytes.NewReader(body), int64(len(body)), nil, true)
	defer h.close()
	shares := make(replacedShares)
	for _, num := range u.loc.group.Drives {
		shares[num] = int64(len(body))
	}
	return u.s.writeInChunks(ctx, u.op, u.loc, u.address(), "", h, nil, false, u.s.c.ChunkSize, shares)
}

// checkListSums checks the algorithms of the part checksums in the list. Only the upload's
// algorithm is allowed. A COMPOSITE upload requires a checksum for every part, because the object's
// checksum is computed from them.
func checkListSums(op string, loc *keyLocation, up *metadata.Version, list []CompletedPart) error {
	want := up.ChecksumAlgo
	for _, c := range list {
		if want == uint8(checksum.None) {
			// The default checksum is computed for every part, and clients may echo it.
			if slices.ContainsFunc(c.Checksums, func(sum metadata.Checksum) bool { return sum.Algorithm != uint8(checksum.Default) }) {
				return fail(op, &Failure{Reason: ErrInvalidPart, Bucket: loc.bucket.Name, Key: string(loc.key), PartNumber: c.Number, ETag: c.ETag})
			}
			continue
		}
		f := &Failure{Bucket: loc.bucket.Name, Key: string(loc.key), PartNumber: c.Number, Algorithm: checksum.Algorithm(up.ChecksumAlgo)}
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
	parallel.For(len(failed), len(failed), func(i int) {
		own := *u.loc // Use a copy of the location, because a scan may update it to a newer bucket epoch.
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
	bad.Bucket, bad.Key, bad.PartNumber, bad.ETag = u.loc.bucket.Name, string(u.loc.key), list[found].Number, list[found].ETag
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
	requested := algo != checksum.None
	if !requested {
		algo, kind = checksum.Default, checksum.FullObject
	}
	sums := make([][]byte, len(parts))
	for i := range parts {
		at := slices.IndexFunc(parts[i].info.Checksums, func(c metadata.Checksum) bool { return c.Algorithm == uint8(algo) })
		if at < 0 {
			if !requested {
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
