package sse

import (
	"context"
	"strconv"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Location identifies the object that encrypted data belongs to.
type Location struct {
	Bucket   uint64 // bucket ID
	BucketAs string // the bucket's name, which is part of its ARN
	Key      string
}

// context returns the encryption context of the object data. It excludes the data ID, version and
// part number, because data is re-encoded without access to the key.
func (p *Location) context() crypt.Context {
	return crypt.Context{"bucket": strconv.FormatUint(p.Bucket, 10), "key": p.Key}
}

// encryption is the object.Transform that encrypts the data of one object or part.
type encryption struct {
	*crypt.Encrypter
	wrapped  []byte
	settings *Settings
	customer crypt.Key
}

// Record implements object.Transform. The fields of its Params are:
//
//	1  stored size of a segment
//	2  the header of the ciphertext (crypt.HeaderSize bytes)
//	3  the wrapped data key; absent for a customer-provided key
func (b *encryption) Record() metadata.Transform {
	p := fields.AppendUint(make([]byte, 0, 64+len(b.wrapped)), 1, crypt.SegmentSize)
	p = fields.AppendBytes(p, 2, b.Header())
	return metadata.Transform{Kind: object.TransformEncryption, Params: fields.AppendBytes(p, 3, b.wrapped)}
}

// Encrypt returns the transform for one object or part. customer is used only with the Customer
// method.
func (k *KeyManager) Encrypt(ctx context.Context, at Location, s *Settings, customer crypt.Key) (object.Transform, error) {
	key := customer
	var wrapped []byte
	if s.Method != Customer {
		var err error
		if key, wrapped, err = k.dataKey(ctx, &at, s); err != nil {
			return nil, err
		}
	}
	e, err := crypt.NewEncrypter(key, at.context(), crypt.SegmentSize)
	if err != nil {
		return nil, err
	}
	return &encryption{e, wrapped, s, customer}, nil
}

// Keeps implements object.ReusableTransform. It reports whether existing encrypted data can be
// reused as it is. That requires the same encryption method, and either the same customer key or a
// data key wrapped by the same master key. For an external KMS, the master key cannot be
// determined, so the data is not reused.
func (b *encryption) Keeps(of *object.Info, t metadata.Transform, _ int64) bool {
	was, err := Parse(of.Encryption)
	if err != nil || was == nil || t.Kind != object.TransformEncryption || was.Method != b.settings.Method {
		return false
	}
	if was.Method == Customer {
		return b.customer.Fits(was.Proof)
	}
	r, err := readRecord(t)
	if err != nil || was.KeyID != b.settings.KeyID || was.BucketKey != b.settings.BucketKey || was.Context.Encoded() != b.settings.Context.Encoded() {
		return false
	}
	has, err := crypt.SealedBy(r.wrapped)
	requiredKey, err2 := crypt.SealedBy(b.wrapped)
	return err == nil && err2 == nil && has == requiredKey
}

// Continues implements object.Continuer. The stored proof of a customer key differs for each
// request, so proofs cannot be compared. Continues instead checks the request's key against the
// proof stored with the object.
func (b *encryption) Continues(encryption []byte) bool {
	was, err := Parse(encryption)
	return err == nil && was != nil && was.Method == Customer && b.settings.Method == Customer && b.customer.Fits(was.Proof)
}

// encryptionRecord is the decoded form of the Params written by Record.
type encryptionRecord struct {
	segment         int
	header, wrapped []byte
}

func readRecord(t metadata.Transform) (r encryptionRecord, err error) {
	f := fields.Read(&format, t.Params)
	for f.Next() {
		switch f.Num {
		case 1:
			r.segment = int(f.Uint32())
		case 2:
			r.header = f.Bytes(crypt.HeaderSize)
		case 3:
			r.wrapped = f.Bytes(maxText)
		default:
			f.Unknown()
		}
	}
	return r, f.Err()
}

// WrappedKey returns the wrapped data key of stored object data. It returns nil if the data is not
// encrypted, or if the client holds the key.
func WrappedKey(d *metadata.Data) ([]byte, error) {
	for _, t := range d.Transforms {
		if t.Kind == object.TransformEncryption {
			r, err := readRecord(t)
			return r.wrapped, err
		}
	}
	return nil, nil
}

// Decrypt returns the object.Inverse that decrypts data that was stored with the transform t. size
// is the length of the plaintext in bytes.
func (k *KeyManager) Decrypt(
	ctx context.Context, at Location, s *Settings, customer crypt.Key, t metadata.Transform, size int64,
) (object.Inverse, error) {
	r, err := readRecord(t)
	if err == nil && s == nil {
		err = errs.E("sse.Decrypt", errs.Corrupt, "the object's encryption metadata is missing")
	}
	key := customer
	if err == nil && s.Method != Customer {
		key, err = k.unwrap(ctx, &at, s, r.wrapped)
	}
	if err != nil {
		return nil, err
	}
	d, err := crypt.NewDecrypter(key, at.context(), r.segment, r.header, size)
	if err != nil {
		return nil, err
	}
	d.Buffers = k.getBuffer
	return d, nil
}

// getBuffer implements crypt.Decrypter.Buffers.
func (k *KeyManager) getBuffer(size int) ([]byte, func()) {
	b := k.c.Buffers.Get(size)
	return b.Bytes()[:size], b.Release
}
