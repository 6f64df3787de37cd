package erasure

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/bufpool"
)

// This file sends the blocks that are already in memory. They need no prefetching or hedging, so the
// caller's goroutine reads, verifies and writes them through one buffer, which stays in the CPU's
// cache. It never opens a shard or waits for a disk. At the first block that is absent or damaged, it
// leaves the rest of the range to the segments.

// cachedSender is the state of one call of download.sendCached.
type cachedSender struct {
	*download
	sources []CachedSource // by data shard; nil if the range has no block of that shard
	buf     *bufpool.Buf   // nil until a block is read
}

// sendCached writes a prefix of the range, which may be empty. It returns only the writer's errors.
func (d *download) sendCached(ctx context.Context) error {
	if len(d.ahead) > 0 {
		return nil
	}
	s := cachedSender{download: d}
	defer s.release()
	if !s.acquireSources() {
		return nil
	}
	if d.flow != nil {
		d.flow.meter.Force(MinReadMemory)
		defer d.flow.meter.Give(MinReadMemory)
	}

	// The client's speed is measured over as many bytes as a first segment has, because the socket's
	// buffer absorbs single blocks.
	from := d.sent
	began := time.Now()
	for d.sent < d.end && ctx.Err() == nil && d.r.ctx.Err() == nil {
		if sent, err := s.sendBlock(); !sent {
			return err
		}
		if d.sent-from >= startBytes || d.sent == d.end {
			d.observe(d.sent-from, time.Since(began))
			from = d.sent
			began = time.Now()
		}
	}
	return nil
}

// acquireSources reports whether all data shards of the range are open CachedSources.
func (s *cachedSender) acquireSources() bool {
	r := s.r
	first := r.blockAt(s.sent)
	last := min(r.blockAt(s.end-1), first+r.g.k-1)
	for block := first; block <= last; block++ {
		x := r.shards[block%r.g.k]
		src, _ := r.ready(x) // The segments handle a shard that has failed.
		if src == nil {
			return false
		}
		cached, ok := src.(CachedSource)
		if !ok {
			r.done(x)
			return false
		}
		if s.sources == nil {
			s.sources = make([]CachedSource, r.g.k)
		}
		s.sources[x.index] = cached
	}
	return true
}

func (s *cachedSender) release() {
	s.releaseBuffer()
	for j, src := range s.sources {
		if src != nil {
			s.r.done(s.r.shards[j])
		}
	}
}

func (s *cachedSender) releaseBuffer() {
	if s.buf != nil {
		s.buf.Release()
		s.buf = nil
	}
}

// sendBlock writes the requested part of the next block, and reports whether it did.
func (s *cachedSender) sendBlock() (sent bool, err error) {
	r := s.r
	block := r.blockAt(s.sent)
	stripe := block / r.g.k
	shard := block % r.g.k

	var p []byte
	if hit, ok := r.lookUpBlock(stripe, shard); ok {
		defer hit.release()
		s.releaseBuffer() // The budget covers only one block.
		p = hit.p
	} else if p = s.readBlock(stripe, shard); p == nil {
		return false, nil
	} else if r.o.Cache != nil {
		r.o.Cache.Put(r.c.Data, r.c.Index, uint32(block), p)
	}

	start := r.g.bodyOff(stripe, shard)
	p = p[s.sent-start : min(s.end-start, int64(len(p)))]
	if err := writeFull(s.w, p); err != nil {
		return false, err
	}
	s.sent += int64(len(p))
	return true, nil
}

// readBlock returns the verified content of a block, or nil if the block is absent or damaged.
func (s *cachedSender) readBlock(stripe, shard int) []byte {
	r := s.r
	x := r.shards[shard]
	table := r.tableOf(x)
	if table == nil && !r.o.Unverified {
		if table = s.readTable(x); table == nil {
			return nil
		}
	}

	size := r.g.span(stripe, stripe+1) // No later block is larger.
	if s.buf == nil {
		s.buf = r.coders.pool.Get(size)
	}
	p := s.buf.Bytes()[:size]
	if !s.sources[shard].ReadCached(p, r.g.blockOff(stripe)) || !r.verifyBlock(x, stripe, p, table) {
		return nil
	}
	return p[:r.g.content(stripe, shard)]
}

// readTable returns the checksum table of x, or nil if the footer is absent or damaged.
func (s *cachedSender) readTable(x *shard) []byte {
	r := s.r
	buf := r.coders.pool.Get(r.g.footerLen())
	defer buf.Release()
	if !s.sources[x.index].ReadCached(buf.Bytes(), r.g.footerOff()) {
		return nil
	}
	table, _ := r.setTable(x, buf.Bytes()) // setTable records and reports the damage.
	return table
}
