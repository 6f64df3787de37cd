package transport

import (
	"context"
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// replicaTransfer is a transfer with Ostraka's protocol.
type replicaTransfer struct{ *transfer }

// sendToOstraka delivers a version with replica requests, which are all idempotent.
func (t replicaTransfer) sendToOstraka(ctx context.Context) error {
	v := t.Version
	if t.AttributesOnly {
		if v.DeleteMarker {
			return nil
		}
		if err := t.updateReplica(ctx); !isMissing(err) {
			return err
		}
		return nil
	}
	if len(t.via()) > object.MaxReplicaHops {
		return replicate.Permanent("the replica has already been forwarded through too many sites")
	}
	if v.DeleteMarker {
		_, err := t.do(ctx, t.replicaRequest(http.MethodDelete, object.Stamps{}))
		return err
	}
	if t.Mark.Delivered || v.State.Replica || v.Size > smallSize || t.note.Upload != "" {
		if err := t.updateReplica(ctx); !isMissing(err) {
			return err
		}
	}
	parts, err := t.sourceParts(ctx)
	if err != nil {
		return err
	}
	// A version that arrives without its tags must not have their stamp, and a completion stores no stamps.
	stamps, tags := v.State.Stamps, encodeTags(v.Tags)
	incomplete := len(tags) > maxTaggingHeader || parts != nil && stamps != object.Stamps{}
	if incomplete {
		stamps = object.Stamps{}
	}
	r := t.replicaRequest(http.MethodPut, stamps)
	t.setAttributes(r.Header)
	if tags != "" && len(tags) <= maxTaggingHeader {
		r.Header.Set("X-Amz-Tagging", tags)
	}
	if parts == nil {
		sums := slices.DeleteFunc(slices.Clone(v.Checksums), func(c metadata.Checksum) bool { return c.Composite })
		_, err = t.sendData(ctx, r, &object.PartInfo{Size: v.Size, Checksums: sums})
	} else {
		err = t.uploadReplica(ctx, parts, r)
	}
	if err == nil && incomplete {
		err = t.updateReplica(ctx)
	}
	return err
}

// replicaRequest returns a request that describes the version and its lock.
func (t replicaTransfer) replicaRequest(method string, stamps object.Stamps, query ...string) remote.Request {
	v := t.Version
	r := t.request(method, query...)
	version := s3api.ReplicaVersion{ID: v.VersionID, ETag: v.ETag, ModTime: v.ModTime, Destination: t.site.identity,
		Replica: object.Replica{Seq: v.Seq, Stamps: stamps, Via: t.via()}}
	r.Header.Set(s3api.ReplicaVersionHeader, version.Encode())
	t.setLock(r.Header)
	return r
}

// via returns the IDs of the buckets that the version will have passed through at the destination.
func (t replicaTransfer) via() []string {
	via, own := t.Version.State.Via, s3api.BucketIdentity(t.Storage.StoreID, &t.Source)
	if slices.Contains(via, own) {
		return via
	}
	return append(slices.Clip(via), own)
}

// updateReplica sends the version's tags and lock. It fails with NoSuchVersion if the destination does
// not have the version.
func (t replicaTransfer) updateReplica(ctx context.Context) error {
	r := t.replicaRequest(http.MethodPut, t.Version.State.Stamps, s3api.ReplicaSubresource, "")
	_, err := t.do(ctx, withDocument(r, taggingDocument(t.Version.Tags)))
	return err
}

// uploadReplica sends a multipart version with its original parts and checksums.
func (t replicaTransfer) uploadReplica(ctx context.Context, original []object.PartInfo, create remote.Request) error {
	complete := t.replicaRequest(http.MethodPost, object.Stamps{}).Header
	algorithm := checksum.None
	if len(t.Version.Checksums) > 0 {
		sum := t.Version.Checksums[0]
		algorithm = checksum.Algorithm(sum.Algorithm)
		kind, value := checksum.FullObject, algorithm.Encode(sum.Value)
		if sum.Composite {
			kind, value = checksum.Composite, algorithm.EncodeComposite(sum.Value, int(sum.Parts))
		}
		complete.Set(algorithm.Header(), value)
		if algorithm != checksum.Default {
			create.Header.Set("X-Amz-Checksum-Algorithm", algorithm.String())
			create.Header.Set("X-Amz-Checksum-Type", kind.String())
			complete.Set("X-Amz-Checksum-Type", kind.String())
		}
	}
	parts := make([]object.PartInfo, len(original))
	for i, p := range original {
		p.Checksums = slices.DeleteFunc(slices.Clone(p.Checksums), func(c metadata.Checksum) bool { return c.Algorithm != uint8(algorithm) })
		parts[i] = p
	}
	_, _, err := t.upload(ctx, parts, create, complete)
	return err
}
