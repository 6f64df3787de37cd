package transport

import (
	"context"
	"net/http"
	"net/url"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

const versioningEnabled = `<VersioningConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Status>Enabled</Status></VersioningConfiguration>`

// Create creates the destination bucket of a rule unless it exists, and enables its versioning. A new
// bucket gets Object Lock if the source has it and the remote allows it. The notes describe the changes,
// and warn if the bucket has objects. If the destination is the source itself, Create changes nothing,
// and Check rejects it.
func (d *Destinations) Create(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (notes []string, err error) {
	fail := func(action string, cause error) error {
		return errs.E(op, errs.Precondition, "cannot "+action+" "+rule.Destination()+": "+errs.Public(cause))
	}
	client, err := d.connect(ctx, rule)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	var b *remote.Bucket
	s, err := probe(ctx, client, rule.Bucket)
	switch {
	case responseOf(err).Code == "NoSuchBucket":
		note := "created the bucket " + rule.Destination()
		b, err = client.CreateBucket(ctx, rule.Bucket, source.ObjectLock)
		lockIsOptional := source.ObjectLock && !hasDefaultRetention(&source)
		if lockIsOptional && rejectsObject(responseOf(err)) {
			note += " without Object Lock, which the remote rejected; versions with a retention or legal hold are not copied"
			b, err = client.CreateBucket(ctx, rule.Bucket, false)
		}
		if err != nil {
			return nil, fail("create", err)
		}
		notes = append(notes, note)
	case err != nil:
		return nil, fail("replicate to", err)
	case s.identity == s3api.BucketIdentity(d.Storage.StoreID, &source):
		return nil, nil
	case hasDefaultRetention(&source) && s.noLock: // Versioning would not make the bucket usable.
		return nil, fail("replicate to", errs.E(op, errs.Precondition, bucketNeedsLock))
	default:
		b = s.Bucket
		if has := b.HasObjects(ctx); has != nil && *has {
			notes = append(notes, rule.Destination()+" already has objects; those with the same keys are replaced by new versions")
		}
	}

	if b.Versioning == bucket.Enabled {
		return notes, nil
	}
	request := remote.Request{Method: http.MethodPut, Query: url.Values{"versioning": {""}}, Header: http.Header{}}
	_, err = b.Do(ctx, withDocument(request, []byte(versioningEnabled)))
	if errs.Is(err, errs.Unsupported) {
		err = errs.E(op, errs.Unsupported, "the remote does not support it; the bucket exists, so add an ordinary replication rule for it")
	}
	if err != nil {
		return nil, fail("enable the versioning of", err)
	}
	return append(notes, "enabled the versioning of "+rule.Destination()), nil
}
