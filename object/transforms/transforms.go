// Package transforms chooses the compression and encryption of object data, and reverses them. It
// joins packages compress and sse for everything that reads or writes client bytes: S3 requests,
// replication, import, comparison, point-in-time restore and salvage.
//
// It does not authorize access, and does not parse requests.
package transforms

import (
	"context"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
)

// ErrCustomerKey means that data is encrypted with a customer-provided key that the caller did not
// supply.
var ErrCustomerKey = errs.E("transforms", errs.Unsupported, "it is encrypted with a customer-provided key (SSE-C)")

// Codec holds the compressor and the encryption keys of a process. If a field is nil, new data is
// not compressed, and data that needs the field is rejected with errs.Unsupported.
type Codec struct {
	Compression *compress.Compressor
	Encryption  *sse.KeyManager
}

func locationOf(b *bucket.Bucket, key string) sse.Location {
	return sse.Location{Bucket: b.ID, BucketAs: b.Name, Key: key}
}

// Unencrypted returns the transforms of one new object or part that is not encrypted.
func (c Codec) Unencrypted(b *bucket.Bucket) []object.Transform {
	if c.Compression == nil || !b.Config.Compresses() {
		return nil
	}
	return []object.Transform{c.Compression.Transform()}
}

// ForWrite returns the transforms of one new object or part. If settings is nil, the data is not
// encrypted, and is compressed if the bucket requires that. Encrypted data is never compressed,
// because its size would leak information about the content. customer is used only for SSE-C.
func (c Codec) ForWrite(ctx context.Context, b *bucket.Bucket, key string, settings *sse.Settings, customer crypt.Key) ([]object.Transform, error) {
	switch {
	case settings == nil:
		return c.Unencrypted(b), nil
	case c.Encryption == nil:
		return nil, errs.E("transforms", errs.Unsupported, "this endpoint does not support server-side encryption")
	case settings.Method == sse.Customer && customer.IsZero():
		return nil, ErrCustomerKey
	}
	t, err := c.Encryption.Encrypt(ctx, locationOf(b, key), settings, customer)
	if err != nil {
		return nil, err
	}
	return []object.Transform{t}, nil
}

// Inverter returns the inverter for the objects of bucket b. An object that uses SSE-C is decrypted
// with the customer key that matches it, and fails with ErrCustomerKey if there is none.
func (c Codec) Inverter(b *bucket.Bucket, customer ...crypt.Key) object.Inverter {
	return object.InverterFunc(func(ctx context.Context, of *object.Info, t metadata.Transform, size int64) (object.Inverse, error) {
		switch {
		case t.Kind == object.TransformCompression && c.Compression != nil:
			return c.Compression.Open(t, size)
		case t.Kind != object.TransformEncryption || c.Encryption == nil:
			return nil, errs.E("transforms", errs.Unsupported, "the object is stored in a format that this endpoint does not support")
		}
		settings, err := sse.Parse(of.Encryption)
		if err != nil {
			return nil, err
		}
		if settings == nil || settings.Method != sse.Customer {
			return c.Encryption.Decrypt(ctx, locationOf(b, of.Key), settings, crypt.Key{}, t, size)
		}
		for _, key := range customer {
			if !key.IsZero() && key.Fits(settings.Proof) {
				return c.Encryption.Decrypt(ctx, locationOf(b, of.Key), settings, key, t, size)
			}
		}
		return nil, ErrCustomerKey
	})
}
