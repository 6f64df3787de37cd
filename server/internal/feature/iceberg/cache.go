package iceberg

import (
	"sync"

	"github.com/ostraka/ostraka/server/internal/feature/iceberg/tablemeta"
)

// maxCachedBytes is the total size of the files in a metadataCache at which it is cleared.
const maxCachedBytes = 2 * maxMetadataSize

// metadataCache holds the results of recent commits by the SHA-256 of their files, so that the next
// commit need not parse the file. It still reads and verifies the file.
type metadataCache struct {
	mu     sync.Mutex // guards the fields below
	byHash map[string]cachedMetadata
	bytes  int
}

type cachedMetadata struct {
	metadata tablemeta.Metadata
	size     int
}

// add passes the ownership of m to the cache.
func (c *metadataCache) add(hash string, m tablemeta.Metadata, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += size; c.bytes > maxCachedBytes || c.byHash == nil {
		c.byHash, c.bytes = map[string]cachedMetadata{}, size
	}
	c.byHash[hash] = cachedMetadata{m, size}
}

// take removes metadata from the cache, so that the caller may change it. It returns nil on a miss.
func (c *metadataCache) take(hash string) tablemeta.Metadata {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.byHash[hash]
	delete(c.byHash, hash)
	c.bytes -= cached.size
	return cached.metadata
}
