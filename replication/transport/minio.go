package transport

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file sends versions to MinIO with the headers that minio-go sets for its AdvancedPutOptions and
// AdvancedRemoveOptions.

// minioTransfer is a transfer with MinIO's protocol.
type minioTransfer struct{ *transfer }

// minioHeader returns the headers that make MinIO store the version's time and ETag.
func (t minioTransfer) minioHeader() http.Header {
	h := http.Header{}
	h.Set("X-Amz-Replication-Status", object.ReplicationReplica)
	h.Set("X-Minio-Source-Replication-Request", "true")
	h.Set("X-Minio-Source-Mtime", t.Version.ModTime.UTC().Format(time.RFC3339Nano))
	if t.Version.DeleteMarker {
		h.Set("X-Minio-Source-DeleteMarker", "true")
	} else {
		h.Set("X-Minio-Source-Etag", t.Version.ETag)
	}
	return h
}

func (t minioTransfer) sendToMinIO(ctx context.Context) error {
	v := t.Version
	id := remote.MinIOVersionID(v.VersionID)
	if v.DeleteMarker {
		return t.sendMarkerToMinIO(ctx, id)
	}
	if t.Mark.Delivered || t.AttributesOnly || v.Size > smallSize || v.PartCount > 0 || id == object.NullVersion {
		resp, err := t.do(ctx, t.request(http.MethodHead, "versionId", id))
		switch status := responseOf(err).Status; {
		case err == nil && (id != object.NullVersion || unquote(resp.Header.Get("Etag")) == v.ETag):
			return t.updateAttributes(ctx, id)
		case err != nil && status != http.StatusNotFound && status != http.StatusMethodNotAllowed:
			return err
		case t.AttributesOnly && status == http.StatusNotFound:
			return t.confirmMissing(ctx, id, err)
		case t.AttributesOnly:
			return nil
		}
	}
	put := t.request(http.MethodPut, "versionId", id)
	maps.Copy(put.Header, t.minioHeader())
	stored, _, err := t.store(ctx, put, t.minioHeader())
	switch {
	case responseOf(err).Code == "PreconditionFailed": // MinIO already has the version.
		return t.updateAttributes(ctx, id)
	case err == nil && cmp.Or(stored, object.NullVersion) != id:
		t.site.outdated.Store(true)
		return replicate.Permanent("the destination did not keep the version ID: check that the destination bucket has versioning enabled and does not exclude this key from it")
	}
	return err
}

// confirmMissing returns nil if the destination states that a version does not exist. notFound is the
// error of a HEAD request, which has no error code: it can also come from a proxy, or concern the bucket.
func (t minioTransfer) confirmMissing(ctx context.Context, id string, notFound error) error {
	exists, err := t.site.Exists(ctx, t.Key, id)
	if exists {
		return notFound
	}
	return err
}

// sendMarkerToMinIO creates a delete marker with the given ID. If MinIO already has that marker, the
// same request removes it. The marker is therefore looked up before and after each request, which also
// restores it after a concurrent transfer. A recheck restores it after a delayed request.
func (t minioTransfer) sendMarkerToMinIO(ctx context.Context, id string) error {
	const attempts = 3
	var failed error
	for attempt := 0; ; attempt++ {
		exists, err := t.site.Exists(ctx, t.Key, id)
		switch {
		case err != nil:
			return err
		case exists && id == object.NullVersion:
			if _, err = t.do(ctx, t.request(http.MethodHead, "versionId", id)); err == nil {
				return replicate.Permanent("the destination already has a different version with the version ID null")
			} else if responseOf(err).Status != http.StatusMethodNotAllowed {
				return err
			}
			return nil
		case exists:
			return nil
		case failed != nil:
			return failed
		case attempt == attempts:
			return errors.New("the destination accepted a delete marker, but did not store it")
		}
		if err := t.Announce(ctx); err != nil {
			return err
		}
		r := t.request(http.MethodDelete, "versionId", id)
		r.Header = t.minioHeader()
		_, failed = t.do(ctx, r)
	}
}
