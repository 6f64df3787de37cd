package miniovolume

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"regexp"
	"slices"

	"github.com/tinylib/msgp/msgp"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

const bucketSettingsFile = ".metadata.bin"

// bucketName matches the directories that MinIO serves as buckets. It excludes lost+found and hidden ones.
var bucketName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{1,61}[A-Za-z0-9]$`)

// Buckets returns the sorted names of the buckets.
func (v *Volume) Buckets(ctx context.Context) ([]string, error) {
	return v.listBuckets(ctx, func(_, _ string) {})
}

// listBuckets is like Buckets, and calls ignored for each stray entry that could be taken for a
// bucket.
func (v *Volume) listBuckets(ctx context.Context, ignored func(name, reason string)) (names []string, err error) {
	for key, err := range v.sortedKeys(ctx, v.top, namesPerPass) {
		if err != nil {
			return nil, err
		}
		if !bucketName.MatchString(key) {
			continue
		}
		d := v.top.open(key)
		exists, err := v.hasBucket(d)
		d.close()
		switch {
		case err != nil:
			return nil, err
		case !exists && d.stray != "":
			ignored(key, d.stray)
		case !exists:
		case !object.WellFormedBucketName(key) && !v.hasKeys(ctx, key):
			ignored(key, "it has no objects, and its name does not follow the naming rules of S3")
		default:
			names = append(names, key)
		}
	}
	return names, ctx.Err()
}

// hasKeys reports whether a bucket has a key, or an item that might be one.
func (v *Volume) hasKeys(ctx context.Context, bucket string) bool {
	for range v.Walk(ctx, bucket, "") {
		return true
	}
	return false
}

// hasBucket applies the quorum rules to a bucket's directory. Walk reports a symbolic link.
func (v *Volume) hasBucket(d *directory) (exists bool, err error) {
	lists := make([][]*version, len(d.roots))
	for i, root := range d.roots {
		if root != nil {
			lists[i] = []*version{{deleteMarker: true}} // Both have a quorum of half the drives.
		}
	}
	for first := 0; first < len(lists); first += v.SetSize {
		end := first + v.SetSize
		chosen, ok := vote(lists[first:end], d.failures[first:end], v.healing[first:end])
		if chosen != nil || d.err != nil {
			return true, nil
		}
		if !ok || v.checkQuorum(d.failures) != nil {
			err = unreadable("too few drives agree on whether the bucket "+d.path+" exists", d.failures...)
		}
	}
	return false, err
}

// bucketSettings returns the documents of a bucket by their subresource, and its quota under "quota".
func (v *Volume) bucketSettings(ctx context.Context, name string) (map[string][]byte, error) {
	data, err := v.readSystemFile(ctx, BucketSettings, name+"/"+bucketSettingsFile)
	if data == nil { // A directory that was created by hand has none.
		return nil, err
	}
	if hasCORSField(data) {
		v.isSilo.Store(true)
	}
	return decodeBucketSettings(data)
}

// bucketSettingsHeader precedes the MessagePack map of a bucket's settings.
const bucketSettingsHeader = "\x01\x00\x01\x00"

// subresources maps the fields of a bucket's settings to the names of their documents.
var subresources = map[string]string{
	"PolicyConfigJSON": "policy", "NotificationConfigXML": "notification", "LifecycleConfigXML": "lifecycle",
	"ObjectLockConfigXML": "object-lock", "VersioningConfigXML": "versioning", "EncryptionConfigXML": "encryption",
	"TaggingConfigXML": "tagging", "QuotaConfigJSON": "quota", "ReplicationConfigXML": "replication",
	"BucketTargetsConfigJSON": targetsDocument, siloCORSField: "cors",
}

func decodeBucketSettings(data []byte) (map[string][]byte, error) {
	body, ok := bytes.CutPrefix(data, []byte(bucketSettingsHeader))
	if !ok {
		return nil, unsupported("its settings have an unknown format")
	}
	documents, d, locked := map[string][]byte{}, &decoder{rest: body}, false
	for field := range d.fields() {
		if name := subresources[field]; name != "" {
			if document := d.bytes(); len(document) > 0 {
				documents[name] = document
			}
		} else if field == "LockEnabled" {
			locked = next(d, msgp.ReadBoolBytes)
		}
	}
	switch {
	case d.err != nil:
		return nil, unreadable("its settings are malformed")
	case locked && documents["object-lock"] == nil:
		return nil, unsupported("its Object Lock setting has an old format")
	}
	return documents, nil
}

// BucketQuota returns the quota of a bucket in bytes, or zero if it has none.
func (v *Volume) BucketQuota(ctx context.Context, name string) (int64, error) {
	documents, err := v.bucketSettings(ctx, name)
	if documents["quota"] == nil {
		return 0, err
	}
	var q struct{ Quota, Size int64 } // Releases differ in which field they set.
	if json.Unmarshal(documents["quota"], &q) != nil {
		return 0, unreadable("its quota is malformed")
	}
	return max(cmp.Or(q.Size, q.Quota), 0), nil
}

// BucketCreated returns the time at which MinIO created a bucket, in Unix nanoseconds, or 0 if the
// bucket's settings do not have it.
func (v *Volume) BucketCreated(ctx context.Context, name string) (int64, error) {
	data, err := v.readSystemFile(ctx, BucketSettings, name+"/"+bucketSettingsFile)
	if data == nil {
		return 0, err
	}
	d := &decoder{rest: bytes.TrimPrefix(data, []byte(bucketSettingsHeader))}
	for field := range d.fields() {
		if field != "Created" {
			continue
		}
		created := next(d, msgp.ReadTimeBytes)
		if d.err == nil && created.Unix() > 0 {
			return created.UnixNano(), nil
		}
	}
	return 0, nil
}

// OmitSettings makes OpenBucket omit the documents of some subresources of a bucket. It must not be
// called concurrently with OpenBucket.
func (v *Volume) OmitSettings(bucket string, subresources ...string) {
	if v.omitted == nil {
		v.omitted = map[string][]string{}
	}
	v.omitted[bucket] = subresources
}

// OpenBucket reads the settings of a bucket that Buckets has returned.
func (v *Volume) OpenBucket(ctx context.Context, name string) (*remote.Bucket, error) {
	if !bucketName.MatchString(name) {
		return nil, errs.E(op, errs.NotFound, fmt.Sprintf("the volume has no bucket %.100q", name))
	}
	documents, err := v.bucketSettings(ctx, name)
	if err != nil {
		return nil, err
	}
	delete(documents, targetsDocument)
	for _, subresource := range v.omitted[name] {
		delete(documents, subresource)
	}
	var config struct{ Status string }
	if document := documents["versioning"]; document != nil && xml.Unmarshal(document, &config) != nil {
		return nil, unreadable("its versioning state is malformed")
	}
	return &remote.Bucket{
		Reader: &bucketReader{v, name, documents}, Name: name, MinIO: true, Silo: v.isSilo.Load(),
		Versioning: map[string]bucket.Versioning{"Enabled": bucket.Enabled, "Suspended": bucket.Suspended}[config.Status],
	}, nil
}

// bucketReader implements remote.Reader.
type bucketReader struct {
	volume    *Volume
	name      string
	documents map[string][]byte
}

func (b *bucketReader) Document(_ context.Context, subresource, _ string) ([]byte, error) {
	return b.documents[subresource], nil
}

func (b *bucketReader) KeysIn(ctx context.Context, r remote.Range) iter.Seq2[[]remote.Version, error] {
	return func(yield func([]remote.Version, error) bool) {
		previous := r.After
		for item := range b.volume.Walk(ctx, b.name, r.After) {
			switch versions := item.Versions; {
			case r.Until != "" && item.Key > r.Until:
				return
			case item.Err != nil && item.Key <= previous: // A directory has failed after some of its keys were listed.
				yield(nil, item.Err)
				return
			case item.Err != nil:
				versions = []remote.Version{{Key: item.Key, Err: item.Err}}
				fallthrough
			case len(versions) > 0:
				if previous = item.Key; !yield(versions, nil) {
					return
				}
			}
		}
		if err := ctx.Err(); err != nil {
			yield(nil, err)
		}
	}
}

func (b *bucketReader) ListKey(_ context.Context, key string) ([]remote.Version, error) {
	return b.volume.lookUp(b.name, key)
}

func (b *bucketReader) Current(_ context.Context, key string) (*remote.Version, error) {
	versions, err := b.volume.lookUp(b.name, key)
	if len(versions) == 0 {
		return nil, err
	}
	return &versions[0], nil
}

func (b *bucketReader) Exists(_ context.Context, key, id string) (bool, error) {
	versions, err := b.volume.lookUp(b.name, key)
	return slices.ContainsFunc(versions, func(v remote.Version) bool { return v.ID == id }), err
}

// CheckPermissions returns nil, because the files hide no attributes.
func (*bucketReader) CheckPermissions(context.Context, *remote.Version, bool) error { return nil }

func locate(v *remote.Version) (*located, error) {
	if x, ok := v.Handle.(*located); ok && !x.deleteMarker {
		return x, nil
	}
	return nil, cmp.Or(v.Err, errs.E(op, errs.Conflict, "the volume has changed since the version was listed"))
}

// Stat reads no data.
func (*bucketReader) Stat(_ context.Context, v *remote.Version) (*remote.Attributes, error) {
	x, err := locate(v)
	if err != nil {
		return nil, err
	}
	return x.attributes()
}

func (*bucketReader) Parts(_ context.Context, v *remote.Version) (parts []remote.Part, err error) {
	x, err := locate(v)
	if err != nil || v.PartCount() != len(x.parts) {
		return nil, err
	}
	for _, p := range x.parts {
		parts = append(parts, remote.Part{Number: int(p.number), Size: p.size})
	}
	return parts, nil
}

func (b *bucketReader) Open(ctx context.Context, v *remote.Version) (*remote.Object, error) {
	x, err := locate(v)
	if err != nil {
		return nil, err
	}
	o := &remote.Object{StrictETag: b.volume.hasStrictETag(x, v)}
	if o.Attributes, err = x.attributes(); err != nil {
		return nil, err
	}
	o.Checksum, o.Body = decodeChecksum([]byte(x.internal["crc"])), b.volume.newReader(ctx, x, !o.StrictETag)
	const note = "some objects have an ETag that is not a digest of their data; they were verified with MinIO's block checksums"
	switch {
	case o.StrictETag:
	case x.parityShards > 0:
		o.VerifiedBy = note + ", and with their parity shards as far as these are intact"
	default:
		o.VerifiedBy = note + " only, because they have no parity shards"
	}
	return o, nil
}

var digestETag = regexp.MustCompile(`^[0-9a-f]{32}(-[1-9][0-9]*)?$`)

// hasDigestETag reports whether the ETag must be the MD5 of the data or, if it ends with a count, of the
// parts' MD5s. A replica keeps any ETag of its source, and "-1" also marks the random ETag of a single
// PUT. Of the uncompressed objects, only multipart ones record their actual size.
func (x *version) hasDigestETag(count int) bool {
	if x.isCompressed() && (count > 0 || len(x.parts) > 1) {
		return false // The decommission of a pool gives such objects an ETag that is no digest of their data.
	}
	return digestETag.MatchString(x.etag()) &&
		(count == 0 && len(x.etag()) == 32 || count == len(x.parts) && (count > 1 || x.internal["actual-size"] != ""))
}

func (x *version) attributes() (*remote.Attributes, error) {
	h := make(http.Header, len(x.headers))
	for name, value := range x.headers {
		h.Set(name, value)
	}
	a, err := remote.ParseAttributes(h)
	tags, tagsErr := url.ParseQuery(h.Get("X-Amz-Tagging"))
	if err != nil || tagsErr != nil {
		return nil, unsupported("its Object Lock retention or its tags are invalid")
	}
	for name := range tags {
		a.Tags = append(a.Tags, metadata.Field{Name: name, Value: tags.Get(name)})
	}
	remote.SortFields(a.Tags)
	return a, nil
}

// decodeChecksum returns the checksum that the client has sent, or nil. It is stored as a varint of flags,
// the sum and, for a multipart object, the number of parts and their sums.
func decodeChecksum(b []byte) *metadata.Checksum {
	const algorithms, multipart, fullObject = 2 | 4 | 8 | 16 | 256, 64, 512
	flags, n := binary.Uvarint(b)
	algorithm := map[uint64]checksum.Algorithm{
		2: checksum.SHA256, 4: checksum.SHA1, 8: checksum.CRC32, 16: checksum.CRC32C, 256: checksum.CRC64NVME,
	}[flags&algorithms]
	if !algorithm.Valid() || len(b) < n+algorithm.Size() {
		return nil
	}
	sum := &metadata.Checksum{Algorithm: uint8(algorithm), Value: b[n:][:algorithm.Size()]}
	if parts, _ := binary.Uvarint(b[n+algorithm.Size():]); flags&multipart != 0 && flags&fullObject == 0 && algorithm.Permits(checksum.Composite) {
		sum.Composite, sum.Parts = true, uint32(parts)
	}
	return sum
}
