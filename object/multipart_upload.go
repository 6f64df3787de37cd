package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// An upload has a register on the key's partition, with these states:
//
//	open ──CAS: manifest and version are fixed──▶ completing ──the object has the version──▶ completed
//	  └──▶ aborted ◀──the object's register has permanently rejected the completion──┘
//
// An interrupted completion is finished by a retried Complete, or by any operation that is about to
// remove the version.

// CreateUpload starts a multipart upload.
func (s *Store) CreateUpload(ctx context.Context, bucket Bucket, key string, o UploadOptions) (Upload, error) {
	const op = "CreateUpload"
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err == nil {
		err = cmp.Or(loc.useDefaultEncryption(op, bucket), s.checkNotBehind(ctx, op))
	}
	if err != nil {
		return Upload{}, err
	}
	class, ok := normalClass(o.Class)
	if !ok {
		return Upload{}, fail(op, &Failure{Reason: ErrStorageClass, Bucket: bucket.Name, Key: key})
	}
	switch {
	case o.ChecksumAlgorithm == checksum.None && o.ChecksumType != checksum.Unset:
		return Upload{}, fail(op, &Failure{Reason: ErrChecksumType, Bucket: bucket.Name, Key: key})
	case o.ChecksumAlgorithm != checksum.None && o.ChecksumType == checksum.Unset:
		o.ChecksumType = o.ChecksumAlgorithm.DefaultType()
	}
	if o.ChecksumAlgorithm != checksum.None && !o.ChecksumAlgorithm.Permits(o.ChecksumType) {
		return Upload{}, fail(op, &Failure{Reason: ErrChecksumType, Bucket: bucket.Name, Key: key})
	}
	now := s.now()
	v := &metadata.Version{Kind: metadata.VersionUpload, Status: metadata.UploadOpen, ModTime: now.UnixNano(), Headers: o.Headers, Meta: o.Meta,
		Tags: o.Tags, Class: class, Owner: o.Owner, ACL: o.ACL, Encryption: o.Encryption, ChecksumAlgo: uint8(o.ChecksumAlgorithm), ChecksumType: uint8(o.ChecksumType), Seq: 1}
	if err := s.lockVersion(op, v, &o.Lock); err != nil {
		return Upload{}, err
	}

	if v.Conditions, err = s.admitUploadConditions(ctx, op, loc, &o.If); err != nil {
		return Upload{}, err
	}

	if s.chargesRecords(ctx, &loc.bucket) {
		end, err := s.admitQuota(ctx, op, loc, 0)
		if err != nil {
			return Upload{}, err
		}
		defer end(true) // After a failure, the next usage query removes the charge.
	}

	// Record the key's state, so that a conditional completion can detect later writes and
	// deletions (see checkCompletion). The read runs during the Prepare of the upload's register.
	object := overlap(ctx, loc, func(ctx context.Context, loc *keyLocation) (*metadata.View, error) {
		return s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{})
	})
	defer object.stop()
	id := newUploadID(now, loc.key)
	_, err = s.update(ctx, op, loc, loc.uploadAddress(id), metadata.Operation{Grows: true},
		func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if base != nil && base.Current != nil {
				return nil, errs.E("object."+op, errs.Internal, "generated a duplicate upload ID")
			}
			view, err := object.result()
			if err != nil {
				return nil, noChange{} // The read has had its retries. Its error is returned below.
			}
			next := *v
			next.Since = new(metadata.HeldBy(view.State))
			return &metadata.Change{Current: &next, NextSeq: 2}, nil
		})
	if err == nil {
		_, err = object.result()
	}
	if err != nil {
		return Upload{}, err
	}
	return uploadOf(loc, id, v), nil
}

// newUploadID returns an ID that starts with the time, so that the uploads of a key sort by start
// time as S3 lists them. It ends with a hash that binds it to the key.
func newUploadID(now time.Time, key []byte) (id metadata.UploadID) {
	binary.BigEndian.PutUint64(id[:8], uint64(now.UnixNano()))
	rand.Read(id[8:12])
	mark := uploadKeyHash(id, key)
	copy(id[12:], mark[:])
	return id
}

// uploadKeyHash returns the last four bytes of an upload ID for key. They show that a listing
// marker belongs to the key, even after the upload has been removed.
func uploadKeyHash(id metadata.UploadID, key []byte) (mark [4]byte) {
	sum := sha256.Sum256(append(id[:12:12], key...))
	copy(mark[:], sum[:])
	return mark
}

