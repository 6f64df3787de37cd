// Package compression provides the admin routes that turn compression of new objects on or off for
// a bucket. Package object/compress does the compressing.
package compression

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// Module returns the compression feature.
func Module(env feature.Env) feature.Module {
	s := service{env}
	return feature.Module{
		Name: "compression",
		Routes: []admin.Route{
			// Lists the buckets that compress new objects.
			admin.Get("compression", "admin:GetCompression", s.list),
			// Turns compression on or off for a bucket.
			admin.Post("compression/set", "admin:SetCompression", s.set),
		},
	}
}

type service struct{ feature.Env }

// list returns the names of the buckets that compress new objects, in ascending order.
func (s service) list(*http.Request) (*adminapi.CompressedBuckets, error) {
	names := []string{}
	for _, b := range s.Control.State().Buckets() {
		if b.Config.Compresses() {
			names = append(names, b.Name)
		}
	}
	return &adminapi.CompressedBuckets{Buckets: names}, nil
}

func (s service) set(r *http.Request, q *adminapi.CompressionRequest) (*adminapi.CompressedBuckets, error) {
	if q.Bucket == "" || q.On == nil {
		return nil, errs.E("compression.set", errs.Invalid, "the fields \"bucket\" and \"on\" (true or false) are required")
	}
	if err := Setter(s.Env)(r.Context(), q.Bucket, *q.On); err != nil {
		return nil, err
	}
	return s.list(r)
}

// Setter returns a function that enables or disables the compression of a bucket's new objects.
func Setter(env feature.Env) func(ctx context.Context, name string, on bool) error {
	return func(ctx context.Context, name string, on bool) error {
		b, err := env.Engine.Objects.HeadBucket(ctx, name)
		if err != nil {
			return err
		}
		var document []byte
		if on {
			document = []byte("zstd")
		}
		return env.Engine.Objects.SetBucketConfig(ctx, b, bucket.CompressionDocument, document)
	}
}
