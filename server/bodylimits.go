package server

import (
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/server/internal/peer"
)

const (
	// decoderMemory is the memory that decoding one block takes with an erasure profile of 8+4.
	decoderMemory = 3 << 20
	// servedShardMemory is the heap memory of a shard that another process has open.
	servedShardMemory = 16 << 10
)

// bodyMemory returns the bytes for object data in flight: half of the configured memory limit, or
// else two fifths of the machine's memory.
func bodyMemory(limit config.Size, machine int64) int64 {
	switch {
	case limit > 0:
		return int64(limit) / 2
	case machine > 0:
		return machine / 5 * 2
	}
	return minMemory
}

// divideBodies divides the memory for object data, the shard files and the connections into the
// shares of the budget. Buffered documents are on the heap, so their share follows the heap limit.
func divideBodies(memory, heap int64, f fileLimits, drives int, inCluster bool) budget.Config {
	files, conns := int64(f.shards), int64(f.conns)
	c := budget.Config{Streams: conns * 7 / 8, LocalDrives: drives}
	if inCluster && drives > 0 {
		c.Limits[budget.Peers].Cost = budget.Cost{Bytes: memory / 8, Files: max(min(files/3, heap/4/servedShardMemory), 1)}
		// The other nodes' writes use files too. Their own budgets limit them.
		memory, files = memory-memory/8, files/2
	}
	share := func(bytes, sixteenthsOfFiles int64) budget.Limit {
		return budget.Limit{Cost: budget.Cost{Bytes: bytes, Files: max(files*sixteenthsOfFiles/16, 1)}}
	}
	unit := memory / 32
	c.Limits[budget.Downloads] = share(17*unit, 9)
	c.Limits[budget.Uploads] = share(11*unit, 4)
	c.Limits[budget.BackgroundReads] = share(unit, 1)
	c.Limits[budget.BackgroundWrites] = share(2*unit, 1)
	c.Limits[budget.Other] = share(heap/4, 1)
	c.Decoders = int(max(unit/decoderMemory, 2))
	c.Limits[budget.Downloads].Streams, c.Limits[budget.Uploads].Streams = conns*3/4, conns*3/4
	return c
}

// peerCapacity returns the limits on the requests of each other process. They grow with this
// machine, on the assumption that the other machines are similar.
func peerCapacity(b *budget.Budget, buffers *bufpool.Pool, l limits) peer.Capacity {
	const least = 4096
	return peer.Capacity{Budget: b, Buffers: buffers, Calls: max(4*l.requests, least),
		Streams: max(2*int(l.bodies.Limits[budget.Peers].Files), least)}
}

// stallEvictor returns a function for budget.Config.Relieve that aborts a stalled response of
// front.
func stallEvictor(front *httpfront.Server) func(ownAccount bool) bool {
	return func(ownAccount bool) bool {
		if ownAccount {
			return front.EvictLongStalled()
		}
		return front.EvictStalled()
	}
}
