package resources

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// minGarbage is the number of bytes that can always be allocated between two garbage collections.
// Halving this value makes small operations use 10% more CPU, and saves no memory.
const minGarbage = 64 << 20

// garbagePerCPU raises minGarbage on large machines. Allocation grows with the number of CPUs, and
// every collection stops all of them twice. The heap limit still applies.
const garbagePerCPU = 8 << 20

// PaceCollector makes the garbage collector run more often than by default. Go lets garbage grow to
// the size of the live heap, which in this server consists mostly of write buffers and metadata
// caches. They contain no pointers, so they add nothing to the cost of a collection, but the
// default would double their memory.
//
// PaceCollector instead limits garbage to the size of the scanned memory, or minGarbage if that is
// larger. It updates the limit after each collection until ctx is done. gogc is the value of GOGC;
// if it is set, PaceCollector does nothing.
func PaceCollector(ctx context.Context, gogc string) {
	if gogc != "" {
		return
	}
	var pace func()
	pace = func() {
		if ctx.Err() != nil {
			return
		}
		afterCollection(pace)
		m := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}, {Name: "/gc/scan/total:bytes"}}
		metrics.Read(m)
		live, heap, scanned := m[0].Value.Uint64(), m[1].Value.Uint64(), m[2].Value.Uint64()
		debug.SetGCPercent(collectorPercent(live+scanned-heap, scanned, runtime.GOMAXPROCS(0)))
	}
	pace()
}

// collectorPercent returns the GOGC value for a process. inUse is the number of bytes in use,
// including stacks and globals, and scanned is the part of them that a collection has to scan.
func collectorPercent(inUse, scanned uint64, cpus int) int {
	const least = 4 << 20 // the runtime's minimum heap; inUse is 0 before the first collection
	percent := max(scanned, minGarbage, uint64(cpus)*garbagePerCPU) * 100 / max(inUse, least)
	return int(min(max(percent, 1), math.MaxInt32)) // With 0, the collector would run continuously.
}

// afterCollection calls f once, after the next garbage collection.
func afterCollection(f func()) {
	// The type must be large enough that the runtime does not combine it with other allocations.
	type unreachable struct{ _ [64]byte }
	runtime.AddCleanup(new(unreachable), func(f func()) { f() }, f)
}
