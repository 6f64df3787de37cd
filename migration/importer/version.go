package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" // ETags are MD5 sums.
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/object/transforms"
)

const abortTimeout = 30 * time.Second

// transfer is the copy of one version's data. It is the reader of that data.
type transfer struct {
	*copier
	ctx        context.Context
	local      object.Bucket // the revision of copier.Local whose defaults apply
	version    *remote.Version
	origin     *object.Origin
	source     *remote.Object
	encryption *sse.Settings // nil if the copy is not encrypted
	read       *int64        // see keyFunc
	sum        *xxh3.Hasher  // of the data so far, for readAgain
}

// copyVersion stores a version or delete marker. The data is verified before the commit.
func (c *copier) copyVersion(ctx context.Context, v *remote.Version, origin *object.Origin, read *int64) error {
	if v.DeleteMarker {
		status, err := c.markerStatus(ctx, v)
		if err != nil {
			return err
		}
		c.selectReplication(origin, v, status)
		_, err = c.Objects.Delete(ctx, c.Local, v.Key, object.DeleteOptions{Owner: c.Local.Owner, Origin: origin})
		return err
	}
	parts, err := c.Source.Parts(ctx, v)
	if err != nil {
		return err
	}
	t := &transfer{copier: c, ctx: ctx, local: c.Local, version: v, origin: origin, read: read, sum: xxh3.New()}
	// A pass can take days, and the store rejects data that was prepared for an earlier default encryption.
	if b, err := c.Objects.HeadBucket(ctx, c.Local.Name); err == nil && b.ID == c.Local.ID {
		t.local = b
	}
	if t.source, err = c.Source.Open(ctx, v); err != nil {
		return err
	}
	defer t.source.Close()
	origin.Lock = t.source.LocalLock()
	c.selectReplication(origin, v, cmp.Or(v.ReplicationStatus, t.source.ReplicationStatus))
	var note string
	if t.encryption, note, err = encryptionFor(c.Encryption, &t.local, t.source.Attributes); err != nil {
		return err
	}
	for _, text := range []string{note, classNote(t.source.Attributes), eventHoldNote(t.source.Attributes), partsNote(v, parts)} {
		if text != "" {
			c.progress.note(text)
		}
	}
	switch {
	case parts != nil:
		err = t.upload(parts, true)
	case v.Size > object.MaxPutSize:
		err = t.upload(evenParts(v.Size), false)
	default:
		err = t.put()
	}
	if err != nil && t.source.Err() != nil {
		return t.source.Err() // Package object reports only that the body is incomplete.
	}
	return err
}

func classNote(a *remote.Attributes) string {
	if object.ValidClass(a.Class) {
		return ""
	}
	return fmt.Sprintf("objects of the storage class %.64q are stored as STANDARD", a.Class)
}

func eventHoldNote(a *remote.Attributes) string {
	if !a.EventHold {
		return ""
	}
	return "versions under an Object Lock event hold have a legal hold instead; " +
		"before you remove it, extend their retention by the event hold's duration"
}

func partsNote(v *remote.Version, parts []remote.Part) string {
	if parts != nil || v.PartCount() < 2 {
		return ""
	}
	return "the remote does not report the part sizes of some multipart objects; the copies keep their ETags, but not their part boundaries"
}

// evenParts divides an object that is too large for a single PUT, as MinIO allows.
func evenParts(size int64) (parts []remote.Part) {
	each := max(1<<30, size/object.MaxParts+1)
	for left := size; left > 0; left -= each {
		parts = append(parts, remote.Part{Number: len(parts) + 1, Size: min(left, each)})
	}
	return parts
}

// encryptionFor returns the encryption of a copy: the source's method, or else the bucket's default. If
// the source's KMS key has no namesake here, it selects the default key and returns a note.
func encryptionFor(keeper *sse.KeyManager, b *bucket.Bucket, a *remote.Attributes) (*sse.Settings, string, error) {
	fallback := cmp.Or(b.Config.Encryption(), &bucket.Encryption{})
	switch method := cmp.Or(a.Encryption, fallback.Algorithm); {
	case method == "":
		return nil, "", nil
	case method == bucket.AES256:
		return &sse.Settings{Method: sse.S3}, "", nil
	case a.Encryption == "":
		return &sse.Settings{Method: sse.KMS, KeyID: fallback.KeyID, BucketKey: true}, "", nil
	}
	id, note, err := localKey(keeper, a.KMSKey)
	return &sse.Settings{Method: sse.KMS, KeyID: id, BucketKey: true}, note, err
}

