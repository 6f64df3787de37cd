package remote

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound"
)

// This file examines and creates the buckets that become replication destinations.

// inspectBucket serves GET remotes/bucket.
func (r *Remotes) inspectBucket(req *http.Request) (*adminapi.RemoteBucket, error) {
	name := req.URL.Query().Get("remote")
	bucketName := req.URL.Query().Get("bucket")
	if name == "" || bucketName == "" {
		return nil, errs.E(op, errs.Invalid, "remote and bucket are required")
	}
	ctx, cancel := context.WithTimeout(req.Context(), 2*outbound.ConnectTimeout)
	defer cancel()
	client, err := r.Connect(ctx, name)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	b, err := client.OpenBucket(ctx, bucketName)
	if responseOf(err).Code == "NoSuchBucket" {
		return &adminapi.RemoteBucket{HasObjects: new(false)}, nil
	}
	if err != nil {
		return nil, errs.E(op, errs.Precondition, errs.Public(err))
	}
	return &adminapi.RemoteBucket{Exists: true, Versioned: b.Versioning == bucket.Enabled, HasObjects: b.HasObjects(ctx)}, nil
}

// HasObjects reports whether the bucket has a current object. It returns nil if the bucket cannot be
// listed, which the credentials of a replication rule need not allow.
func (b *Bucket) HasObjects(ctx context.Context) *bool {
	resp, err := b.Do(ctx, Request{Method: http.MethodGet, Query: url.Values{"max-keys": {"1"}, "encoding-type": {"url"}}})
	if err != nil {
		return nil
	}
	var page struct {
		XMLName     xml.Name `xml:"ListBucketResult"`
		Contents    []struct{}
		IsTruncated bool
	}
	if xml.Unmarshal(resp.Body, &page) != nil {
		return nil
	}
	return new(len(page.Contents) > 0 || page.IsTruncated)
}

// CreateBucket creates a bucket in the remote's region. It succeeds if the credentials already own
// the bucket.
func (c *Client) CreateBucket(ctx context.Context, name string, objectLock bool) (*Bucket, error) {
	b := &Bucket{Name: name, client: c}
	b.Reader = s3Reader{b}
	err := b.inRegion(ctx, func() error {
		r := Request{Method: http.MethodPut, Header: http.Header{}}
		if objectLock {
			r.Header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
		}
		if b.Region != defaultRegion { // AWS rejects us-east-1 as a location constraint.
			r.Document = []byte(`<CreateBucketConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">` +
				"<LocationConstraint>" + b.Region + "</LocationConstraint></CreateBucketConfiguration>")
		}
		_, err := b.Do(ctx, r)
		return err
	})
	if err != nil && responseOf(err).Code != "BucketAlreadyOwnedByYou" {
		return nil, err
	}
	return b, nil
}
