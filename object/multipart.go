package object

import (
	"context"
	"encoding/hex"

	"github.com/ostraka/ostraka/metadata"
)

// multipartUpload is a request's handle on one multipart upload. Its methods read and change the
// registers of the upload and its parts. It caches none of their state.
//
// The methods are grouped by step: upload.go aborts, part.go handles parts, complete.go and
// complete_apply.go complete, and upload_cleanup.go cleans up afterwards.
type multipartUpload struct {
	s  *Store
	op string // the name of the request, for errors
	p  *place // the location of the upload's key
	id metadata.UploadID
}

// multipart returns a handle on the upload id of the key at p. The upload need not exist.
func (s *Store) multipart(op string, p *place, id metadata.UploadID) multipartUpload {
	return multipartUpload{s: s, op: op, p: p, id: id}
}

// address returns the address of the upload's own register.
func (u multipartUpload) address() metadata.Address { return u.p.upload(u.id) }

// read returns the state of the upload's register, or nil if the upload does not exist.
func (u multipartUpload) read(ctx context.Context) (*metadata.State, error) {
	view, err := u.s.read(ctx, u.op, u.p, u.address(), metadata.ReadOptions{})
	if err != nil || view.State == nil || view.State.Current == nil {
		return nil, err
	}
	return view.State, nil
}

// notFound returns ErrNoSuchUpload for the upload.
func (u multipartUpload) notFound() error { return noUpload(u.op, u.p, hex.EncodeToString(u.id[:])) }

// alreadyCompleted is like notFound for an upload that cannot be aborted because it was completed.
func (u multipartUpload) alreadyCompleted() error {
	return fail(u.op, &Failure{
		Reason:    ErrNoSuchUpload,
		Bucket:    u.p.bucket.Name,
		Key:       string(u.p.key),
		UploadID:  hex.EncodeToString(u.id[:]),
		Completed: true,
	})
}