// localKey returns the ID of the key that has the name of a remote's KMS key. If there is none, it returns
// "", which selects the default key, and a note. Only the configuration decides this: if an external KMS
// fails or has lost the key, the copy fails too, and is retried.
func localKey(keeper *sse.KeyManager, remoteKey string) (id, note string, err error) {
	name := remoteKey
	if strings.HasPrefix(name, "arn:") { // arn:aws:kms:NAME (MinIO) or arn:aws:kms:REGION:ACCOUNT:key/NAME
		name = strings.TrimPrefix(name[strings.LastIndex(name, ":")+1:], "key/")
	}
	if name = strings.TrimPrefix(name, "alias/"); name == "" || name == "aws/s3" {
		return "", "", nil
	}
	err = keeper.CheckKey(name)
	if errs.Is(err, errs.NotFound) || errs.Is(err, errs.Invalid) {
		return "", fmt.Sprintf("this store has no encryption key named %.200q, so the default key is used instead", name), nil
	}
	return name, "", err
}

// Read reads the source's data within the bandwidth limit.
func (t *transfer) Read(p []byte) (int, error) {
	n, err := t.limited(t.ctx, t.source).Read(p)
	_, _ = t.sum.Write(p[:n]) // A hash never fails.
	*t.read += int64(n)
	t.progress.addRead(int64(n))
	return n, err
}

// limited returns a reader that reads source within the bandwidth limit.
func (c *copier) limited(ctx context.Context, source io.Reader) io.Reader {
	if c.limiter == nil {
		return source
	}
	return bandwidth.Reader(ctx, source, c.limiter.Wait)
}

// transforms returns the transforms of the object, or of one part.
func (t *transfer) transforms() ([]object.Transform, error) {
	codec := transforms.Codec{Compression: t.Compression, Encryption: t.Encryption}
	return codec.ForWrite(t.ctx, &t.local, t.version.Key, t.encryption, crypt.Key{})
}

func (t *transfer) encodedEncryption() []byte {
	if t.encryption == nil {
		return nil
	}
	return t.encryption.Encode()
}

var errTwoReads = errs.E(op, errs.Corrupt, "two reads of the same object from the remote returned different data")

// damaged returns the error for data that does not match a digest.
func (t *transfer) damaged(digest string) error {
	if t.source.StrictETag || t.source.VerifiedBy != "" { // The data comes from local disks, not from a network.
		return &errs.Error{Op: op, Kind: errs.Corrupt, Msg: "the stored data does not match its " + digest, Err: remote.ErrPermanent}
	}
	return errs.E(op, errs.Corrupt, "the data that the remote serves does not match its "+digest)
}

// put copies the version as a single part.
func (t *transfer) put() error {
	a := t.source.Attributes
	o := object.PutOptions{
		Size: t.version.Size, Headers: a.Headers, Meta: a.Meta, Tags: a.Tags, Class: compare.LocalClass(a.Class), Owner: t.local.Owner,
		Encryption: t.encodedEncryption(), Origin: t.origin,
	}
	hasChecksum := a.Checksum != nil && !a.Checksum.Composite
	if hasChecksum {
		o.Checksums = []checksum.Algorithm{checksum.Algorithm(a.Checksum.Algorithm)}
	}
	o.Verify = func(sums object.Sums) error {
		checksumDiffers := hasChecksum && !bytes.Equal(sums.Checksums[0].Value, a.Checksum.Value)
		switch {
		case checksumDiffers && len(sums.MD5) > 0 && hex.EncodeToString(sums.MD5) == t.version.ETag:
			// MinIO's last releases store a wrong checksum for the copy of a compressed object.
			t.progress.note("some objects match their ETag, but not their stored checksum; their copies have the correct checksum instead")
		case checksumDiffers:
			return t.damaged("checksum")
		case !hasChecksum || t.source.StrictETag:
			return t.verifyMD5(sums.MD5)
		}
		return nil
	}
	var err error
	if o.Transforms, err = t.transforms(); err == nil {
		_, err = t.Objects.Put(t.ctx, t.local, t.version.Key, t, o)
	}
	return err
}

// verifyMD5 checks data without a checksum against the ETag. The ETag of an encrypted or multipart object
// need not be an MD5, so if such an ETag does not match, the data is read a second time.
func (t *transfer) verifyMD5(sum []byte) error {
	switch etag, err := hex.DecodeString(t.version.ETag); {
	case err == nil && bytes.Equal(etag, sum):
		return nil
	case t.source.StrictETag:
		return t.damaged("ETag")
	case err == nil && len(etag) == md5.Size && t.source.Encryption == "" && t.source.VerifiedBy == "":
		return t.damaged("ETag")
	}
	return t.readAgain()
}

