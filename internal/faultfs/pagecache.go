package faultfs

import (
	"sync"
	"sync/atomic"
	"syscall"
)

// PageCache holds the faults of a drive's page cache. The zero value has every file, intact. It is
// safe for concurrent use.
type PageCache struct {
	// Empty makes every read that may not block miss.
	Empty atomic.Bool
	// Hits counts the reads that may not block and have succeeded.
	Hits atomic.Int64

	mu      sync.Mutex         // guards damaged
	damaged map[string][]int64 // offsets of the wrong bytes, by file
}

// Damage inverts a byte of a file in the cache, but not on the disk, until the file is evicted.
func (p *PageCache) Damage(name string, off int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.damaged == nil {
		p.damaged = map[string][]int64{}
	}
	p.damaged[name] = append(p.damaged[name], off)
}

// perform applies the faults to a call, which do performs.
func (p *PageCache) perform(c *Call, do func() error) error {
	if c.Op == ReadCached && p.Empty.Load() {
		return c.Fail(syscall.EAGAIN)
	}
	err := do()
	if c.Op == ReadCached && err == nil {
		p.Hits.Add(1)
	}
	if !c.Cached && c.Op != Evict {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if c.Op == Evict {
		delete(p.damaged, c.Path)
	}
	for _, off := range p.damaged[c.Path] {
		if at := off - c.Offset; at >= 0 && at < int64(c.n) {
			c.Data[at] ^= 0xff
		}
	}
	return err
}
