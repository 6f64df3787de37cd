package resources

// cachePerCPU is the size below which Pebble gives its block cache only four locks, instead of four
// for each CPU.
const cachePerCPU = 16 << 20

// metadataCacheSize returns the bytes for the memtables and the block cache of all drives. If requested
// is 0, the size is m.MetadataCache, or more on a machine with many CPUs. heap is the heap limit in bytes.
func metadataCacheSize(requested int64, m memoryLimits, heap int64, drives, cpus int) int64 {
	if requested == 0 {
		return max(m.MetadataCache, min(int64(cpus)*cachePerCPU, heap/8))
	}
	return max(min(requested, heap/2), 2*int64(max(drives, 1)*m.MemTable)+32<<20)
}
