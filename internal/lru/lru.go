// Package lru provides a cache that is bounded by the total size of its entries.
//
// Unlike ristretto, it admits every entry at once and starts no goroutine, so its contents depend only
// on the order of the calls.
package lru

import "container/list"

// Cache drops its least recently used entries. The zero value is empty. A Cache is not safe for
// concurrent use.
type Cache[K comparable, V any] struct {
	order list.List // of *entry, most recently used first
	byKey map[K]*list.Element
	size  int64
}

type entry[K comparable, V any] struct {
	key   K
	value V
	size  int64
}

// Len returns the number of entries.
func (c *Cache[K, V]) Len() int { return len(c.byKey) }

// Contains reports whether the key has an entry, without marking it as used.
func (c *Cache[K, V]) Contains(key K) bool { return c.byKey[key] != nil }

// Peek returns the value of a key, without marking it as used.
func (c *Cache[K, V]) Peek(key K) (value V, ok bool) {
	element := c.byKey[key]
	if element == nil {
		return value, false
	}
	return element.Value.(*entry[K, V]).value, true
}

// Get returns the value of a key, and marks it as used.
func (c *Cache[K, V]) Get(key K) (value V, ok bool) {
	element := c.byKey[key]
	if element == nil {
		return value, false
	}
	c.order.MoveToFront(element)
	return element.Value.(*entry[K, V]).value, true
}

// Add stores a value, and drops entries until the total size is at most limit. A value that is larger
// than limit is not stored.
func (c *Cache[K, V]) Add(key K, value V, size, limit int64) {
	c.Remove(key)
	if size > limit {
		return
	}
	for c.size+size > limit {
		c.Remove(c.order.Back().Value.(*entry[K, V]).key)
	}

	if c.byKey == nil {
		c.byKey = make(map[K]*list.Element)
	}
	c.byKey[key] = c.order.PushFront(&entry[K, V]{key: key, value: value, size: size})
	c.size += size
}

// Remove drops the entry of a key, and returns its value.
func (c *Cache[K, V]) Remove(key K) (value V, ok bool) {
	element := c.byKey[key]
	if element == nil {
		return value, false
	}
	removed := c.order.Remove(element).(*entry[K, V])
	delete(c.byKey, key)
	c.size -= removed.size
	return removed.value, true
}
