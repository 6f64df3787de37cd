//go:build linux

package devices

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectoriesOnOneFileSystemHaveTheSameDevice(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	if p := Of(a); p == (Place{}) || p != Of(b) {
		t.Errorf("got %+v and %+v, want the same known device", Of(a), Of(b))
	}
	if p, shm := Of(a), Of("/dev/shm"); shm != (Place{}) && p == shm {
		t.Errorf("%s and /dev/shm are both on %+v, want different devices", a, p)
	}
	if p := Of(filepath.Join(a, "none")); p != (Place{}) {
		t.Errorf("a missing path is on %+v, want no device", p)
	}
}

func TestDeviceIsKnownWithoutProcAndSys(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	k := system{mountinfo: missing, sys: missing}
	a, _ := k.place(t.TempDir(), 0)
	b, _ := k.place(t.TempDir(), 0)
	other, _ := k.place("/dev", 0)
	if a.Disk == "" || a != b || a == other {
		t.Errorf("two temporary directories are on %+v and %+v, and /dev is on %+v; want only the first two equal", a, b, other)
	}
}

// TestDisks uses a fake sysfs with two partitions and a volume on one disk, a RAID over two disks,
// and a loop device.
func TestDisks(t *testing.T) {
	sys := t.TempDir()
	put := func(name, text string) {
		t.Helper()
		name = filepath.Join(sys, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	link := func(to, from string) {
		t.Helper()
		from = filepath.Join(sys, from)
		if err := os.MkdirAll(filepath.Dir(from), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(sys, to), from); err != nil {
			t.Fatal(err)
		}
	}
	put("devices/sda/sda1/partition", "1\n")
	put("devices/sda/sda2/partition", "2\n")
	put("devices/sda/sda2/dev", "8:2\n")
	put("devices/sdb/dev", "8:16\n")
	put("devices/dm-0/dev", "253:0\n")
	put("devices/md0/dev", "9:0\n")
	put("devices/loop0/loop/backing_file", "/nowhere/image\n")
	for number, name := range map[string]string{"8:1": "sda/sda1", "8:2": "sda/sda2", "8:16": "sdb", "253:0": "dm-0", "9:0": "md0", "7:0": "loop0"} {
		link("devices/"+name, "dev/block/"+number)
	}
	link("devices/sda/sda2", "devices/dm-0/slaves/sda2")
	link("devices/sda/sda1", "devices/md0/slaves/sda1")
	link("devices/sdb", "devices/md0/slaves/sdb")
	k := system{sys: sys}
	for number, want := range map[string]Place{"8:1": {"sda1", "sda"}, "8:2": {"sda2", "sda"}, "253:0": {"dm-0", "sda"}, "9:0": {"md0", "md0"},
		"8:16": {"sdb", "sdb"}, "7:0": {"loop0", "loop0"}, "8:99": {"8:99", "8:99"}} {
		dev, ok := parseDevice(number)
		if got := k.on(dev, 0); !ok || got != want {
			t.Errorf("%s: %+v, want %+v", number, got, want)
		}
	}
}

func TestMountOf(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []string{"a b/x", "pool"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	at := func(p string) string { return strings.ReplaceAll(filepath.Join(dir, p), " ", `\040`) }
	info := filepath.Join(dir, "mountinfo")
	text := "20 1 8:1 / / rw - ext4 /dev/sda1 rw\nnonsense\n" +
		"21 20 0:40 /v " + at("a b") + " rw shared:1 master:2 - btrfs /dev/sdb1 rw\n" +
		"22 20 0:41 / " + at("pool") + " rw - ext4 /dev/below rw\n" +
		"23 20 0:42 / " + at("pool") + " rw - zfs tank/one rw\n"
	if err := os.WriteFile(info, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	k := system{mountinfo: info, sys: dir}
	for name, want := range map[string]string{"a b/x": "btrfs /dev/sdb1", "pool": "zfs tank/one", ".": "ext4 /dev/sda1"} {
		if m := k.mountOf(filepath.Join(dir, name)); m.kind+" "+m.source != want {
			t.Errorf("%s: %+v, want %s", name, m, want)
		}
	}
	if p, _ := k.place(filepath.Join(dir, "pool"), 0); p != (Place{"zfs tank", "zfs tank"}) {
		t.Errorf("a ZFS dataset is on %+v, want its pool", p)
	}
}
