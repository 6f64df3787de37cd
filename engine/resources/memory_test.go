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

func TestHotShardsCanUseMostOfTheMemory(t *testing.T) {
	const caches = 128 << 20
	for _, c := range []struct {
		memory int64
		drives int
		want   int64
	}{
		{32 << 30, 4, 7 << 30},
		{1 << 30, 1, 832 << 20},
		{256 << 20, 1, 64 << 20},
		{0, 4, 0}, // The size of the memory is unknown.
	} {
		if got := pageCacheSize(c.memory, max(c.memory/4, minMemory), caches, c.drives); got != c.want {
			t.Errorf("with %d bytes and %d drives, each gets a page cache of %d, want %d", c.memory, c.drives, got, c.want)
		}
	}
}

func TestASmallHeapLimitsTheHistoryOfReadsOnALargeMachine(t *testing.T) {
	const want int64 = 2 << 30
	if got := pageCacheSize(256<<30, 128<<20, 128<<20, 4); got != want {
		t.Errorf("with a heap of 128 MiB, each of 4 drives gets a page cache of %d, want %d", got, want)
	}
}

func TestDefaultsFitInASmallControlGroup(t *testing.T) {
	const defaultCache = 64 << 20
	for total := int64(256 << 20); total <= 1<<30; total += 16 << 20 {
		heap := max(total/4, minMemory)
		if sum := heap + baseMemory + bodyMemory(0, total) + objectCacheSize(defaultCache, total); sum > total {
			t.Errorf("with %d MiB, the shares add up to %d MiB", total>>20, sum>>20)
		}
	}
	if got := bodyMemory(0, 128<<20); got != minBodyMemory {
		t.Errorf("with 128 MiB, transfers get %d bytes, want %d", got, minBodyMemory)
	}
	for _, total := range []int64{0, 512 << 20} {
		if got := objectCacheSize(256<<20, total); got != 256<<20 {
			t.Errorf("with %d bytes, the cache has %d bytes, want the requested 256 MiB", total, got)
		}
	}
}

func TestOnlyASmallControlGroupHasFixedReceiveBuffers(t *testing.T) {
	for group, want := range map[int64]int{0: 0, 256 << 20: fixedReceiveBuffer, 512 << 20: fixedReceiveBuffer, 1 << 30: 0} {
		if got := receiveBufferSize(group); got != want {
			t.Errorf("with a limit of %d bytes, the buffer has %d bytes, want %d", group, got, want)
		}
	}
}
