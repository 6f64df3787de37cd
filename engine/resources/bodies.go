package resources

import (
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/config"
)

const (
	// decoderMemory is the memory that decoding one block takes with an erasure profile of 8+4.
	decoderMemory = 3 << 20
	// servedShardMemory is the heap memory of a shard that another process has open.
	servedShardMemory = 16 << 10
	// minDecoders is the lowest limit on the blocks that are decoded concurrently.
	minDecoders = 2
	// minBodyMemory is the least memory for object data in flight, as with the lowest --memory-limit.
	minBodyMemory = 32 << 20
)

// bodyMemory returns the bytes for object data in flight: half of the configured memory limit, or
// else two fifths of the machine's memory, as far as a small machine can spare them. An argument is 0
// if it is not set or unknown.
func bodyMemory(limit config.Size, machine int64) int64 {
	switch {
	case limit > 0:
		return int64(limit) / 2
	case machine > 0:
		return max(min(machine/5*2, spareMemory(machine)/3*2), minBodyMemory)
	}
	return minMemory
}

// divideBodies divides the resources for request and response bodies into the shares of the budget.
// memory is the result of bodyMemory, and heap is the heap limit, both in bytes.
//
// A node of a cluster first sets aside a share for the other processes; see peerShare. The
// remaining memory and shard files, and the client connections, are divided as follows:
//
//	                  memory            shard files   connections
//	Downloads         17/32             9/16          3/4
//	Uploads           11/32             4/16          3/4, and 7/8 together with Downloads
//	BackgroundReads    1/32             1/16
//	BackgroundWrites   2/32             1/16
//	Other             1/4 of the heap   1/16
//	Decoders           1/32
//
// Other is for buffered documents. They are on the heap, so their share follows the heap limit.
func divideBodies(memory, heap int64, descriptors fileLimits, drives int, inCluster bool) budget.Config {
	files := int64(descriptors.ShardFiles)
	conns := int64(descriptors.Connections)
	c := budget.Config{Streams: conns * 7 / 8, LocalDrives: drives}

	if inCluster && drives > 0 {
		forPeers := peerShare(memory, heap, files)
		c.Limits[budget.Peers].Cost = forPeers
		memory -= forPeers.Bytes
		files /= 2 // The other nodes' writes use files too. Their own budgets limit them.
	}

	memoryUnit := memory / 32
	c.Limits[budget.Downloads] = bodyShare(17*memoryUnit, files*9/16)
	c.Limits[budget.Uploads] = bodyShare(11*memoryUnit, files*4/16)
	c.Limits[budget.BackgroundReads] = bodyShare(memoryUnit, files/16)
	c.Limits[budget.BackgroundWrites] = bodyShare(2*memoryUnit, files/16)
	c.Limits[budget.Other] = bodyShare(heap/4, files/16)
	c.Decoders = int(max(memoryUnit/decoderMemory, minDecoders))

	c.Limits[budget.Downloads].Streams = conns * 3 / 4
	c.Limits[budget.Uploads].Streams = conns * 3 / 4
	return c
}

// bodyShare returns a share with at least one file, because 0 would mean no limit.
func bodyShare(bytes, files int64) budget.Limit {
	return budget.Limit{Cost: budget.Cost{Bytes: bytes, Files: max(files, 1)}}
}

// peerShare returns the resources for the reads of other processes from the local drives: an eighth
// of the memory, and a third of the shard files, as far as they fit into a quarter of the heap.
func peerShare(memory, heap, files int64) budget.Cost {
	filesThatFit := heap / 4 / servedShardMemory
	return bodyShare(memory/8, min(files/3, filesThatFit)).Cost
}
