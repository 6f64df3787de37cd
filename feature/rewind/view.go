package rewind

import (
	"errors"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// view names the view of a bucket at a time. The S3 endpoint serves the view, and authorizes each read.
func (s *service) view(r *http.Request, signed *auth.Request) (*adminapi.BucketView, error) {
	query := r.URL.Query()
	at, err := time.Parse(time.RFC3339, query.Get("at"))
	if err != nil {
		return nil, errs.E(op, errs.Invalid, `"at" must be a time in RFC 3339 format, such as 2027-01-01T12:00:00Z`)
	}
	a, err := s.open(r, signed, query.Get("bucket"))
	if err == nil {
		err = a.allowAnyList(r.Context())
	}
	if err != nil {
		return nil, err
	}

	objects := s.Engine.Objects
	v := &adminapi.BucketView{
		Bucket: a.bucket.Name,
		At:     at.UTC().Truncate(time.Second),
		Strict: a.bucket.Config.UndoWindow().Strict,
	}
	if earliest, latest, ok := objects.ViewRange(*a.bucket); ok {
		v.Earliest = &earliest
		v.Latest = &latest
	}
	switch err := objects.CheckView(r.Context(), *a.bucket, v.At); {
	case err == nil:
		v.Name = objects.NameView(*a.bucket, v.At)
	case errors.Is(err, object.ErrViewUnavailable):
		v.Reason = errs.Public(err)
	default:
		return nil, err
	}
	return v, nil
}
