package sse

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/bufpool"
)

const (
	keyCacheTime  = time.Minute      // how long a data key is cached
	maxCachedKeys = 4096             // limit on cached data keys, both new and unwrapped
	kmsTimeout    = 30 * time.Second // timeout of a KMS call, independent of the waiting requests
)

// Config configures a KeyManager.
type Config struct {
	// Master returns the KMS that wraps data keys for a key ID (Settings.KeyID). The empty ID
	// selects the SSE-S3 master key. The result is used in cache keys, so it must be comparable,
	// and must be a different value once a new wrapping key is in use. Master returns a NotFound
	// error for an unknown ID.
	Master func(id string) (crypt.KMS, error)
	// Unwrapper, if set, returns the KMS that wrapped the given data key, which may differ from the
	// KMS that Master currently returns for the same ID. If Unwrapper is nil, Master is used.
	Unwrapper func(id string, wrapped []byte) (crypt.KMS, error)
	Buffers   *bufpool.Pool // if nil, a new pool is created
	// MaxWaiting limits the callers that wait for an external KMS, so that they cannot fill the
	// server's request slots. If it is zero, there is no limit.
	MaxWaiting int
}

// KeyManager encrypts and decrypts object data. It caches data keys for up to a minute, so that
// many small objects do not each need a KMS call. It is safe for concurrent use.
type KeyManager struct {
	c        Config
	external *externalCalls

	mu     sync.Mutex // guards the fields below
	cached map[cacheKey]*cacheEntry
	// builtIn holds the key IDs whose last new data key was wrapped by a built-in key. A gateway has
	// no other way to tell them from the keys of an external KMS.
	builtIn map[string]bool
}

// cacheKey is the cache key for a data key.
type cacheKey struct {
	by      crypt.KMS
	context string
	wrapped string // the wrapped key to unwrap, or "" to generate a new data key
}

// cacheEntry is a cached data key. The fields below done are valid once it is closed.
type cacheEntry struct {
	started time.Time
	done    chan struct{}
	key     crypt.Key
	wrapped []byte
	err     error
}

// New returns a KeyManager.
func New(c Config) *KeyManager {
	if c.Buffers == nil {
		c.Buffers = bufpool.New(bufpool.Options{})
	}
	if c.Unwrapper == nil {
		c.Unwrapper = func(id string, _ []byte) (crypt.KMS, error) { return c.Master(id) }
	}
	return &KeyManager{c: c, external: newExternalCalls(c.MaxWaiting), cached: map[cacheKey]*cacheEntry{}, builtIn: map[string]bool{}}
}

// CheckKey returns a NotFound error if no key has the given ID. It does not contact an external
// KMS, so the result does not depend on the state of that service. On a gateway, it returns nil.
func (k *KeyManager) CheckKey(id string) error {
	_, err := k.c.Master(id)
	return err
}

const (
	purpose       = "objects"    // value of the "purpose" entry in the wrapping context of SSE-S3 data keys
	arnContextKey = "aws:s3:arn" // the context entry that binds an SSE-KMS data key to its resource
)

// WrapsDataKey reports whether c is the wrapping context of an object's data key. The master keys
// also wrap other secrets, with other contexts.
func WrapsDataKey(c crypt.Context) bool { return c["purpose"] == purpose || c[arnContextKey] != "" }

// context returns the wrapping context for an object's data key. For SSE-KMS it matches AWS's, so
// that policies in an external KMS can refer to it.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/UsingKMSEncryption.html#encryption-context
func (s *Settings) context(at *Location) crypt.Context {
	if s.Method == S3 {
		return crypt.Context{"purpose": purpose, "bucket": at.context()["bucket"]}
	}
	c := maps.Clone(s.Context)
	if c == nil {
		c = crypt.Context{}
	}
	c[arnContextKey] = "arn:aws:s3:::" + at.BucketAs
	if !s.BucketKey {
		c[arnContextKey] += "/" + at.Key
	}
	return c
}

// WrapContext returns the context that the data key of an object is wrapped with.
func (s *Settings) WrapContext(at Location) crypt.Context { return s.context(&at) }

