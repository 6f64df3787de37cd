package auth

import (
	"crypto/subtle"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// keyCache caches signing keys, because deriving one costs four HMACs. A key is added only after a
// signature has been verified with it, so unauthenticated clients cannot fill the cache. Each key has
// one slot, and replaces the key that was there, so the cache needs no lock.
type keyCache [8192]atomic.Pointer[cachedKey]

type keyID struct {
	accessKeyID string
	scope       scope
}

// cachedKey includes the secret, so that a rotated secret does not match the old signing key.
type cachedKey struct {
	id     keyID
	secret string
	key    []byte
}

func (k *cachedKey) matches(id keyID, secret string) bool {
	return k != nil && k.id == id && subtle.ConstantTimeCompare([]byte(k.secret), []byte(secret)) == 1
}

func (c *keyCache) slot(id keyID) *atomic.Pointer[cachedKey] {
	var hash uint64
	for _, part := range [...]string{id.accessKeyID, id.scope.day, id.scope.region, id.scope.service} {
		hash = xxh3.HashStringSeed(part, hash)
	}
	return &c[hash%uint64(len(c))]
}

// derive returns the signing key, from the cache or computed.
func (c *keyCache) derive(accessKeyID, secret string, s scope) []byte {
	id := keyID{accessKeyID, s}
	if k := c.slot(id).Load(); k.matches(id, secret) {
		return k.key
	}
	return signingKey(secret, s)
}

// keep stores a key whose signature was verified.
func (c *keyCache) keep(accessKeyID, secret string, s scope, key []byte) {
	id := keyID{accessKeyID, s}
	if slot := c.slot(id); !slot.Load().matches(id, secret) {
		slot.Store(&cachedKey{id, secret, key})
	}
}
