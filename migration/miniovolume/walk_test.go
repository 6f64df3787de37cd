package miniovolume

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

// addKeys adds keys to the bucket "empty" of a single drive.
func addKeys(t *testing.T, drive string, keys []string) {
	for _, key := range keys {
		dir := filepath.Join(drive, "empty", nameOf(key))
		must(t, os.MkdirAll(dir, 0o700))
		must(t, os.Link(drive+"/plain/empty/xl.meta", dir+"/xl.meta"))
	}
}

// walkEmpty walks that bucket with a small limit for sorting.
func walkEmpty(t *testing.T, v *Volume, after string, limit int, visit func(key string)) {
	d := v.top.open("empty")
	defer d.close()
	w := walk{Volume: v, after: after, limit: limit, yield: func(item *Item) bool {
		must(t, item.Err)
		visit(item.Key)
		return true
	}}
	w.descend(t.Context(), d, "")
}

func TestWalkListsInByteOrderFromAnyKey(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	random, names := rand.New(rand.NewPCG(seed, 0)), []string{"a", "a-", "a-b", "a.", "a0", "a_", "aa", "b", "a" + directorySuffix}
	var keys []string
	for range 50 {
		key := ""
		for range random.IntN(3) {
			key += names[random.IntN(len(names))] + "/"
		}
		keys = append(keys, key+names[random.IntN(len(names)-1)]+strings.Repeat("/", random.IntN(2)))
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	addKeys(t, dirs[0], keys)
	v := open(t, dirs)
	for i, after := range slices.Concat([]string{""}, keys) {
		var got []string
		walkEmpty(t, v, after, 1+i%5, func(key string) { got = append(got, key) })
		if !slices.Equal(got, keys[i:]) {
			t.Fatalf("after %q:\ngot  %q\nwant %q", after, got, keys[i:])
		}
	}
}

func TestWalkMemoryDoesNotGrowWithTheKeys(t *testing.T) {
	dirs := volumetest.ExtractMetadata(t, "2025-01-1")
	v := open(t, dirs)
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The first one only ages the pools.
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var peaks []int64
	for _, span := range [][2]int{{0, 400}, {400, 4000}} {
		for i := span[0]; i < span[1]; i++ {
			addKeys(t, dirs[0], []string{fmt.Sprintf("%0200d", i)})
		}
		before, peak, n := heap(), int64(0), 0
		walkEmpty(t, v, "", 100, func(string) {
			if n++; n%(span[1]/4) == 1 {
				peak = max(peak, heap()-before)
			}
		})
		if peaks = append(peaks, peak); n != span[1] {
			t.Fatalf("listed %d keys, want %d", n, span[1])
		}
	}
	t.Log("peak heap for 400 and 4,000 keys:", peaks)
	if peaks[1] > peaks[0]+200<<10 { // The additional names alone have 700 KiB.
		t.Error("the heap has grown with the keys")
	}
}
