package iceberg

import (
	"sync"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
)

// maxCachedBytes is the total size of the files in a metadataCache at which it is cleared.
const maxCachedBytes = 2 * maxMetadataSize

// metadataCache holds recently parsed metadata by the SHA-256 of its file, so that the next
// request need not parse the file. It still reads and verifies the file.
type metadataCache struct {
	mu     sync.Mutex // guards the fields below
	byHash map[string]cachedMetadata
	bytes  int
}

type cachedMetadata struct {
	metadata tablemeta.Metadata
	size     int
}

// add passes the ownership of m, which is the metadata of e, to the cache.
func (c *metadataCache) add(e *entry, m tablemeta.Metadata, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hash := string(e.Kind) + e.SHA256
	if c.bytes += size - c.byHash[hash].size; c.bytes > maxCachedBytes || c.byHash == nil {
		c.byHash, c.bytes = map[string]cachedMetadata{}, size
	}
	c.byHash[hash] = cachedMetadata{m, size}
}

// take removes the metadata of e from the cache, so that the caller may change it. On a miss, it parses raw.
func (c *metadataCache) take(e *entry, raw []byte) (tablemeta.Metadata, error) {
	c.mu.Lock()
	hash := string(e.Kind) + e.SHA256
	cached := c.byHash[hash]
	delete(c.byHash, hash)
	c.bytes -= cached.size
	c.mu.Unlock()
	if cached.metadata == nil {
		return parseMetadata(e.Kind, raw)
	}
	return cached.metadata, nil
}
