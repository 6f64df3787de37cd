package object

import (
	"context"
	"encoding/hex"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// multipartUpload is a request's handle on one multipart upload. Its methods read and change the
// registers of the upload and its parts. It caches none of their state.
//
// The methods are grouped by step: multipart_upload.go aborts, multipart_part.go handles parts,
// multipart_complete.go and multipart_complete_apply.go complete, and multipart_cleanup.go cleans
// up afterwards.
type multipartUpload struct {
	s   *Store
	op  string       // the name of the request, for errors
	loc *keyLocation // the location of the upload's key
	id  metadata.UploadID
}

// multipart returns a handle on the upload id of the key at loc. The upload need not exist.
func (s *Store) multipart(op string, loc *keyLocation, id metadata.UploadID) multipartUpload {
	return multipartUpload{s: s, op: op, loc: loc, id: id}
}

// address returns the address of the upload's own register.
func (u multipartUpload) address() metadata.Address { return u.loc.uploadAddress(u.id) }

// read returns the state of the upload's register, or nil if the upload does not exist.
func (u multipartUpload) read(ctx context.Context) (*metadata.State, error) {
	view, err := u.s.read(ctx, u.op, u.loc, u.address(), metadata.ReadOptions{})
	if err != nil || view.State == nil || view.State.Current == nil {
		return nil, err
	}
	return view.State, nil
}

// readAfterCommit is like readForClient, for a request whose write may already have taken effect. An
// error is therefore of kind Unknown.
func (u multipartUpload) readAfterCommit(ctx context.Context) (*metadata.State, error) {
	st, err := u.readForClient(ctx)
	return st, errs.As("object."+u.op, errs.Unknown, err)
}

// readOpen returns the upload, or ErrNoSuchUpload unless it is open.
func (u multipartUpload) readOpen(ctx context.Context) (*Upload, error) {
	st, err := u.read(ctx)
	if err != nil {
		return nil, err
	}
	if st == nil || st.Current.Status != metadata.UploadOpen {
		return nil, u.notFound()
	}
	return new(uploadOf(u.loc, u.id, st.Current)), nil
}

// notFound returns ErrNoSuchUpload for the upload.
func (u multipartUpload) notFound() error { return noUpload(u.op, u.loc, hex.EncodeToString(u.id[:])) }

// alreadyCompleted is like notFound for an upload that cannot be aborted because it was completed.
func (u multipartUpload) alreadyCompleted() error {
	return fail(u.op, &Failure{
		Reason:    ErrNoSuchUpload,
		Bucket:    u.loc.bucket.Name,
		Key:       string(u.loc.key),
		UploadID:  hex.EncodeToString(u.id[:]),
		Completed: true,
	})
}