// dataKey returns a data key for new data, and its wrapped form.
func (k *KeyManager) dataKey(ctx context.Context, at *Location, s *Settings) (crypt.Key, []byte, error) {
	by, err := k.c.Master(s.KeyID)
	if err != nil {
		return crypt.Key{}, nil, err
	}
	c := s.context(at)
	_, isLocal := by.(*crypt.Keyring)
	wrap := func(ctx context.Context) (key crypt.Key, wrapped []byte, err error) {
		key = crypt.NewKey()
		wrapped, err = by.Wrap(ctx, key, c)
		if err == nil && !isLocal {
			k.recordWrapper(s.KeyID, wrapped)
		}
		return key, wrapped, err
	}
	isExternal := !isLocal && !k.isBuiltIn(s.KeyID)
	switch {
	case s.Method != KMS || s.BucketKey:
		return k.cachedKey(ctx, cacheKey{by: by, context: c.Encoded()}, isExternal, wrap)
	case !isExternal:
		return wrap(ctx)
	}

	leave, err := k.external.enter(ctx)
	if err != nil {
		return crypt.Key{}, nil, err
	}
	defer leave()
	return k.external.call(ctx, wrap)
}

// recordWrapper records which kind of key has produced a wrapped data key.
func (k *KeyManager) recordWrapper(id string, wrapped []byte) {
	_, builtIn := crypt.WrappedBy(wrapped)
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.builtIn) >= maxCachedKeys {
		clear(k.builtIn)
	}
	k.builtIn[id] = builtIn
}

func (k *KeyManager) isBuiltIn(id string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return id == "" || k.builtIn[id]
}

// unwrap unwraps a data key.
func (k *KeyManager) unwrap(ctx context.Context, at *Location, s *Settings, wrapped []byte) (crypt.Key, error) {
	by, err := k.c.Unwrapper(s.KeyID, wrapped)
	if err != nil {
		return crypt.Key{}, err
	}
	c := s.context(at)
	if ring, ok := by.(*crypt.Keyring); ok {
		// Unwrapping with a local keyring is as fast as a cache lookup.
		return ring.Unwrap(ctx, wrapped, c)
	}
	_, builtIn := crypt.WrappedBy(wrapped)
	key, _, err := k.cachedKey(ctx, cacheKey{by, c.Encoded(), string(wrapped)}, !builtIn, func(ctx context.Context) (crypt.Key, []byte, error) {
		key, err := by.Unwrap(ctx, wrapped, c)
		return key, nil, err
	})
	return key, err
}

// keyCall is a call to a KMS. It returns a data key, and its wrapped form if the key is new.
type keyCall func(context.Context) (crypt.Key, []byte, error)

// cachedKey returns the cached key for q, or calls f to get it. Concurrent callers share one call.
func (k *KeyManager) cachedKey(ctx context.Context, q cacheKey, isExternal bool, f keyCall) (crypt.Key, []byte, error) {
	if a := k.completed(q); a != nil {
		return a.key, a.wrapped, a.err
	}
	if isExternal {
		leave, err := k.external.enter(ctx)
		if err != nil {
			return crypt.Key{}, nil, err
		}
		defer leave()
	}

	a, created := k.find(q)
	if created {
		go k.fill(context.WithoutCancel(ctx), q, a, isExternal, f) // It may outlive the first caller.
	} else if isExternal {
		if err := k.external.await(ctx, a); err != nil {
			return crypt.Key{}, nil, err
		}
	}
	select {
	case <-a.done:
		return a.key, a.wrapped, a.err
	case <-ctx.Done():
		return crypt.Key{}, nil, ctx.Err()
	}
}

// fill completes a new cache entry within kmsTimeout.
func (k *KeyManager) fill(ctx context.Context, q cacheKey, a *cacheEntry, isExternal bool, f keyCall) {
	ctx, cancel := context.WithTimeout(ctx, kmsTimeout)
	defer cancel()
	if isExternal {
		a.key, a.wrapped, a.err = k.external.call(ctx, f)
	} else {
		a.key, a.wrapped, a.err = f(ctx)
	}
	if a.err == nil {
		time.AfterFunc(keyCacheTime, func() { k.evict(q, a) })
	} else {
		k.evict(q, a) // do not cache errors
	}
	close(a.done)
}

// completed returns the cache entry for q, or nil if there is none or its call is still running.
func (k *KeyManager) completed(q cacheKey) *cacheEntry {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.cached[q]
	if a == nil {
		return nil
	}
	select {
	case <-a.done:
		return a
	default:
		return nil
	}
}

// find returns the cache entry for q. If it created the entry, created is true and the caller must
// fill it in.
func (k *KeyManager) find(q cacheKey) (a *cacheEntry, created bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if a := k.cached[q]; a != nil {
		return a, false
	}
	if len(k.cached) >= maxCachedKeys {
		clear(k.cached)
	}
	a = &cacheEntry{started: time.Now(), done: make(chan struct{})}
	k.cached[q] = a
	return a, true
}

func (k *KeyManager) evict(q cacheKey, a *cacheEntry) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cached[q] == a {
		delete(k.cached, q)
	}
}
