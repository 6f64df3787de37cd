package resources

import "testing"

func TestMetadataCacheFollowsTheSettingAndTheCPUs(t *testing.T) {
	const heap, drives = 16 << 30, 4
	m := divideMemory(heap, drives)
	for _, c := range []struct {
		name      string
		requested int64
		cpus      int
		want      int64
	}{
		{"few CPUs", 0, 2, m.MetadataCache},
		{"many CPUs", 0, 32, 512 << 20},
		{"more CPUs than memory", 0, 1024, heap / 8},
		{"a setting", 4 << 30, 32, 4 << 30},
		{"a setting beyond the heap", 1 << 40, 32, heap / 2},
		{"a setting below the memtables", 1, 32, 2*drives*int64(m.MemTable) + 32<<20},
	} {
		if got := metadataCacheSize(c.requested, m, heap, drives, c.cpus); got != c.want {
			t.Errorf("%s: %d MiB, want %d MiB", c.name, got>>20, c.want>>20)
		}
	}
}
