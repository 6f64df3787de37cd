package object

import "sync/atomic"

// counters holds the counters behind Stats.
type counters struct {
	repairsQueued atomic.Uint64
	damaged       atomic.Uint64
	rereads       atomic.Uint64
	followed      atomic.Uint64
	droppedEvents atomic.Uint64
	drops         DropLog
}

// Stats is a snapshot of a Store's counters.
type Stats struct {
	CacheHits     uint64 // blocks found in the cache
	CacheMisses   uint64 // blocks not found in the cache
	CacheHitBytes uint64 // bytes served from the cache
	CacheAdded    uint64 // blocks offered to the cache
	RepairsAsked  uint64 // repairs queued by reads and writes
	DamagedShards uint64 // shards found missing or corrupt by reads
	Rereads       uint64 // reads that restarted from the record
	// Followed counts the request steps that were retried in a newer layout or bucket epoch.
	Followed uint64
	// UntoldEvents counts the events that were dropped because too many were pending for one key.
	UntoldEvents uint64
}

// Stats returns a snapshot of the counters.
func (s *Store) Stats() Stats {
	return Stats{
		CacheHits:     s.cache.hits.Load(),
		CacheMisses:   s.cache.misses.Load(),
		CacheHitBytes: s.cache.hitBytes.Load(),
		CacheAdded:    s.cache.added.Load(),
		RepairsAsked:  s.stats.repairsQueued.Load(),
		DamagedShards: s.stats.damaged.Load(),
		Rereads:       s.stats.rereads.Load(),
		Followed:      s.stats.followed.Load(),
		UntoldEvents:  s.stats.droppedEvents.Load(),
	}
}
