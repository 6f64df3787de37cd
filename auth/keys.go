package auth

import (
	"crypto/subtle"
	"sync"
)

// keyCacheSize is the maximum number of signing keys in each of keyCache's two maps.
const keyCacheSize = 1024

// keyCache caches signing keys, because deriving one costs four HMACs. A key is added only after a
// signature has been verified with it, so unauthenticated clients cannot fill the cache. New keys
// go into the young map. When that is full, it becomes the old map, and the previous old map is
// discarded.
type keyCache struct {
	mu    sync.Mutex // guards young and old
	young map[keyID]cachedKey
	old   map[keyID]cachedKey
}

type keyID struct {
	accessKeyID string
	scope       scope
}

// cachedKey includes the secret, so that a rotated secret does not match the old signing key.
type cachedKey struct {
	secret string
	key    []byte
}

// derive returns the signing key, from the cache or computed.
func (c *keyCache) derive(accessKeyID, secret string, s scope) []byte {
	id := keyID{accessKeyID, s}
	c.mu.Lock()
	k, ok := c.young[id]
	if !ok {
		k, ok = c.old[id]
	}
	c.mu.Unlock()
	if ok && subtle.ConstantTimeCompare([]byte(k.secret), []byte(secret)) == 1 {
		return k.key
	}
	return signingKey(secret, s)
}

// keep stores a key whose signature was verified.
func (c *keyCache) keep(accessKeyID, secret string, s scope, key []byte) {
	id := keyID{accessKeyID, s}
	c.mu.Lock()
	defer c.mu.Unlock()
	if k, ok := c.young[id]; ok && k.secret == secret {
		return
	}
	if c.young == nil || len(c.young) >= keyCacheSize {
		c.old, c.young = c.young, make(map[keyID]cachedKey)
	}
	c.young[id] = cachedKey{secret, key}
}