// checkUploadMarker rejects a listing marker that is an upload of a different key. IDs from older
// releases have no key hash and are looked up instead.
func (s *Store) checkUploadMarker(ctx context.Context, op string, b Bucket, key string, id metadata.UploadID) error {
	if mark := uploadKeyHash(id, []byte(key)); bytes.Equal(mark[:], id[12:]) {
		return nil
	}
	loc, err := s.locate(ctx, op, b, key, false)
	if err != nil {
		return err
	}
	switch st, err := s.multipart(op, loc, id).read(ctx); {
	case err != nil:
		return err
	case st == nil:
		return fail(op, &Failure{Reason: ErrUploadMarker, Bucket: b.Name, Key: key, UploadID: hex.EncodeToString(id[:])})
	}
	return nil
}

func parseUploadID(s string) (id metadata.UploadID, ok bool) {
	if len(s) != 2*len(id) || strings.ToLower(s) != s {
		return id, false
	}
	_, err := hex.Decode(id[:], []byte(s))
	return id, err == nil && id != metadata.UploadID{}
}

func uploadOf(loc *keyLocation, id metadata.UploadID, v *metadata.Version) Upload {
	return Upload{Bucket: loc.bucket.Name, Key: string(loc.key), UploadID: hex.EncodeToString(id[:]), Initiated: time.Unix(0, v.ModTime).UTC(),
		Class: v.Class, Owner: v.Owner, ChecksumAlgorithm: checksum.Algorithm(v.ChecksumAlgo), ChecksumType: checksum.Type(v.ChecksumType), Encryption: v.Encryption,
		Locked: v.RetainUntil != 0 || v.LegalHold || v.HoldOff}
}

// locateUploadID locates an upload's register. It returns ErrNoSuchUpload if the ID is malformed.
func (s *Store) locateUploadID(
	ctx context.Context, op string, bucket Bucket, key, uploadID string, write bool,
) (*keyLocation, metadata.UploadID, error) {
	loc, err := s.locate(ctx, op, bucket, key, write)
	if err != nil {
		return nil, metadata.UploadID{}, err
	}
	id, ok := parseUploadID(uploadID)
	if !ok {
		return nil, id, noUpload(op, loc, uploadID)
	}
	return loc, id, nil
}

// locateUpload locates and reads an upload's register. It returns ErrNoSuchUpload if there is none.
// The caller must check the status.
func (s *Store) locateUpload(
	ctx context.Context, op string, bucket Bucket, key, uploadID string, write bool,
) (*keyLocation, metadata.UploadID, *metadata.State, error) {
	loc, id, err := s.locateUploadID(ctx, op, bucket, key, uploadID, write)
	if err != nil {
		return nil, id, nil, err
	}
	st, err := s.multipart(op, loc, id).readForClient(ctx)
	if err == nil && st == nil {
		err = noUpload(op, loc, uploadID)
	}
	return loc, id, st, err
}

func noUpload(op string, loc *keyLocation, uploadID string) error {
	return fail(op, &Failure{Reason: ErrNoSuchUpload, Bucket: loc.bucket.Name, Key: string(loc.key), UploadID: uploadID})
}

// HeadUpload returns an open upload.
func (s *Store) HeadUpload(ctx context.Context, bucket Bucket, key, uploadID string) (Upload, error) {
	const op = "HeadUpload"
	loc, id, err := s.locateUploadID(ctx, op, bucket, key, uploadID, false)
	if err != nil {
		return Upload{}, err
	}
	upload, err := s.multipart(op, loc, id).readOpen(ctx)
	if err != nil {
		return Upload{}, err
	}
	return *upload, nil
}

// AbortUpload aborts an upload and deletes its parts. As in S3, it returns ErrNoSuchUpload if the
// upload was already aborted or completed. In the latter case, Failure.Completed is set. If a
// completion has started and was applied, the upload is marked completed and not aborted. A
// completion that was not applied, for example because of its conditions, can never take effect
// after the abort.
func (s *Store) AbortUpload(ctx context.Context, bucket Bucket, key, uploadID string) error {
	const op = "AbortUpload"
	loc, id, st, err := s.locateUpload(ctx, op, bucket, key, uploadID, true)
	if err != nil {
		return err
	}
	u := s.multipart(op, loc, id)
	// A status never recurs, so the loop ends after a few attempts.
	for err = u.abort(ctx, st); errors.Is(err, errStatusChanged); err = u.abort(ctx, st) {
		if st, err = u.read(ctx); err != nil {
			return err
		}
		if st == nil {
			return noUpload(op, loc, uploadID)
		}
	}
	if err != nil {
		return err
	}
	// From here on no part is referenced, and any part added later is removed again. The cleanup of
	// finished uploads removes the parts that this pass misses.
	return u.clear(ctx)
}