// readAgain checks that a second read of the source returns the same data as the first, unless the
// source verifies its data.
func (t *transfer) readAgain() error {
	if t.version.Size == 0 {
		return nil
	}
	if t.source.VerifiedBy != "" {
		t.progress.note(t.source.VerifiedBy)
		return nil
	}
	source, err := t.Source.Open(t.ctx, t.version)
	if err != nil {
		return err
	}
	defer source.Close()
	sum := xxh3.New()
	if _, err := io.Copy(sum, t.limited(t.ctx, source)); err != nil {
		return err
	}
	if sum.Sum128() != t.sum.Sum128() {
		return errTwoReads
	}
	t.progress.note("some objects were verified by reading them twice, because they have no checksum and their ETag is not an MD5 of their data")
	return nil
}

// upload copies the version as a multipart object. original reports that parts are the source's parts.
func (t *transfer) upload(parts []remote.Part, original bool) (err error) {
	a, key := t.source.Attributes, t.version.Key
	o := object.UploadOptions{
		Headers: a.Headers, Meta: a.Meta, Tags: a.Tags, Class: compare.LocalClass(a.Class), Owner: t.local.Owner, Encryption: t.encodedEncryption(),
	}
	if sum := a.Checksum; sum != nil {
		algorithm, kind := checksum.Algorithm(sum.Algorithm), checksum.FullObject
		if sum.Composite {
			kind = checksum.Composite
		}
		if algorithm.Permits(kind) && (original || !sum.Composite) {
			o.ChecksumAlgorithm, o.ChecksumType = algorithm, kind
		} else {
			t.progress.note("some multipart objects have a CRC64NVME checksum instead of their original one")
		}
	}
	upload, err := t.Objects.CreateUpload(t.ctx, t.local, key, o)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), abortTimeout)
			defer cancel()
			_ = t.Objects.AbortUpload(ctx, t.local, key, upload.UploadID) // Otherwise the next pass aborts it.
		}
	}()
	// The ETag is the MD5 of the parts' MD5s or, if the source has no parts, of the data.
	digest, body := md5.New(), io.Reader(t)
	partDigests := digest
	if !original {
		body, partDigests = io.TeeReader(t, digest), nil
	}
	list, err := t.putParts(&upload, parts, body, partDigests)
	if err != nil {
		return err
	}
	complete := object.CompleteOptions{Origin: t.origin}
	switch {
	case original && fmt.Sprintf("%x-%d", digest.Sum(nil), len(parts)) == t.version.ETag:
	case t.source.StrictETag && original:
		err = t.damaged("ETag")
	case o.ChecksumAlgorithm != checksum.None && !t.source.StrictETag:
		complete.Checksum, complete.ChecksumType = a.Checksum, o.ChecksumType
	case !original:
		err = t.verifyMD5(digest.Sum(nil))
	default:
		err = t.readAgain() // Not every store computes the ETag of a multipart object as AWS does.
	}
	if err != nil {
		return err
	}
	if _, err = t.Objects.CompleteUpload(t.ctx, t.local, key, upload.UploadID, list, complete); errors.Is(err, object.ErrBadDigest) {
		return t.damaged("checksum")
	}
	return err
}

// putParts stores the parts, which body holds in sequence. It writes their MD5s to digests unless it is nil.
func (t *transfer) putParts(upload *object.Upload, parts []remote.Part, body io.Reader, digests hash.Hash) (list []object.CompletedPart, err error) {
	o := object.PartOptions{
		Checksums: []checksum.Algorithm{cmp.Or(upload.ChecksumAlgorithm, checksum.Default)},
		DrawnETag: t.encryption != nil && t.encryption.Method != sse.S3,
	}
	if digests != nil {
		o.Verify = func(sums object.Sums) error {
			_, err := digests.Write(sums.MD5)
			return err
		}
	}
	for _, part := range parts {
		o.Size = part.Size
		if o.Transforms, err = t.transforms(); err != nil {
			return nil, err
		}
		stored, err := t.Objects.PutPart(t.ctx, t.local, upload.Key, upload.UploadID, part.Number, io.LimitReader(body, part.Size), o)
		if err != nil {
			return nil, err
		}
		list = append(list, object.CompletedPart{Number: part.Number, ETag: stored.ETag, Checksums: stored.Checksums})
	}
	return list, nil
}
