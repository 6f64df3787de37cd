package remote

import (
	"bytes"
	"sync"
)

// GrantCache keeps grants in decoded form. One grant lists up to 1,000 buckets, so decoding it for each
// of them would take quadratic time. The zero value is empty. It is safe for concurrent use.
type GrantCache struct{ byKey sync.Map }

// indexedGrant is an immutable grant with an index of its pairs.
type indexedGrant struct {
	*grant   // nil if the document is missing or damaged
	document []byte
	bySource map[string][]pair
}

// decode returns the grant in a document, which is nil if it does not exist. c may be nil.
func (c *GrantCache) decode(key string, document []byte) *indexedGrant {
	if c == nil {
		c = new(GrantCache)
	}
	if document == nil {
		c.byKey.Delete(key)
		return new(indexedGrant)
	}
	stored, _ := c.byKey.Load(key)
	if cached, ok := stored.(*indexedGrant); ok && bytes.Equal(cached.document, document) {
		return cached
	}
	g := &indexedGrant{document: document, bySource: map[string][]pair{}}
	if g.grant, _ = grants.Decode(key, document); g.grant != nil { // A damaged grant allows nothing.
		for _, p := range g.Pairs {
			g.bySource[p.Source] = append(g.bySource[p.Source], p)
		}
	}
	c.byKey.Store(key, g)
	return g
}
