package keys

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/sse"
)

const (
	// sampleLife is how long the result of one KMS call is reused for all objects with the same key
	// version.
	sampleLife = time.Minute
	maxSamples = 1024
	// versionPrefix is the length of the ciphertext prefix that differs between key versions, such as
	// Vault's "vault:v1:".
	versionPrefix = 9
)

// Checker is the part of the integrity check that verifies that the encryption keys of stored
// objects exist. It checks master keys and named keys for all object data. To limit the load on an
// external KMS, it unwraps only a sample of the data keys of each key version, and for a multipart
// object it checks only that the KMS key is listed in the configuration. It is safe for concurrent
// use.
type Checker struct {
	resolver *Resolver
	bucket   func(id uint64) (bucket.Bucket, bool)

	mu      sync.Mutex
	samples map[sampleKey]sample
}

type sampleKey struct {
	key     crypt.KMS
	version string
}

// sample is the result of a KMS call for one object.
type sample struct {
	err     error
	at      time.Time
	written int64 // The result applies only to objects that were written at this time or later.
}

// NewChecker returns a Checker. bucketByID looks up the bucket of a record.
func NewChecker(r *Resolver, bucketByID func(id uint64) (bucket.Bucket, bool)) *Checker {
	return &Checker{resolver: r, bucket: bucketByID, samples: map[sampleKey]sample{}}
}

// Check implements verify.KeyCheck.
func (c *Checker) Check(ctx context.Context, at *metadata.Address, v *metadata.Version) error {
	isPart := at.Kind == metadata.KindPart
	if !isPart && (at.Kind != metadata.KindObject || len(v.Encryption) == 0) {
		return nil
	}
	b, exists := c.bucket(at.Bucket)
	if !exists {
		return nil // The record awaits garbage collection.
	}
	var err error
	if isPart {
		err = c.checkPart(v)
	} else {
		err = c.checkObject(ctx, sse.Location{Bucket: b.ID, BucketAs: b.Name, Key: string(at.Key)}, v)
	}
	var missing *crypt.MissingKeyError
	if errs.Is(err, errs.NotFound) || errs.Is(err, errs.Corrupt) || errors.As(err, &missing) {
		return errs.E("keys.Check", errs.NotFound, fmt.Sprintf("bucket %s, key %q cannot be decrypted: %s", b.Name, at.Key, errs.Public(err)))
	}
	return err
}

func (c *Checker) checkObject(ctx context.Context, at sse.Location, v *metadata.Version) error {
	settings, err := sse.Parse(v.Encryption)
	if err != nil || settings.Method == sse.Customer {
		return err
	}
	if name := namedkeys.Name(settings.KeyID); v.Manifest != nil && name != "" && !c.resolver.IsExternal(name) {
		if _, err := c.resolver.Named.Ring(name); err != nil {
			return err
		}
	}
	for d := range v.Bodies {
		wrapped, err := sse.WrappedKey(d)
		if err != nil {
			return err
		}
		if wrapped == nil {
			continue
		}
		key, err := c.resolver.ForUnwrapping(settings.KeyID, wrapped)
		if err != nil {
			return err
		}
		if _, builtIn := key.(*crypt.Keyring); builtIn {
			_, err = key.Unwrap(ctx, wrapped, settings.WrapContext(at))
		} else {
			err = c.sample(ctx, key, wrapped, settings.WrapContext(at), cmp.Or(v.FirstModTime, v.ModTime))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkPart checks the key of one part of a multipart object. The part's record has no key ID, so
// the check passes if the master keys or any named key contain the key version.
func (c *Checker) checkPart(v *metadata.Version) error {
	if v.Data == nil {
		return nil
	}
	wrapped, err := sse.WrappedKey(v.Data)
	version, builtIn := crypt.WrappedBy(wrapped)
	if err != nil || !builtIn {
		return err
	}
	master, err := c.resolver.Master()
	if err != nil || master.Has(version) {
		return err
	}
	for _, name := range c.resolver.Named.Names() {
		if ring, err := c.resolver.Named.Ring(name); err == nil && ring.Has(version) {
			return nil
		}
	}
	return errs.E("keys", errs.NotFound, "key version "+version.String()+" is missing, and is needed to decrypt one of the object's parts")
}

// sample asks the KMS to unwrap a data key, and returns the error. If the KMS was recently asked
// about the same key version, sample returns that result instead.
//
// A Vault key that replaces another one starts with the same version numbers. A success therefore
// proves nothing about older objects, or about any object while ciphertexts of its version fail.
func (c *Checker) sample(ctx context.Context, key crypt.KMS, wrapped []byte, purpose crypt.Context, written int64) error {
	id := sampleKey{key, string(wrapped[:min(len(wrapped), versionPrefix)])}
	isVault := bytes.HasPrefix(wrapped, []byte("vault:"))
	c.mu.Lock()
	last := c.samples[id]
	c.mu.Unlock()
	if last.isRecent() && !last.isRejection() && written >= last.written {
		return last.err
	}

	_, err := key.Unwrap(ctx, wrapped, purpose)
	next := sample{err: err, at: time.Now(), written: math.MinInt64}
	if ctx.Err() != nil || next.isRejection() && !isVault {
		return err // The result applies only to this call.
	}
	if err == nil && isVault {
		next.written = written
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if last = c.samples[id]; err == nil && last.isRecent() && last.isRejection() {
		return nil
	}
	if len(c.samples) >= maxSamples {
		clear(c.samples)
	}
	c.samples[id] = next
	return err
}

func (s sample) isRecent() bool { return time.Since(s.at) < sampleLife }

// isRejection reports whether the KMS has the key, but could not decrypt the ciphertext with it.
func (s sample) isRejection() bool { return errs.Is(s.err, errs.Corrupt) }
