package iceberg

import (
	"sync"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/lru"
)

// maxCachedBytes limits the total size of the files in a metadataCache.
const maxCachedBytes = 2 * maxMetadataSize

// metadataCache holds recently parsed metadata by the SHA-256 of its file, so that the next
// request need not parse the file. It still reads and verifies the file.
type metadataCache struct {
	mu     sync.Mutex // guards byHash
	byHash lru.Cache[string, tablemeta.Metadata]
}

// add passes the ownership of m, which is the metadata of e, to the cache.
func (c *metadataCache) add(e *entry, m tablemeta.Metadata, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byHash.Add(string(e.Kind)+e.SHA256, m, int64(size), maxCachedBytes)
}

// take removes the metadata of e from the cache, so that the caller may change it. On a miss, it parses raw.
func (c *metadataCache) take(e *entry, raw []byte) (tablemeta.Metadata, error) {
	c.mu.Lock()
	cached, ok := c.byHash.Remove(string(e.Kind) + e.SHA256)
	c.mu.Unlock()
	if !ok {
		return parseMetadata(e.Kind, raw)
	}
	return cached, nil
}
