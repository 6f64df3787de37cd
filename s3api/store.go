package s3api

import (
	"context"
	"io"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Store is the object store interface that the handlers use. Its errors are those of package
// object: errs kinds that wrap an *object.Failure. Adapt converts an *object.Store to a Store.
//
// Only HeadBucket and CreateBucket take a bucket name. The other methods take the bucket that was
// authorized. If it has since been deleted, they report that it does not exist, even if a new
// bucket has the same name.
type Store interface {
	BucketStore
	ObjectStore
	AnnotationStore
	ListStore
	UploadStore
	ViewStore
}

// BucketStore manages buckets. HeadBucket is called for every request and must be cheap.
type BucketStore interface {
	CreateBucket(ctx context.Context, name string, o object.CreateBucketOptions) (bucket.Bucket, error)
	HeadBucket(ctx context.Context, name string) (bucket.Bucket, error)
	ListBuckets(ctx context.Context, owner string) ([]bucket.Bucket, error) // sorted by name
	DeleteBucket(ctx context.Context, b bucket.Bucket) error
	SetVersioning(ctx context.Context, b bucket.Bucket, v bucket.Versioning) error
	// SetBucketConfig replaces a configuration document, or removes it if value is nil.
	SetBucketConfig(ctx context.Context, b bucket.Bucket, document string, value []byte) error
	// ChangeBucketConfig replaces a document with the result of change, which may be called several
	// times.
	ChangeBucketConfig(ctx context.Context, b bucket.Bucket, document string, change func(is *bucket.Config) ([]byte, error)) error
}

// ObjectStore manages objects. Put and PutPart read the whole body on the caller's goroutine, but
// only after all checks that do not need it have passed.
type ObjectStore interface {
	Put(ctx context.Context, b bucket.Bucket, key string, body io.Reader, o object.PutOptions) (object.Info, error)
	Get(ctx context.Context, b bucket.Bucket, key string, o object.GetOptions) (Content, error)
	Head(ctx context.Context, b bucket.Bucket, key string, o object.GetOptions) (Content, error) // Body is nil
	Delete(ctx context.Context, b bucket.Bucket, key string, o object.DeleteOptions) (object.DeleteResult, error)
	DeleteMany(ctx context.Context, b bucket.Bucket, keys []object.DeleteRequest) ([]object.DeleteOutcome, error)
	Copy(ctx context.Context, src bucket.Bucket, srcKey string, b bucket.Bucket, key string, o object.CopyOptions) (object.CopyResult, error)
	// Modify changes a version in place: change gets a copy, and may run several times.
	Modify(ctx context.Context, b bucket.Bucket, key string, versionID *string, change func(*metadata.Version) error) (object.Info, error)
	// Retain sets a version's Object Lock retention, and Hold sets or clears its legal hold.
	Retain(ctx context.Context, b bucket.Bucket, key string, versionID *string, until time.Time, mode uint8, bypass bool) (object.Info, error)
	Hold(ctx context.Context, b bucket.Bucket, key string, versionID *string, on bool) (object.Info, error)
	// UpdateReplica merges the tags and lock that a version has at another site.
	UpdateReplica(ctx context.Context, b bucket.Bucket, key, versionID string, u object.ReplicaUpdate) (object.Info, error)
	Parts(ctx context.Context, b bucket.Bucket, key string, versionID *string, after, limit int) (object.Info, []object.PartInfo, bool, error)
}

// AnnotationStore manages object annotations. Each returned Info describes the annotated object.
type AnnotationStore interface {
	PutAnnotation(ctx context.Context, b bucket.Bucket, key, name string, body io.Reader, o object.AnnotationOptions) (object.Info, object.Annotation, error)
	GetAnnotation(ctx context.Context, b bucket.Bucket, key, name string, o object.GetOptions) (Content, object.Annotation, error)
	// Annotations returns an object's annotations, sorted by name.
	Annotations(ctx context.Context, b bucket.Bucket, key string, versionID *string) (object.Info, []object.Annotation, error)
	DeleteAnnotation(ctx context.Context, b bucket.Bucket, key, name string, o object.AnnotationOptions) (object.Info, error)
}

// ListStore lists objects and versions.
type ListStore interface {
	List(ctx context.Context, b bucket.Bucket, o object.ListOptions) (object.ListResult, error)
	ListVersions(ctx context.Context, b bucket.Bucket, o object.ListVersionsOptions) (object.ListVersionsResult, error)
}

// ViewStore has the methods that only views need. Other reads take a view's time as an option.
type ViewStore interface {
	ViewedBucket(n object.ViewName) (b bucket.Bucket, ok bool)
	CheckView(ctx context.Context, b bucket.Bucket, at time.Time) error
	PartsAt(ctx context.Context, b bucket.Bucket, key string, at time.Time, after, limit int) (object.Info, []object.PartInfo, bool, error)
}

// UploadStore manages multipart uploads.
type UploadStore interface {
	CreateUpload(ctx context.Context, b bucket.Bucket, key string, o object.UploadOptions) (object.Upload, error)
	HeadUpload(ctx context.Context, b bucket.Bucket, key, uploadID string) (object.Upload, error)
	UploadConditions(ctx context.Context, b bucket.Bucket, key, uploadID string) (object.Conditions, error)
	PutPart(ctx context.Context, b bucket.Bucket, key, uploadID string, number int, body io.Reader, o object.PartOptions) (object.PartInfo, error)
	CopyPart(ctx context.Context, src bucket.Bucket, srcKey string, b bucket.Bucket, key, uploadID string, number int, r *object.Range, o object.CopyOptions) (object.CopyResult, error)
	ListParts(ctx context.Context, b bucket.Bucket, key, uploadID string, after, limit int) (object.ListPartsResult, error)
	ListUploads(ctx context.Context, b bucket.Bucket, o object.ListUploadsOptions) (object.ListUploadsResult, error)
	CompleteUpload(ctx context.Context, b bucket.Bucket, key, uploadID string, parts []object.CompletedPart, o object.CompleteOptions) (object.Info, error)
	AbortUpload(ctx context.Context, b bucket.Bucket, key, uploadID string) error
}

// Content is an object version that is open for reading. When returned by Head, it contains only
// the metadata.
type Content struct {
	Info    object.Info
	Offset  int64 // offset of the returned bytes in the object
	Length  int64
	Partial bool // whether a range was requested (status 206)
	Body    Body
}

// Body writes the data of a Content, once. An error before the first byte becomes an error
// response; a later error aborts the connection.
type Body interface {
	io.WriterTo
	io.Closer
}
