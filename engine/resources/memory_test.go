package resources

import (
	"runtime/debug"
	"testing"

	"github.com/ostraka/ostraka/internal/config"
)

func TestHeapLimitIsHalfOfTheRequestedMemory(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for _, c := range []struct{ asked, want config.Size }{{600 << 20, 300 << 20}, {200 << 20, minMemory}, {64 << 20, 64 << 20}} {
		if got := LimitMemory(c.asked, ""); got != int64(c.want) || debug.SetMemoryLimit(-1) != got {
			t.Errorf("requested %d: the heap limit is %d, want %d", c.asked, got, c.want)
		}
	}
	if got := LimitMemory(0, ""); got < minMemory {
		t.Errorf("the default heap limit is %d, want at least %d", got, minMemory)
	}
}

func TestRecordStoresKeepWithinTheHeap(t *testing.T) {
	for _, limit := range []int64{minMemory, 1 << 30, 16 << 30} {
		for _, drives := range []int{0, 1, 4, 12, 64} {
			m := divideMemory(limit, drives)
			buffers := 2 * int64(drives) * int64(m.MemTable)
			if m.MetadataCache-buffers < 32<<20 {
				t.Errorf("with a heap of %d and %d drives, write buffers of %d leave less than 32 MiB of %d for the block cache",
					limit, drives, buffers, m.MetadataCache)
			}
			if drives <= 8 && m.MetadataCache > limit/2 {
				t.Errorf("with a heap of %d and %d drives, the metadata databases take %d, want at most half", limit, drives, m.MetadataCache)
			}
		}
	}
}
