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
	PageCache   int64 // kernel page cache for one drive's shard files; not part of the process's memory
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
		PageCache:     MachineMemory() / 4 / stores,
	}
}

// MachineMemory returns the memory that is available to this process, or 0 if it is unknown.
func MachineMemory() int64 {
	total := machine.PhysicalMemory()
	if n := machine.CgroupMemoryLimit(os.DirFS("/")); n > 0 && (total == 0 || n < total) {
		total = n
	}
	return total
}
