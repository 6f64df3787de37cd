package salvage

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/object"
)

// S3 is a Target that stores each version as an object, with its headers, user metadata and tags.
type S3 struct {
	Client *minio.Client
	Bucket string
	Prefix string // empty, or ends in a slash
}

// accepts rejects dot segments, because a proxy or a store might resolve them and leave the prefix.
func (s *S3) accepts(name string) bool {
	return len(s.Prefix+name) <= object.MaxKeyLen &&
		!slices.ContainsFunc(strings.Split(name, "/"), func(segment string) bool { return segment == "." || segment == ".." })
}

// responseError converts the response of the store to the errors of the Target interface.
func responseError(err error) error {
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusNotFound:
		return fs.ErrNotExist
	case http.StatusPreconditionFailed:
		return fs.ErrExist
	}
	return err
}

func (s *S3) open(ctx context.Context, name string, l *Line) (io.ReadCloser, bool, error) {
	info, err := s.Client.StatObject(ctx, s.Bucket, s.Prefix+name, minio.StatObjectOptions{})
	switch {
	case minio.ToErrorResponse(err).StatusCode == http.StatusBadRequest: // Some stores reject keys such as a//b.
		return nil, false, errBadName
	case err != nil:
		return nil, false, responseError(err)
	case info.Size != l.Size:
		return nil, false, errBadName
	}
	content, err := s.Client.GetObject(ctx, s.Bucket, s.Prefix+name, minio.GetObjectOptions{}) // The first read sends the request.
	return content, l.ETag != "" && info.ETag == l.ETag, err
}

func (s *S3) create(ctx context.Context, name string, l *Line, write func(io.Writer) error) error {
	o := minio.PutObjectOptions{UserMetadata: map[string]string{}, UserTags: l.Tags, ContentType: l.Headers["content-type"],
		ContentEncoding: l.Headers["content-encoding"], ContentDisposition: l.Headers["content-disposition"],
		ContentLanguage: l.Headers["content-language"], CacheControl: l.Headers["cache-control"]}
	for field, value := range l.Metadata {
		o.UserMetadata["x-amz-meta-"+field] = mime.QEncoding.Encode("UTF-8", value)
	}
	o.SetMatchETagExcept("*")
	if l.Size == 0 { // minio-go does not read an empty body.
		if err := write(io.Discard); err != nil {
			return err
		}
		_, err := s.Client.PutObject(ctx, s.Bucket, s.Prefix+name, strings.NewReader(""), 0, o)
		return putError(err)
	}
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		w.CloseWithError(err)
		written <- err
	}()
	_, err := s.Client.PutObject(ctx, s.Bucket, s.Prefix+name, r, l.Size, o)
	r.Close() //nolint:errcheck // It never fails, and it unblocks the goroutine.
	if unreadable, ok := errors.AsType[*sourceError](<-written); ok {
		return unreadable
	}
	return putError(err)
}

// putError is like responseError, but keeps a 404, which means that the bucket is missing.
func putError(err error) error {
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		return err
	}
	return responseError(err)
}
