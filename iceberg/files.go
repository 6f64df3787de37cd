package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/object/transforms"
	"github.com/ostraka/ostraka/s3api"
)

// files provides the objects of one bucket. It performs no authorization.
type files interface {
	// get returns an object of at most limit bytes. If it does not exist, the Info is nil.
	get(ctx context.Context, key string, limit int64) ([]byte, *object.Info, error)
	// put stores a JSON document, which may be compressed, and returns its ETag.
	put(ctx context.Context, key string, data []byte, condition object.Conditions, meta ...metadata.Field) (string, error)
	// delete deletes each object that still has the given ETag and time, if these are set.
	delete(ctx context.Context, objects []object.Info) error
	list(ctx context.Context, o object.ListOptions) (object.ListResult, error)
	// listWithMeta is like list, but includes user metadata.
	listWithMeta(ctx context.Context, o object.ListOptions) (object.ListResult, error)
}

// bucketFiles implements files, with the bucket's encryption and compression settings.
//
// Its transfers do not wait for the budget, where replication or an import could hold them up for
// hours. The catalog limits its own concurrency.
type bucketFiles struct {
	*Config
	bucket bucket.Bucket
}

func (f bucketFiles) codec() transforms.Codec {
	return transforms.Codec{Compression: f.Compression, Encryption: f.Encryption}
}

func (f bucketFiles) get(ctx context.Context, key string, limit int64) ([]byte, *object.Info, error) {
	o, err := f.Engine.Objects.Get(budget.NoWait(ctx), f.bucket, key, object.GetOptions{Invert: f.codec().Inverter(&f.bucket)})
	if errors.Is(err, object.ErrNoSuchKey) {
		return nil, nil, nil
	} else if errors.Is(err, transforms.ErrCustomerKey) {
		return nil, nil, errs.E(op, errs.Invalid, "the catalog cannot read a file that is encrypted with a customer-provided key")
	} else if err != nil {
		return nil, nil, err
	}
	defer o.Close()
	if o.Length > limit {
		return nil, nil, errs.E(op, errs.Invalid, fmt.Sprintf("%q exceeds the limit of %d MiB", key, limit>>20))
	}
	data := bytes.NewBuffer(make([]byte, 0, o.Length))
	_, err = o.WriteTo(data)
	return data.Bytes(), &o.Info, err
}

func (f bucketFiles) put(ctx context.Context, key string, data []byte, condition object.Conditions, meta ...metadata.Field) (string, error) {
	o := object.PutOptions{
		Size: int64(len(data)), Owner: f.bucket.Owner, If: condition, Meta: meta,
		Headers: []metadata.Field{{Name: "content-type", Value: "application/json"}},
	}
	if isGzip(data) {
		o.Headers[0].Value = "application/gzip"
	}
	var settings *sse.Settings
	if wanted := f.bucket.Config.Encryption(); wanted != nil && wanted.Algorithm != "" {
		settings = &sse.Settings{Method: sse.S3}
		if wanted.Algorithm == bucket.AWSKMS {
			settings = &sse.Settings{Method: sse.KMS, KeyID: s3api.KMSKeyID(wanted.KeyID, f.MinIOMode()), BucketKey: wanted.BucketKey}
			o.DrawnETag, o.NoMD5 = true, true
		}
		o.Encryption = settings.Encode()
	}
	var err error
	if o.Transforms, err = f.codec().ForWrite(ctx, &f.bucket, key, settings, crypt.Key{}); err != nil {
		return "", &errs.Error{Op: op, Kind: errs.Unavailable, Msg: "the bucket's encryption key is not available", Err: err}
	}
	info, err := f.Engine.Objects.Put(object.ByCatalog(budget.NoWait(ctx)), f.bucket, key, bytes.NewReader(data), o)
	return info.ETag, err
}

func (f bucketFiles) delete(ctx context.Context, objects []object.Info) error {
	requests := make([]object.DeleteRequest, len(objects))
	for i, o := range objects {
		requests[i].Key, requests[i].Owner, requests[i].If.MatchModTime = o.Key, f.bucket.Owner, o.ModTime
		if o.ETag != "" {
			requests[i].If.IfMatch = []string{o.ETag}
		}
	}
	results, err := f.Engine.Objects.DeleteMany(object.ByCatalog(ctx), f.bucket, requests)
	for _, r := range results {
		if err == nil && !errors.Is(lostRace(r.Err), errLostRace) {
			err = r.Err
		}
	}
	return err
}

func (f bucketFiles) list(ctx context.Context, o object.ListOptions) (object.ListResult, error) {
	return f.Engine.Objects.List(ctx, f.bucket, o)
}

func (f bucketFiles) listWithMeta(ctx context.Context, o object.ListOptions) (object.ListResult, error) {
	return object.ListWithMeta(ctx, f.Engine.Objects, f.bucket, o)
}
