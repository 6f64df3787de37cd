package transport

import (
	"context"
	"io"
	"net/http"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// Direct creates objects in another store with plain S3 requests, from data that has no source bucket
// and no replication rule. It is safe for concurrent use.
type Direct struct {
	client *remote.Client
	to     *destination
	pacer  retry.Pacer
}

// Rejection means that the store works, but does not accept one object.
type Rejection struct {
	Status       int // of the response; 0 if the rejection was not a single response
	Code, Reason string
}

// Error returns the reason.
func (r *Rejection) Error() string { return r.Reason }

// OpenDirect probes a bucket.
func OpenDirect(ctx context.Context, client *remote.Client, name string) (*Direct, error) {
	s, err := probe(ctx, client, name)
	return &Direct{client: client, to: &destination{new(Destinations), s, S3}}, err
}

func (d *Direct) newTransfer(info *object.Info) *transfer {
	return d.to.newTransfer(&replicate.Transfer{
		Key: info.Key, Version: &object.MarkedVersion{Info: *info}, Rule: &bucket.ReplicationRule{DropTags: true}, Pacer: &d.pacer,
		Throttle: func(context.Context, int) error { return nil }, SaveNote: func(context.Context, string) error { return nil }})
}

// Current returns the current version of a key, or nil. The error can be a *Rejection.
func (d *Direct) Current(ctx context.Context, key string) (v *remote.Version, err error) {
	t := d.newTransfer(&object.Info{Key: key})
	err = t.run(ctx, func(ctx context.Context) (err error) {
		v, err = t.site.Current(ctx, key)
		return err
	})
	return v, asRejection(t, err)
}

// Open reads a version that Current has returned.
func (d *Direct) Open(ctx context.Context, v *remote.Version) (*remote.Object, error) {
	return d.to.site.Open(ctx, v)
}

// Create stores an object with the key, size, headers, metadata and tags of info. read writes n bytes of
// its data from offset off, and is called several times for each range. If the store rejects the tags,
// the object is stored without them. The error can be a *Rejection, whose status is 412 if the key exists.
func (d *Direct) Create(
	ctx context.Context, info object.Info, read func(ctx context.Context, w io.Writer, off, n int64) error,
) (tagsDropped bool, err error) {
	info.PartCount = 1 // A large object is then sent in parts, which can be repeated separately.
	t := d.newTransfer(&info)
	t.direct = &directUpload{client: d.client, read: read}
	err = t.sendWithOrWithoutTags(ctx)
	t.abortUpload(context.WithoutCancel(ctx))
	// A failed attempt may have stored the data without the tags, and later attempts cannot replace it.
	return len(info.Tags) > 0 && (t.TagsDropped || err != nil && t.direct.failed), asRejection(t, err)
}

func asRejection(t *transfer, err error) error {
	switch {
	case !replicate.IsPermanent(err):
		return err
	case t.rejection == nil:
		return &Rejection{Reason: err.Error()}
	}
	return &Rejection{Status: t.rejection.Status, Code: t.rejection.Code, Reason: err.Error()}
}

// directUpload is the state of one call of Direct.Create.
type directUpload struct {
	client *remote.Client
	read   func(ctx context.Context, w io.Writer, off, n int64) error
	failed bool // an attempt has failed although the key was free
}

// send stores the object unless its key exists, and repeats the attempt after temporary errors.
func (u *directUpload) send(ctx context.Context, t *transfer) error {
	return u.client.Retry(ctx, func() error {
		put := t.request(http.MethodPut)
		put.Header.Set("If-None-Match", "*")
		_, _, err := t.store(ctx, put, put.Header.Clone())
		if err != nil && responseOf(err).Status != http.StatusPreconditionFailed {
			u.failed = true
		}
		if rejectsObject(responseOf(err)) {
			t.abortUpload(ctx) // The next attempt may have other attributes.
		}
		return err
	})
}
