package remote

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// objectRequest returns a request for a version. An empty id selects the current version.
func (b *Bucket) objectRequest(method, key, id string) request {
	r := request{method: method, url: b.url + s3utils.EncodePath(key), region: b.Region, query: url.Values{}, header: http.Header{}, object: true}
	if id != "" && (id != object.NullVersion || b.hasVersionIDs()) {
		r.query.Set("versionId", id)
	}
	return r
}

func etagOf(h http.Header) string { return strings.Trim(h.Get("Etag"), `"`) }

// checkIdentity returns an error of kind Conflict unless a response is about the listed version v. An
// overwrite keeps the ID of a null version, and may keep its size.
func (b *Bucket) checkIdentity(v *Version, h http.Header) error {
	same := etagOf(h) == v.ETag
	if !same && h.Get("X-Amz-Server-Side-Encryption") != "" && v.ID != object.NullVersion {
		same = true // Some stores list the ETag of the ciphertext. The version ID identifies the data.
	}
	if id := h.Get("X-Amz-Version-Id"); !same || id != "" && id != v.ID && !b.CurrentOnly() {
		return errs.E(op, errs.Conflict, "the object that the remote returned does not match the remote's listing")
	}
	return nil
}

// ErrArchived means that the data of a version cannot be read until it is restored.
var ErrArchived = errs.E(op, errs.Unsupported, "it is archived: restore it at the remote first")

// explainRead adds the likely cause to the error for a version that is listed but cannot be read.
func explainRead(err error) error {
	switch e := responseOf(err); {
	case e.Status == http.StatusBadRequest && strings.Contains(e.Message, "Server Side Encryption"):
		return errs.E(op, errs.Unsupported, "it is encrypted with a customer-provided key (SSE-C): copy it with a client that has the key")
	case e.Code == "InvalidObjectState":
		return ErrArchived
	case e.Status != 0:
		return &errs.Error{Op: op, Kind: errs.KindOf(err), Msg: "it is listed but cannot be read: " + e.Error(), Err: e}
	}
	return err
}

// attributes returns the attributes of v, given the header of a response for it.
func (b *Bucket) attributes(ctx context.Context, v *Version, h http.Header, useListedTags bool) (*Attributes, error) {
	if err := b.checkIdentity(v, h); err != nil {
		return nil, err
	}
	a, err := ParseAttributes(h)
	if err != nil {
		return nil, err
	}
	// A response silently omits the locks and tags that the credentials may not read. The permissions can
	// differ between keys, so an attribute that only the listing shows is not taken as removed.
	listed := cmp.Or(v.Listed, &Attributes{})
	if listed.Lock.RetainMode != 0 && a.Lock.RetainMode == 0 || listed.Lock.LegalHold && !a.Lock.LegalHold {
		if err := b.CheckPermissions(ctx, v, true); err != nil {
			return nil, err
		}
	}
	switch count, _ := strconv.Atoi(h.Get("X-Amz-Tagging-Count")); {
	case count == 0 && len(listed.Tags) == 0:
	case useListedTags && len(listed.Tags) == count:
		a.Tags = listed.Tags
	default:
		a.Tags, err = b.tags(ctx, v)
	}
	return a, err
}

func (b *Bucket) tags(ctx context.Context, v *Version) (tags []metadata.Field, err error) {
	r := b.objectRequest(http.MethodGet, v.Key, v.ID)
	r.query.Set("tagging", "")
	_, body, err := b.client.fetch(ctx, r)
	if err != nil {
		return nil, err
	}
	if rootElement(body) != "Tagging" { // rclone ignores the subresource, and returns the object.
		return nil, errs.E(op, errs.Unsupported, "the remote does not support tags")
	}
	var document struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	if err := xml.Unmarshal(body, &document); err != nil {
		return nil, errs.E(op, errs.Invalid, "the remote returned malformed tags")
	}
	for _, t := range document.Tags {
		tags = append(tags, metadata.Field{Name: t.Key, Value: t.Value})
	}
	SortFields(tags)
	return tags, nil
}

// readFirstByte requests the first byte of a version. Unlike HEAD, this shows that the data can be
// read, and a failure has an error code.
func (b *Bucket) readFirstByte(ctx context.Context, key, id string, empty bool) (header http.Header, err error) {
	r := b.objectRequest(http.MethodGet, key, id)
	if !empty {
		r.header.Set("Range", "bytes=0-0")
	}
	header, _, err = b.client.fetch(ctx, r)
	return header, err
}

