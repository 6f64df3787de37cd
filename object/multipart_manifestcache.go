package object

import (
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/lru"
)

// manifestCache is an LRU cache of decoded manifests. Its memory is limited to the equivalent of
// maxManifestParts parts; a part with transforms counts as more than one. The manifest of a data ID
// never changes.
type manifestCache struct {
	mu      sync.Mutex // guards entries
	entries lru.Cache[erasure.DataID, []manifestPart]
}

const (
	maxManifestParts = 100_000 // about 20 MB
	bytesPerPart     = 200     // the approximate memory of a part without transforms
)

func (m *manifestCache) get(id erasure.DataID) ([]manifestPart, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries.Get(id)
}

func (m *manifestCache) put(id erasure.DataID, parts []manifestPart) {
	size := len(parts)
	for i := range parts {
		for _, t := range parts[i].data.Transforms {
			size += 1 + len(t.Params)/bytesPerPart
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	// Even the largest manifest is cached, because each ranged read of its object needs it.
	m.entries.Add(id, parts, int64(min(size, maxManifestParts)), maxManifestParts)
}
