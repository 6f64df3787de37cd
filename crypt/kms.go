package crypt

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
)

// KMS wraps data keys with a master key that it never reveals. Implementations include Keyring,
// Vault's Transit engine and AWS KMS. Its methods must be safe for concurrent use.
type KMS interface {
	// Wrap encrypts a data key, so that it can be stored with the data that it protects.
	Wrap(ctx context.Context, key Key, c Context) ([]byte, error)
	// Unwrap decrypts a data key, even after the master key was rotated. The error is of kind
	// Corrupt if wrapped is damaged or the context differs, and Unavailable if the master key is
	// missing or unreachable.
	Unwrap(ctx context.Context, wrapped []byte, c Context) (Key, error)
}

var _ KMS = (*Keyring)(nil)

// Wrap encrypts a data key with the active key. It never blocks or fails.
func (r *Keyring) Wrap(_ context.Context, key Key, c Context) ([]byte, error) {
	return r.Seal(key.Bytes(), c), nil
}

// WrappedBy returns the ID of the key that wrapped a data key, if wrapped has the form that
// Keyring.Wrap produces.
func WrappedBy(wrapped []byte) (KeyID, bool) {
	id, err := SealedBy(wrapped)
	return id, err == nil && len(wrapped) == sealedHead+HeaderSize+KeySize+tagSize
}

// Unwrap decrypts a data key that was wrapped with any key of the ring.
func (r *Keyring) Unwrap(_ context.Context, wrapped []byte, c Context) (Key, error) {
	b, err := r.Open(wrapped, c)
	if err != nil {
		return Key{}, err
	}
	if len(b) != KeySize {
		return Key{}, errs.E("crypt.Unwrap", errs.Corrupt, "the decrypted value is not a valid data encryption key")
	}
	return KeyOf(b)
}