// abort moves an upload from the status in st to aborted. It returns ErrNoSuchUpload if the
// completion was applied or the upload has otherwise finished, and errStatusChanged if st is outdated.
//
// An upload in status completing first moves to aborting. A consensus round that applies the
// completion checks this status after collecting its promises, so from then on only rounds that
// started earlier can still apply the completion. settleCompletion then detects or preempts those
// rounds. Calling settleCompletion without the status change would not be enough: it blocks the
// completion by recording the completion's operation ID in the object's State.Ring, which soon
// evicts that ID.
func (u multipartUpload) abort(ctx context.Context, st *metadata.State) error {
	from := st.Current.Status
	if from == metadata.UploadCompleting {
		if err := u.setStatus(ctx, from, metadata.UploadAborting); err != nil {
			return err
		}
		from = metadata.UploadAborting
	}
	if from == metadata.UploadAborting {
		applied, err := u.settleCompletion(ctx, true)
		if err != nil {
			return err
		}
		if applied {
			return u.alreadyCompleted()
		}
	}
	if from == metadata.UploadCompleted {
		return u.alreadyCompleted()
	}
	if from != metadata.UploadOpen && from != metadata.UploadAborting {
		return u.notFound()
	}
	return u.setStatus(ctx, from, metadata.UploadAborted)
}

var errStatusChanged = errs.E("object.AbortUpload", errs.Conflict, "the upload's status changed concurrently")

// setStatus changes an upload's status. It returns errStatusChanged if the status is not from.
func (u multipartUpload) setStatus(ctx context.Context, from, to metadata.UploadStatus) error {
	_, err := u.s.update(ctx, u.op, u.loc, u.address(), metadata.Operation{},
		func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if base == nil || base.Current == nil || base.Current.Status != from {
				return nil, errStatusChanged
			}
			c := emptyChange(base)
			next := *base.Current
			next.Status = to
			c.Current = &next
			return c, nil
		})
	return err
}

// clear drops the part registers of a finished upload. It drops the upload's own register
// last, so that an interrupted cleanup is found and resumed.
func (u multipartUpload) clear(ctx context.Context) error {
	var numbers []int
	err := u.eachPart(ctx, 1, func(n int, _ *metadata.State) bool {
		numbers = append(numbers, n)
		return true
	})
	if err == nil {
		err = u.dropParts(ctx, numbers)
	}
	if err == nil {
		_, err = u.s.update(ctx, u.op, u.loc, u.address(), metadata.Operation{}, dropRegister)
	}
	return err
}

// dropParts replaces part registers with tombstones, which releases their data.
func (u multipartUpload) dropParts(ctx context.Context, numbers []int) error {
	return u.updateParts(ctx, numbers, func(int) decideFunc { return dropRegister })
}

// updateParts updates part registers in batches, and returns the first error. It continues after a
// failed part, but stops if a whole batch fails.
func (u multipartUpload) updateParts(ctx context.Context, numbers []int, decideFor func(number int) decideFunc) (first error) {
	for batch := range slices.Chunk(numbers, metadata.MaxManyOfKey) {
		if err := ctx.Err(); err != nil { // a batched round does not check ctx
			return errs.Wrap("object."+u.op, err)
		}
		failed := make([]error, len(batch))
		u.s.updateBatch(len(batch), func(i int, turn *metadata.Turn) {
			own := *u.loc // an update may move the location to a newer epoch
			own.turn = turn
			_, failed[i] = u.s.update(ctx, u.op, &own, u.loc.partAddress(u.id, batch[i]), metadata.Operation{}, decideFor(batch[i]))
		})
		if first = cmp.Or(first, cmp.Or(failed...)); !slices.Contains(failed, nil) {
			break
		}
	}
	return first
}

// dropRegister is a decide callback that replaces a register with a tombstone and releases all of
// its data. For a part, it also clears the dead list, because the part's superseded data is kept on
// the drives as long as it is on that list.
func dropRegister(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
	if base == nil || base.Current == nil {
		return nil, noChange{}
	}
	c := emptyChange(base)
	if base.Current.Kind == metadata.VersionPart {
		for i := range base.Dead {
			c.ClearDead = append(c.ClearDead, base.Dead[i].Data.ID)
		}
	} else if done := base.Current.Completed; done != nil && done.Manifest != nil {
		c.Dead = append(c.Dead, metadata.DeadData{Data: *done.Manifest})
	}
	c.Current = nil
	return c, nil
}