// Stat returns the current attributes of a version, except its checksum. It fails if the data cannot be
// read.
func (b s3Reader) Stat(ctx context.Context, v *Version) (*Attributes, error) {
	header, err := b.readFirstByte(ctx, v.Key, v.ID, v.Size == 0)
	if err != nil {
		return nil, explainRead(err)
	}
	a, err := b.attributes(ctx, v, header, false)
	if err == nil {
		a.Checksum = nil
	}
	return a, err
}

// Head returns the current attributes of a version. Unlike Stat, it succeeds if the data is archived.
func (b *Bucket) Head(ctx context.Context, v *Version) (*Attributes, error) {
	header, _, err := b.client.fetch(ctx, b.objectRequest(http.MethodHead, v.Key, v.ID))
	if err != nil {
		return nil, explainRead(err)
	}
	a, err := b.attributes(ctx, v, header, false)
	if err == nil && a.Tags == nil { // Not every store reports the number of tags in response to HEAD.
		a.Tags, err = b.tags(ctx, v)
		err = unlessUnsupported(ctx, err)
	}
	return a, err
}

// Exists reports whether the remote has a version or delete marker. It returns false only if the remote
// states so with an S3 error code, because a proxy may respond with 404 for other reasons.
func (b s3Reader) Exists(ctx context.Context, key, id string) (bool, error) {
	_, err := b.readFirstByte(ctx, key, id, false)
	e := responseOf(err)
	switch {
	case err == nil, e.Status == http.StatusRequestedRangeNotSatisfiable, e.Status == http.StatusMethodNotAllowed && !e.page,
		e.Code == "InvalidObjectState":
		return true, nil
	case e.Header.Get("X-Amz-Delete-Marker") == "true" && e.Header.Get("X-Amz-Version-Id") == id && b.Versioning != bucket.Unversioned:
		return true, nil
	case e.Status == http.StatusNotFound && (e.Code == "NoSuchKey" || e.Code == "NoSuchVersion"):
		return false, nil
	}
	return false, err
}

// MarkerReplicationStatus returns PENDING or FAILED if MinIO has yet to replicate a delete marker.
func (b *Bucket) MarkerReplicationStatus(ctx context.Context, v *Version) (string, error) {
	_, _, err := b.client.fetch(ctx, b.objectRequest(http.MethodHead, v.Key, v.ID))
	if header := responseOf(err).Header; header.Get("X-Amz-Delete-Marker") == "true" { // S3 responds with 405.
		return header.Get("X-Minio-Replication-Deletemarker-Status"), nil
	}
	return "", err
}

// Current returns the current version or delete marker of a key, or nil if there is none. It works for
// keys that the remote does not list. The modification time is accurate only to the second.
func (b s3Reader) Current(ctx context.Context, key string) (*Version, error) {
	h, _, err := b.client.fetch(ctx, b.objectRequest(http.MethodHead, key, ""))
	v := &Version{Key: key}
	switch {
	case err == nil:
		v.ETag = etagOf(h)
		if v.Size, err = strconv.ParseInt(h.Get("Content-Length"), 10, 64); err != nil || v.ETag == "" {
			return nil, errs.E(op, errs.Invalid, "the remote's response has no size or no ETag")
		}
	case !errs.Is(err, errs.NotFound):
		return nil, err
	default:
		h = responseOf(err).Header
		if v.DeleteMarker = h.Get("X-Amz-Delete-Marker") == "true" && h.Get("X-Amz-Version-Id") != ""; !v.DeleteMarker {
			return nil, nil
		}
	}
	if v.ID = h.Get("X-Amz-Version-Id"); v.ID == "" || b.CurrentOnly() {
		v.ID = object.NullVersion
	}
	v.ModTime = time.Now().Truncate(time.Second) // Not every store reports the time of a delete marker.
	v.readTimes(h)
	return v, nil
}

// DateMarker sets the ModTime and Age of a delete marker from Current, which S3 reports only for a request
// with the marker's ID. If the remote does not report them, v stays unchanged.
func (b *Bucket) DateMarker(ctx context.Context, v *Version) {
	_, _, err := b.client.fetch(ctx, b.objectRequest(http.MethodHead, v.Key, v.ID))
	if header := responseOf(err).Header; header.Get("X-Amz-Delete-Marker") == "true" { // S3 responds with 405.
		v.readTimes(header)
	}
}

