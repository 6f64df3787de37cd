package crypt

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"slices"
)

// fingerprintSize is the length of a fingerprint's MAC, in bytes.
const fingerprintSize = 16

// Fingerprint returns a text that identifies a secret in a context. It consists of the ID of the active
// master key and a MAC under that key, so it reveals nothing about the secret without the master key.
func (r *Keyring) Fingerprint(secret []byte, c Context) string {
	return r.keys[r.use].fingerprint(secret, c)
}

// HasFingerprint reports whether Fingerprint returned fingerprint for the same secret and context, while
// any key of the ring was active.
func (r *Keyring) HasFingerprint(secret []byte, c Context, fingerprint string) bool {
	raw, err := base64.RawURLEncoding.DecodeString(fingerprint)
	if err != nil || len(raw) != len(KeyID{})+fingerprintSize {
		return false
	}
	i := r.find(KeyID(raw))
	return i >= 0 && subtle.ConstantTimeCompare([]byte(r.keys[i].fingerprint(secret, c)), []byte(fingerprint)) == 1
}

func (k *masterKey) fingerprint(secret []byte, c Context) string {
	mac := hmac.New(sha256.New, k.key.derive(nil, "ostraka fingerprint "+c.encode(), sha256.Size))
	mac.Write(secret)
	return base64.RawURLEncoding.EncodeToString(slices.Concat(k.id[:], mac.Sum(nil)[:fingerprintSize]))
}
