package resources

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/config"
)

// minMemory is the lowest heap limit, unless the operator asks for less.
const minMemory = 128 << 20

const (
	memTables = 128 << 20 // maximum total size of the memtables of all metadata databases
	// maxMemTable is the maximum size of one memtable. Smaller memtables make PUTs more expensive,
	// and larger ones do not help.
	maxMemTable = 4 << 20
	// MinMemTable is the minimum size of one memtable.
	MinMemTable = 2 << 20
)

// LimitMemory sets the soft limit of the Go heap, and returns it. The limit is GOMEMLIMIT if that
// is set, otherwise half of the requested process memory, otherwise a quarter of the memory of the
// machine or control group. Object data in flight is buffered outside the heap; see bodyMemory.
func LimitMemory(asked config.Size, gomemlimit string) int64 {
	if gomemlimit != "" {
		return debug.SetMemoryLimit(-1) // The runtime has already applied GOMEMLIMIT.
	}
	limit := max(int64(asked)/2, min(int64(asked), minMemory))
	if limit == 0 {
		limit = defaultHeapLimit()
	}
	debug.SetMemoryLimit(limit)
	return limit
}

// HeapLimit returns the current soft limit of the Go heap if there is one, and
// otherwise the limit that LimitMemory would choose.
func HeapLimit() int64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return limit
	}
	return defaultHeapLimit()
}

func defaultHeapLimit() int64 { return max(MachineMemory()/4, minMemory) }

// memoryLimits is the division of the process's memory, excluding the object cache.
type memoryLimits struct {
	// MemTable is the size of one memtable. A metadata database fills one memtable while it flushes
	// another, and a slow drive gets a third.
	MemTable      int
	MetadataCache int64 // budget that the memtables and block caches of all metadata databases share
	// IdleBuffers is the size of the idle stream buffers to retain, because mapping a buffer again
	// costs more than using it.
	IdleBuffers int64
	PageCache   int64 // kernel page cache for one drive's files; not part of the process's memory
}

// divideMemory divides the heap limit of a process with the given number of drives.
func divideMemory(limit int64, drives int) memoryLimits {
	stores := int64(max(drives, 1))
	table := min(max(min(limit/4, memTables)/(2*stores), MinMemTable), maxMemTable)
	return memoryLimits{
		MemTable: int(table),
		// Blocks that do not fit in the block cache are read from the kernel's page cache.
		MetadataCache: max(min(limit/96, 1<<30), 2*stores*table+32<<20),
		IdleBuffers:   max(limit/8, 16<<20),
	}
}

// baseMemory is the memory of a process under moderate load, without its caches.
const baseMemory = 64 << 20

// spareMemory returns the bytes of a machine that remain beside the smallest heap and the process's
// other needs, which do not shrink with the machine.
func spareMemory(total int64) int64 { return max(total-minMemory-baseMemory, 0) }

// smallMachine is the memory below which the default object cache does not fit beside the heap and the
// object data in flight.
const smallMachine = 512 << 20

// objectCacheSize returns the bytes of the object cache. total is the result of MachineMemory.
func objectCacheSize(requested, total int64) int64 {
	if total == 0 || total >= smallMachine {
		return requested
	}
	return min(requested, spareMemory(total)/5)
}

// Linux grows the receive buffer of an upload to several MiB, and charges it to the control group.
// Its own limit for all buffers follows the machine's memory, so it does not protect a small group.
const (
	smallGroup         = 1 << 30   // the memory limit below which receive buffers have a fixed size
	fixedReceiveBuffer = 128 << 10 // Linux doubles this size, for its bookkeeping.
)

// receiveBufferSize returns the size of a client connection's receive buffer, or 0 if the kernel may
// choose it. group is the memory limit of the control group, or 0 if there is none.
func receiveBufferSize(group int64) int {
	if group > 0 && group < smallGroup {
		return fixedReceiveBuffer
	}
	return 0
}

// pageCachePerHeap is the largest ratio of the page cache to the heap limit. The drives' histories of
// recent reads take about 420 bytes of the heap for each 256 KiB of page cache, so they stay near a
// tenth of the heap at most.
const pageCachePerHeap = 64

// pageCacheSize returns the page cache for each drive's hot shards and metadata database. memory is
// the result of MachineMemory, heap is the heap limit, and caches is the size of the process's own
// caches, all in bytes. The process and the system keep at least an eighth of the memory. They can use
// more, because the kernel then shrinks its cache.
func pageCacheSize(memory, heap, caches int64, drives int) int64 {
	reserved := max(memory/8, caches+baseMemory)
	size := max(memory-reserved, memory/4)
	if size/pageCachePerHeap > heap {
		size = heap * pageCachePerHeap
	}
	return size / int64(max(drives, 1))
}

// MachineMemory returns the memory that is available to this process, or 0 if it is unknown.
func MachineMemory() int64 {
	total := machine.PhysicalMemory()
	if n := groupMemory(); n > 0 && (total == 0 || n < total) {
		total = n
	}
	return total
}

// groupMemory returns the memory limit of this process's control group, or 0 if there is none.
func groupMemory() int64 { return machine.CgroupMemoryLimit(os.DirFS("/")) }