// readTimes sets ModTime and Age, as far as the headers of a response reveal them.
func (v *Version) readTimes(h http.Header) {
	modified, err := http.ParseTime(h.Get("Last-Modified"))
	if err != nil {
		return
	}
	v.ModTime = modified
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		v.Age = date.Sub(modified)
	}
}

// CheckPermissions returns an error if the credentials may not read the tags of v or, if locks is set,
// its retention and legal hold. Without these permissions, S3 omits the attributes without an error.
func (b s3Reader) CheckPermissions(ctx context.Context, v *Version, locks bool) error {
	subresources := []string{"tagging"}
	if locks {
		subresources = append(subresources, "retention", "legal-hold")
	}
	for _, name := range subresources {
		r := b.objectRequest(http.MethodGet, v.Key, v.ID)
		r.query.Set(name, "")
		if _, _, err := b.client.fetch(ctx, r); errs.Is(err, errs.Denied) {
			return errs.E(op, errs.Denied, "the remote's credentials lack permission to read the "+name+" of objects, so an import would lose that information")
		} else if errors.Is(err, ErrOffline) {
			return err
		}
	}
	return nil
}

// download reads the data of a version. If the connection fails, Read continues at the same offset.
type download struct {
	ctx     context.Context
	bucket  *Bucket
	version *Version
	offset  int64
	body    io.ReadCloser // nil after a failure
}

// Open opens a version for reading. The caller must close the result.
func (b s3Reader) Open(ctx context.Context, v *Version) (*Object, error) {
	d := &download{ctx: ctx, bucket: b.Bucket, version: v}
	var header http.Header
	err := b.client.Retry(ctx, func() (err error) {
		header, err = d.connect()
		return err
	})
	if err != nil {
		return nil, explainRead(err)
	}
	o := &Object{Body: d, ReplicationStatus: header.Get("X-Amz-Replication-Status")}
	if o.Attributes, err = b.attributes(ctx, v, header, true); err != nil {
		o.Close()
		return nil, err
	}
	return o, nil
}

// connect requests the data from the current offset.
func (o *download) connect() (http.Header, error) {
	v := o.version
	r := o.bucket.objectRequest(http.MethodGet, v.Key, v.ID)
	if o.offset == 0 {
		r.header.Set("X-Amz-Checksum-Mode", "ENABLED")
	} else {
		r.header.Set("Range", fmt.Sprintf("bytes=%d-", o.offset))
	}
	resp, err := o.bucket.client.sendOnce(o.ctx, r)
	if err != nil {
		return nil, err
	}
	switch err = o.bucket.checkIdentity(v, resp.Header); {
	case err != nil:
	case resp.ContentLength >= 0 && resp.ContentLength != v.Size-o.offset,
		o.offset > 0 && !strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", o.offset)):
		err = errs.E(op, errs.Conflict, "the number of bytes that the remote returned does not match the size in its listing")
	default:
		o.body = resp.Body
		return resp.Header, nil
	}
	resp.Body.Close()
	return nil, err
}

// Read implements io.Reader. It returns io.EOF after exactly the listed number of bytes.
func (o *download) Read(p []byte) (n int, err error) {
	left := o.version.Size - o.offset
	if left == 0 {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), left)]
	err = o.bucket.client.Retry(o.ctx, func() (err error) {
		if o.body == nil {
			if _, err := o.connect(); err != nil {
				return err
			}
		}
		if n, err = o.body.Read(p); err != nil {
			_ = o.Close()
		}
		if n > 0 {
			return nil
		}
		return classify(err)
	})
	o.offset += int64(n)
	return n, explainRead(err)
}

// Close releases the connection.
func (o *download) Close() error {
	if o.body != nil {
		o.body.Close()
		o.body = nil
	}
	return nil
}

// IsReplica reports whether the remote marks a version as a replica.
func (b *Bucket) IsReplica(ctx context.Context, v *Version) bool {
	return b.ReplicationStatus(ctx, v) == object.ReplicationReplica
}

// ReplicationStatus returns the replication status of a version or delete marker. It returns "" if the
// remote reports none.
func (b *Bucket) ReplicationStatus(ctx context.Context, v *Version) string {
	header, _, err := b.client.fetch(ctx, b.objectRequest(http.MethodHead, v.Key, v.ID))
	if err != nil {
		header = responseOf(err).Header // The response for a delete marker is an error.
	}
	return cmp.Or(header.Get("X-Amz-Replication-Status"), header.Get("X-Minio-Replication-Deletemarker-Status"))
}
