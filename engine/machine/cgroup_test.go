package machine

import (
	"testing"
	"testing/fstest"
)

func TestLowestCgroupLimitApplies(t *testing.T) {
	const (
		v2     = "35 24 0:30 / /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n"
		v1     = "32 31 0:28 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n35 31 0:31 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n38 31 0:37 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
		docker = "35 24 0:30 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
	)
	for _, c := range []struct {
		name, groups, mounts string
		files                map[string]string
		want                 int64
	}{
		{"MemoryMax= of a unit", "0::/system.slice/ostraka.service\n", v2,
			map[string]string{"sys/fs/cgroup/system.slice/ostraka.service/memory.max": "536870912\n",
				"sys/fs/cgroup/system.slice/memory.max": "max\n"}, 512 << 20},
		{"MemoryHigh= below MemoryMax=", "0::/o.service\n", v2,
			map[string]string{"sys/fs/cgroup/o.service/memory.max": "2147483648\n", "sys/fs/cgroup/o.service/memory.high": "536870912\n"}, 512 << 20},
		{"that of its slice is less", "0::/a.slice/b.slice/o.service\n", v2,
			map[string]string{"sys/fs/cgroup/a.slice/b.slice/o.service/memory.max": "2147483648\n",
				"sys/fs/cgroup/a.slice/memory.max": "1073741824\n"}, 1 << 30},
		{"a container with a namespace of groups", "0::/\n", v2, map[string]string{"sys/fs/cgroup/memory.max": "268435456\n"}, 256 << 20},
		{"a container that sees the path of the host", "0::/docker/abc\n", v2, map[string]string{"sys/fs/cgroup/memory.max": "268435456\n"}, 256 << 20},
		{"version 1", "4:memory:/system.slice/o.service\n1:cpu:/\n0::/system.slice/o.service\n", v1,
			map[string]string{"sys/fs/cgroup/memory/system.slice/o.service/memory.limit_in_bytes": "536870912\n",
				"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 512 << 20},
		{"version 1 in a container", "4:memory:/docker/abc\n", docker, map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n"}, 512 << 20},
		{"no limit", "0::/user.slice\n", v2, map[string]string{"sys/fs/cgroup/user.slice/memory.max": "max\n"}, 0},
		{"no control groups", "", "", nil, 0},
	} {
		system := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for name, text := range c.files {
			system[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := CgroupMemoryLimit(system); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
	if got := CgroupMemoryLimit(fstest.MapFS{}); got != 0 {
		t.Errorf("without /proc, the limit is %d, want 0", got)
	}
}
